# Typical wrong answers: still counting on from the last entry; taking two numbers; forgetting the empty chain.
import hashlib


def link(zk_id, node_id, previous):
    return hashlib.md5(f"{zk_id}{node_id}{previous}".encode()).hexdigest()


def take_number(zk):
    return int(zk.create("/numbers/n-", sequence=True, makepath=True)[-10:]) + 1


def append(connection, zk, node_id):
    number = take_number(zk)
    last = connection.execute("select hash from chain order by zk_id desc limit 1").fetchone()
    previous = last[0] if last else ""
    connection.execute("insert into chain values (%s, %s, %s)", [number, node_id, link(number, node_id, previous)])
    return number
