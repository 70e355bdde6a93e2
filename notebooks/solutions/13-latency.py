# Lesson 13. Typical wrong answers: the farthest server instead of the nearest; the one-way delay instead of the round
# trip; counting the leader among the servers that it waits for.
def least_ms(region, leader, regions, delay):
    trips = sorted(2 * delay(leader, other) for other in regions if other != leader)
    needed = len(regions) // 2  # besides the leader
    quorum = trips[needed - 1] if needed else 0
    return 2 * delay(region, leader) + quorum
