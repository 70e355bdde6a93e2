# Typical wrong answers: forgetting the first entry, which then waits forever; accepting any earlier entry; waiting for
# the arriving entry itself.

MAY_DELIVER = """
    new.zk_id = 1 or exists (select from chain where zk_id = new.zk_id - 1)
"""
