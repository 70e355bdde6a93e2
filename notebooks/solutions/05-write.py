# Typical wrong answers: following the last entry that the region has, without a wait; waiting for an entry 0; two
# transactions (the trigger then holds back the entry, but not the comment); the comment before the entry.
import hashlib
import time


def link(zk_id, node_id, previous):
    return hashlib.md5(f"{zk_id}{node_id}{previous}".encode()).hexdigest()


def wait_for(connection, query, value):
    deadline = time.monotonic() + 60
    while not (row := connection.execute(query, [value]).fetchone()):
        if time.monotonic() > deadline:
            raise TimeoutError(f"{value!r} has not arrived")
        time.sleep(0.01)
    return row[0]


def write(connection, number, region, body):
    previous = ""
    if number > 1:
        previous = wait_for(connection, "select hash from chain where zk_id = %s", number - 1)
    with connection.transaction():
        connection.execute("insert into chain values (%s, %s, %s)", [number, region, link(number, region, previous)])
        connection.execute("insert into comment values (%s, %s)", [body, region])
