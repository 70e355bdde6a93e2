# Typical wrong answers: lag without a default (a comparison with NULL is never true, so the first entry is not checked);
# checking only the hashes (a writer may have skipped a number); a window without "order by".

WRONG_ENTRIES = """
    select zk_id
    from (
        select *, lag(zk_id, 1, 0) over by_number as previous_id, lag(hash, 1, '') over by_number as previous_hash
        from chain
        window by_number as (order by zk_id)
    ) entries
    where zk_id <> previous_id + 1 or hash <> md5(zk_id || node_id || previous_hash)
    order by zk_id
"""
