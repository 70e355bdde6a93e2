"""The colours that are not public. `pghc.lab.colours` says what each means."""

FAULT, HELD, PLAIN = "#EEDDCC", "#F0E442", "#555B66"
TERMS = ("#F3F0FC", "#C4B8EC", "#E0D9F7", "#AC9CE2")
