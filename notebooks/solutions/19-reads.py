# Typical wrong answers: looking only at the keys that the entry both reads and writes; noting the keys that it has
# read as changed, so that two readers of a key abort each other.
def certify_reads(entry, position, memory):
    if any(memory.get(key, 0) > entry["snapshot"] for key in entry["reads"]):
        return False
    for key in entry["writes"]:
        memory[key] = position
    return True
