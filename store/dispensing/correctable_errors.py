"""Match records with the open errors that they correct, in time that grows only with the number of both (rule 47).

An error's field is empty if it was itself wrong, and then matches any value. So errors are grouped by their pattern: the
fields that they have, and the sender if they name no dispenser. Each record is then looked up once for each combination of
empty fields that occurs, which is nearly always one.

A record is a tuple as ``submissions.close_corrected`` describes it.
"""

from __future__ import annotations

import json
from collections import defaultdict
from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

from store.contract import Transaction

_Pattern = tuple[str, ...]
_PATTERN_LENGTH: Final = 6
_AFTER_ALL_TIMES: Final = "9999"


class _Error(NamedTuple):
    no: int
    reported_on: str
    created_at: str
    """When the sender created the submission that had the error."""


async def find_corrected(tx: Transaction, records: Sequence[tuple[str, ...]], *, seq: int) -> list[int]:
    """Return the row numbers of the open errors that these records of the message ``seq`` correct."""
    errors = await _load_errors(tx, records, seq)
    newest: dict[_Pattern, str] = {}
    for index, pattern in _match(records, errors):
        (created_at,) = records[index][_PATTERN_LENGTH:] or (_AFTER_ALL_TIMES,)
        newest[pattern] = max(created_at, newest.get(pattern, ""))
    return sorted(error.no for pattern, time in newest.items() for error in errors[pattern] if error.created_at <= time)


async def find_first_report_days(tx: Transaction, records: Sequence[tuple[str, ...]], *, seq: int) -> list[str]:
    """Return for each record the day on which its oldest open error was reported. It is empty if there is none."""
    errors = await _load_errors(tx, records, seq)
    first_days = {pattern: min(error.reported_on for error in group) for pattern, group in errors.items()}
    days = [""] * len(records)
    for index, pattern in _match(records, errors):
        days[index] = min(first_days[pattern], days[index] or _AFTER_ALL_TIMES)
    return days


async def _load_errors(tx: Transaction, records: Sequence[tuple[str, ...]], seq: int) -> dict[_Pattern, list[_Error]]:
    dispensers = {"", *(dispenser for _sender, dispenser, *_rest in records)}
    prescriptions = {"", *(prescription for _sender, _dispenser, prescription, *_rest in records)}
    rows = await tx.rows(
        "submissions.correctable",
        seq=seq,
        dispensers=json.dumps(sorted(dispensers)),
        prescriptions=json.dumps(sorted(prescriptions)),
    )
    errors = defaultdict(list)
    for no, sender, *fields, reported_on, created_at in rows:
        errors[_build_pattern(sender, fields)].append(_Error(no, reported_on, created_at or ""))
    return errors


def _build_pattern(sender: str, fields: Sequence[str]) -> _Pattern:
    has_dispenser = bool(fields[0])
    return ("" if has_dispenser else sender, *fields)


def _match(records: Sequence[tuple[str, ...]], errors: dict[_Pattern, list[_Error]]) -> Iterator[tuple[int, _Pattern]]:
    """Yield the index of each record with each pattern that it matches."""
    combinations = {tuple(map(bool, fields)) for _sender, *fields in errors}
    for are_present in combinations:
        for index, record in enumerate(records):
            sender, *fields = record[:_PATTERN_LENGTH]
            kept = [value if is_present else "" for value, is_present in zip(fields, are_present, strict=True)]
            pattern = _build_pattern(sender, kept)
            if pattern in errors:
                yield index, pattern
