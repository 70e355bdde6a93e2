"""The colours of figures, chosen for colour-blind readers (after Okabe and Ito, 2008). Each has one meaning.

| colour                               | name      | meaning                                                   |
|--------------------------------------|-----------|-----------------------------------------------------------|
| blue, green, pink, light blue, black | `COLOURS` | a region, in the topology's order, and its writes         |
| orange-red                           | `RED`     | a wrong result                                            |
| sand                                 | `FAULT`   | a fault that the experiment has caused                    |
| yellow                               | `HELD`    | a row has arrived, but is held back                       |
| slate                                | `PLAIN`   | data that the figure does not assign to a region          |
| shades of violet                     | `TERMS`   | Raft's terms                                              |
| grey                                 | `GREY`    | time lines and ZooKeeper                                  |
"""

#: One per region, each with a line style and a marker.
COLOURS = ("#0072B2", "#009E73", "#CC79A7", "#56B4E9", "#000000")
STYLES = ("-", "--", ":", "-.", (0, (5, 1, 1, 1, 1, 1)))
MARKERS = ("o", "s", "^", "D", "v")

#: For errors, for the background, and for text.
RED, GREY, INK = "#D55E00", "#8C8C8C", "#222222"

#: For faults, for rows that are held back, and for data without a region.
FAULT, HELD, PLAIN = "#EEDDCC", "#F0E442", "#555B66"
#: Raft's terms range from the first of these to the second.
TERMS = ("#FAF8FF", "#A08CE0")
