"""Finds the scripts that a migration tool would apply, in its order. Read `folders` first.

Add no further tool, because `migrate` runs the real one. These files run, in this order:

- Atlas: by name, from the last checkpoint. ``atlas:delimiter`` works, and checks are skipped. No transaction: ``--
  atlas:txmode none``.
- dbmate: by name. No transaction: ``transaction:false``.
- Diesel: each folder's ``up.sql``, by version. No transaction: ``run_in_transaction = false`` in ``metadata.toml``.
- Drizzle: the files in ``meta/_journal.json``.
- Flyway: the last baseline ``B``, later ``V`` by version, then ``R``, with callbacks. No transaction:
  ``executeInTransaction=false`` in ``*.sql.conf``.
- golang-migrate, sqlx: by number. No transaction: ``-- no-transaction``.
- goose: by number. No transaction: ``-- +goose NO TRANSACTION``.
- Liquibase: formatted SQL, and a changelog's ``include``, ``includeAll`` and ``sqlFile``, as ``liquibase update`` runs
  them on Postgres if you name no context: ``context:test`` runs, and ``context:@test`` does not. No transaction:
  ``runInTransaction:false``.
- Prisma up to 7: each folder's ``migration.sql``, by name.
- Sqitch: the scripts in ``sqitch.plan``.
- sql-migrate: by the first number, then by name. No transaction: ``notransaction``.

A file that the user names runs whatever its name. A search leaves out hidden files and these undo migrations:

- a file named like ``down.sql``, ``*.down.sql``, ``*.rollback.sql``, ``1.undo.sql`` or ``U1__x.sql``
- ``X_down.sql``, if ``X.sql`` or ``X_up.sql`` exists. Otherwise too, with a warning, unless it belongs to Flyway or
  Drizzle, or has a version number of its own
- the text after a tool's mark, such as ``-- +goose Down``, or after ``-- Down`` in a file that begins with ``-- Up``

A migration is one transaction, unless it has its tool's mark, its own ``BEGIN``, a psql command, or a statement that no
transaction allows. A Drizzle file, a numbered file of no known tool, and a migration that extends an enum get a
transaction only if they need one. Any other file of no known tool runs statement by statement.

A ``SET`` also applies to the tool's later migrations, but does not carry over from a Sqitch script, a dump, a file of
no known tool, or a ``DO`` block. Flyway restores ``search_path``, and Liquibase puts ``public`` first in it.

Liquibase's formatted SQL may use ``endDelimiter``, ``--property`` and ``--precondition-sql-check``. A changeset in XML,
YAML or JSON may hold only ``sqlFile``.
"""
