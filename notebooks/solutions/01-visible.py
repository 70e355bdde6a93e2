# Typical wrong answers: checking only the direct cause (an answer to a hidden answer is shown); one pass over
# the comments in order of arrival (an answer that arrived before its question stays hidden).


def visible(comments):
    shown = []
    more = True
    while more:
        more = False
        for comment in comments:
            if comment["id"] not in shown and (comment["reply_to"] is None or comment["reply_to"] in shown):
                shown.append(comment["id"])
                more = True
    return shown
