"""Keep track of the days that each dispenser has reported, and of those that it owes (rules 40 to 43).

For example, a pharmacy has reported through Monday, and then sends Wednesday's fills. Its ``covered_to`` is the last day that it
has reported, and moves to Wednesday. Tuesday becomes a *gap*, which is a period of missing days before that day. The gap ends
with Tuesday's fills, or with a *zero report*, which says that the pharmacy dispensed nothing.

A dispenser's ``history`` (``DispenserHistory``) has all that decides which days it owes.

1. ``coverage.py`` decides which days a dispenser owes, and ``deadlines.py`` when they are overdue.
2. ``gaps.py`` stores the days that a submission reports, and the gaps that remain.
3. ``volume.py`` finds the pharmacies that report every day, but far fewer fills than usual.
"""
