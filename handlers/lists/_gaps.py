"""Describe the days that a dispenser has skipped, for the administrators' lists (rule 42)."""

from collections.abc import Sequence

from handlers.dispensing.days.coverage import iter_days
from handlers.program.policy import Policy
from messages.lists.dispensers import (
    ListedGap,
)
from store.dispensing.reporting_gaps import Gap


def describe_gaps(gaps: Sequence[Gap], policy: Policy) -> list[ListedGap]:
    """Return the gaps without those first and last days that the go-live date or the office's closing days excuse."""
    listed = []
    for gap in gaps:
        live_days = iter_days(max(gap.missing_from, policy.first_day), gap.missing_to)
        if days := [day for day in live_days if day not in policy.closing_days]:
            listed.append(ListedGap(missing_from=days[0], missing_to=days[-1], file=gap.seq, number=gap.number))
    return listed
