# Typical wrong answers: beginning with 0; reading the first entry, or only the entries of one's own region; hashing the
# previous entry's number instead of the new one.
import hashlib


def link(zk_id, node_id, previous):
    return hashlib.md5(f"{zk_id}{node_id}{previous}".encode()).hexdigest()


def append(connection, node_id):
    last = connection.execute("select zk_id, hash from chain order by zk_id desc limit 1").fetchone()
    number, previous = last or (0, "")
    entry = [number + 1, node_id, link(number + 1, node_id, previous)]
    connection.execute("insert into chain values (%s, %s, %s)", entry)
    return number + 1
