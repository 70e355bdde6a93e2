# Typical wrong answers: the largest group (it may be a minority of all servers); half of the servers (then
# both halves decide); counting only servers that have not failed.


def may_continue(groups, total):
    return next((group for group in groups if len(group) > total / 2), None)
