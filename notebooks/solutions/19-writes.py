# Typical wrong answers: noting the keys of an aborted entry; `>=`, which aborts an entry that has seen the change;
# noting the snapshot in place of the position; one global dictionary for all regions.
def certify_writes(entry, position, memory):
    if any(memory.get(key, 0) > entry["snapshot"] for key in entry["writes"]):
        return False
    for key in entry["writes"]:
        memory[key] = position
    return True
