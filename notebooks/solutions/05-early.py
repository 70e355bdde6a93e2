# For copies of an earlier lesson 05.
# Typical wrong answers: comparing the logs with each other (concurrent writes may come in any order); taking only the
# sender's own writes as causes (that is FIFO order); looking only at the write directly before; ignoring a cause that is
# not in the log at all; naming the late cause in place of the early write; comparing positions in the logs.


def too_early(logs):
    found = {}
    for region, log in logs.items():
        for place, write in enumerate(log):
            at_home = logs[write[0]]
            causes = at_home[: at_home.index(write)]
            if not set(causes) <= set(log[:place]):
                found[region] = write
                break
    return found
