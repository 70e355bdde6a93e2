# Lesson 12. Typical wrong answers: adding the counts; forgetting regions that only one clock contains; comparing sums,
# which orders concurrent writes; "before" only if all counts are smaller; changing an argument.
def merge(a, b):
    return {region: max(a.get(region, 0), b.get(region, 0)) for region in a.keys() | b.keys()}


def compare(a, b):
    known = all(count <= b.get(region, 0) for region, count in a.items())
    knows = all(count <= a.get(region, 0) for region, count in b.items())
    return {
        (True, False): "before",
        (False, True): "after",
        (True, True): "same",
        (False, False): "concurrent",
    }[known, knows]
