# Typical wrong answers: searching the log for the id before the create (two attempts can both miss it); ignoring a
# ConnectionLoss; recording the message in another transaction than its command; reading the position before the lock;
# a lock in ZooKeeper (a paused holder loses it); rolling back the id of a refused command; catching every psycopg.Error.
import json
from contextlib import suppress

from psycopg import IntegrityError


def broadcast(zk, message_id, command):
    zk.create("/log/entry-", json.dumps([message_id, command]).encode(), sequence=True)


def deliver(connection, zk):
    zk.sync("/log")
    names = sorted(zk.get_children("/log"))
    with connection.transaction():  # a crash keeps the commands and their records, or neither
        connection.execute("lock table delivered")  # a second deliverer waits here
        [(done,)] = connection.execute("select count(*) from delivered")
        for position in range(done, len(names)):
            data, _ = zk.get(f"/log/{names[position]}")
            message_id, command = json.loads(data)
            earlier = connection.execute("select from delivered where message_id = %s", [message_id])
            connection.execute("insert into delivered values (%s, %s)", [position, message_id])
            if earlier.rowcount == 0:  # otherwise this entry is a retry
                with suppress(IntegrityError), connection.transaction():  # a savepoint
                    connection.execute(command)
