"""How each real product joins three regions, and how it continues after an error."""

from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from functools import partial

from benchmarks.products import server
from benchmarks.products.mesh import LINKS, Mesh
from benchmarks.products.programs import Programs
from pghc.explore.model.products import PRODUCTS
from pghc.explore.model.schedule import Step
from pghc.host.postgres_connections import BoundedConnection


@contextmanager
def started(product: str, programs: Programs) -> Iterator[Mesh]:
    """The product on a new server, with exactly the settings that the emulation assumes. Raises `ClusterError`."""
    kind = _KINDS[product]
    # With asynchronous commits, a sender would wait for the WAL writer
    settings = {"shared_preload_libraries": product, f"{product}.synchronous_commit": "on"}
    for setting in PRODUCTS[product].settings:
        name, _, value = setting.partition(" = ")
        settings[name] = value
    with server.started(programs, settings, kind.plugin) as running, ExitStack() as connections:
        yield kind(running, connections)


class Pglogical(Mesh):
    plugin = "pglogical_output"

    def join(self) -> None:
        for region, db in enumerate(self.clients):
            db.execute("create extension pglogical")
            db.execute("select pglogical.create_node(%s, %s)", [f"r{region}", self.addresses[region]])
        subscribe = "select pglogical.create_subscription(%s, %s, synchronize_data := false, forward_origins := '{}')"
        status = "select from pglogical.show_subscription_status(%s) where status = 'replicating'"
        for source, target in LINKS:
            db, name = self.clients[target], _link(source, target)
            db.execute(subscribe, [name, self.addresses[source]])
            self.until(f"{name} replicates", partial(_finds, db, status, name))

    def publish(self, db: BoundedConnection, table: str, *, has_key: bool) -> None:
        db.execute("select pglogical.replication_set_add_table(%s, %s)", [_replication_set(has_key), table])

    def skip_all(self, source: int, target: int) -> None:
        db, name = self.clients[target], _link(source, target)
        db.execute("select pglogical.alter_subscription_disable(%s, true)", [name])
        ((origin,),) = db.execute("select sub_slot_name from pglogical.subscription where sub_name = %s", [name])
        self.advance(target, origin)
        db.execute("select pglogical.alter_subscription_enable(%s, true)", [name])


class Pgactive(Mesh):
    plugin = "pgactive"

    def join(self) -> None:
        first = self.addresses[0]
        for region, db in enumerate(self.clients):
            db.execute("create extension pgactive")
            if region == 0:
                db.execute("select pgactive.pgactive_create_group('r0', %s)", [first])
            else:
                joining = [f"r{region}", self.addresses[region], first]
                db.execute("select pgactive.pgactive_join_group(%s, %s, %s)", joining)
            db.execute("select pgactive.pgactive_wait_for_node_ready(200, 1)")

    def publish(self, db: BoundedConnection, table: str, *, has_key: bool) -> None:
        """It sends all tables."""

    def skip_all(self, source: int, target: int) -> None:
        query = """select roname from pg_replication_origin, pg_database s, pg_database t
                   where s.datname = %s and t.datname = %s and roname ~ format('_%%s_%%s_', s.oid, t.oid)"""
        ((origin,),) = self.locals[target].execute(query, [f"r{source}", f"r{target}"])
        self.advance(target, origin)


class Spock(Mesh):
    plugin = "spock_output"

    def join(self) -> None:
        for region, db in enumerate(self.clients):
            db.execute("create extension spock")
            db.execute("select spock.node_create(%s, %s)", [f"r{region}", self.addresses[region]])
        status = "select from spock.sub_show_status(%s) where status = 'replicating'"
        for source, target in LINKS:
            db, name = self.clients[target], _link(source, target)
            db.execute("select spock.sub_create(%s, %s)", [name, self.addresses[source]])
            self.until(f"{name} replicates", partial(_finds, db, status, name))

    def publish(self, db: BoundedConnection, table: str, *, has_key: bool) -> None:
        db.execute("select spock.repset_add_table(%s, %s)", [_replication_set(has_key), table])

    def skip_all(self, source: int, target: int) -> None:
        """No link stops."""

    def let_in(self, step: Step) -> bool:
        """After an error, Spock passes the gate again and discards the transaction. Its exception log shows that."""
        self.wait_at_gate(step)
        before = self._exceptions(step.region)
        self.open_gate(step)
        self.until("Spock ends a transaction", lambda: self.has_arrived(step) or self._exceptions(step.region) > before)
        self.close_gate(step)
        return True

    def _exceptions(self, region: int) -> int:
        return self.locals[region].execute("select from spock.exception_log").rowcount


_KINDS: dict[str, type[Pglogical | Pgactive | Spock]] = {"pglogical": Pglogical, "pgactive": Pgactive, "spock": Spock}


def _finds(db: BoundedConnection, query: str, name: str) -> bool:
    return db.execute(query.encode(), [name]).rowcount > 0


def _link(source: int, target: int) -> str:
    return f"link{source}{target}"


def _replication_set(has_key: bool) -> str:
    return "default" if has_key else "default_insert_only"
