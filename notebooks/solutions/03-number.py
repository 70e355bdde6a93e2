# Typical wrong answers: beginning with 0; counting the children (two clients get the same count); a counter in Python
# (clients on other machines do not share it).


def take_number(zk):
    path = zk.create("/numbers/n-", sequence=True, makepath=True)
    return int(path[-10:]) + 1
