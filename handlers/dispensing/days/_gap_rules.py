"""Compute the gaps that a dispenser should have, and which of them belong to its open error (rule 42). ``gaps.py`` stores them.

A gap shrinks or splits when some of its days are reported. For example, a file for Wednesday leaves two parts of a gap from
Monday to Friday. Both keep that gap's open error.
"""

from collections.abc import Sequence
from dataclasses import replace
from datetime import date, timedelta
from operator import attrgetter
from typing import Final

from handlers.dispensing.days.coverage import find_periods_to_store
from handlers.dispensing.days.deadlines import clamp_to_program_start, find_periods_to_remind_of
from handlers.program.policy import Policy
from store.dispensing.dispensers import DispenserHistory, Period
from store.dispensing.reporting_gaps import Gap

_NO_ERROR: Final = ""
"""The ``number`` of a gap that is not part of an open or dismissed error."""


def start_at_go_live(history: DispenserHistory, today: date, policy: Policy) -> DispenserHistory:
    """Keep the time between a dispenser's registration and the go-live date from becoming a gap when it first reports."""
    has_reported = any(day <= history.covered_to for day in history.fills)
    if has_reported:
        return history
    return replace(history, covered_to=clamp_to_program_start(history.covered_to, today, policy))


def recheck_gaps(history: DispenserHistory, policy: Policy) -> list[Gap]:
    """Return the parts of a dispenser's gaps that it still owes."""
    return [part for gap in history.gaps for part in _list_owed_parts(history, gap, policy, is_stored=True)]


def extend_gaps(
    history: DispenserHistory, policy: Policy, *, through: date, seq: int, reported: Sequence[Period] = ()
) -> list[Gap]:
    """Return the gaps after the message ``seq`` has reported some periods, and advanced the last reported day to ``through``."""
    skipped = Gap(history.dispenser, history.covered_to + timedelta(days=1), through, seq, _NO_ERROR)
    advanced = replace(history, covered_to=max(through, history.covered_to), gaps=(*history.gaps, skipped))
    gaps = []
    for gap in history.gaps:
        gaps += _list_owed_parts(advanced, gap, policy, is_stored=True, reported=reported)
    return gaps + _list_owed_parts(advanced, skipped, policy, is_stored=False, reported=reported)


def insert_gaps(history: DispenserHistory, periods: Sequence[Period], policy: Policy, *, seq: int) -> list[Gap]:
    """Return the gaps after the message ``seq`` has shown that these periods, before the last reported day, are missing."""
    gaps = list(history.gaps)
    # Whether a weekend is owed depends on the earlier gaps, so they are found one by one, as they are when files arrive.
    for first_day, last_day in periods:
        new_gap = Gap(history.dispenser, first_day, last_day, seq, _NO_ERROR)
        candidates = sorted([*gaps, new_gap], key=attrgetter("period"))
        gaps = recheck_gaps(replace(history, gaps=tuple(candidates)), policy)
    return gaps


def _list_owed_parts(
    history: DispenserHistory, gap: Gap, policy: Policy, *, is_stored: bool, reported: Sequence[Period] = ()
) -> list[Gap]:
    periods = find_periods_to_store(history, gap.period, policy, excused=reported, is_stored=is_stored)
    return [replace(gap, missing_from=first_day, missing_to=last_day) for first_day, last_day in periods]


def assign_open_error(history: DispenserHistory, gaps: Sequence[Gap], today: date, policy: Policy) -> list[Gap]:
    """Give the dispenser's one open error to the gaps that are followed up today, and take it from the others.

    A gap names its error by ``seq`` and ``number``. If no error is open yet, the first gap that is followed up opens one.
    """
    reminded = find_periods_to_remind_of(replace(history, gaps=tuple(gaps)), today, policy)
    gap_with_error = next((gap for gap in history.gaps if gap.number != _NO_ERROR and not gap.is_dismissed), None)
    assigned = []
    for gap in gaps:
        is_followed_up = any(gap.missing_from <= missing.days[0] <= gap.missing_to for missing in reminded)
        if is_followed_up and gap.number == _NO_ERROR:
            gap_with_error = gap_with_error or replace(gap, number=history.number)
            assigned.append(replace(gap, seq=gap_with_error.seq, number=gap_with_error.number))
        elif is_followed_up or gap.is_dismissed:
            assigned.append(gap)
        else:
            assigned.append(replace(gap, number=_NO_ERROR))
    return assigned
