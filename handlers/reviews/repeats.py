"""Find the fills that may be reported twice, and count each of them once (rule 93).

A pharmacy that corrects the day or the quantity of a record, or gets a new DEA number, makes another key (rule 48). It may have
corrected the strength too.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace
from typing import Final

from handlers.reviews.revisions import find_revised_fills, find_superseded
from handlers.reviews.supply import Supply, daily_mme
from handlers.reviews.treatments import DAY
from store.reviews.treatments import RecordKey

_REUSES_MIN: Final = 3
"""A number that comes back so often, after a week or when a refill is due, is reused. A mistake does not keep such a rhythm."""
_REUSE_DAYS_MIN: Final = 7
_DUE_SHARE: Final = 0.75
"""A refill is due after this part of a supply."""


def with_repeats_marked(supplies: list[Supply]) -> list[Supply]:
    """Return the supplies, which are in the order received, with ``same_as`` and ``is_repeat``."""
    if len({(supply.key[1], supply.key[3]) for supply in supplies}) == len(supplies):
        return supplies
    revised_fills = find_revised_fills(supplies)
    superseded = find_superseded(revised_fills)
    marked = list(supplies)
    for indexes in _group_alike(supplies, revised_fills, superseded):
        for index, supply in zip(indexes, _marked([supplies[index] for index in indexes]), strict=True):
            marked[index] = supply
    older_by_revision = {revision: older for older, revision in superseded.items()}
    for index, supply in enumerate(marked):
        if supply.key in superseded:
            marked[index] = replace(supply, same_as=superseded[supply.key], is_repeat=True, is_superseded=True)
        elif supply.key in older_by_revision and supply.same_as is None:
            marked[index] = replace(supply, same_as=older_by_revision[supply.key])
    return marked


def _group_alike(
    supplies: Sequence[Supply], revised_fills: Sequence[Sequence[Supply]], superseded: Collection[RecordKey]
) -> list[list[int]]:
    """Return the indexes of each set of records that may be one fill, without the superseded records.

    Partial fills and the fills of different prescribers are separate, unless a revision may have corrected one to the other.
    """
    newest_by_key: dict[RecordKey, Supply] = {}
    for records in revised_fills:
        newest_by_key.update((record.key, records[-1]) for record in records)
    groups: dict[tuple[object, ...], list[int]] = defaultdict(list)
    for index, supply in enumerate(supplies):
        if supply.key in superseded:
            continue
        newest = newest_by_key.get(supply.key, supply)
        _, number, _, fill_number, _, partial_fill = newest.key
        if not partial_fill:
            groups[number, fill_number, newest.prescriber, newest.same_medicine].append(index)
        elif supply.key in newest_by_key:
            groups[newest.key].append(index)
    return [indexes for indexes in groups.values() if len(indexes) > 1]


def _marked(alike: Sequence[Supply]) -> Iterator[Supply]:
    """Yield the records of one number in their order. Of each fill, the first record with the highest dose counts."""
    for records in _fills_in(alike):
        counted = max(records, key=lambda record: (daily_mme(record) or 0, record.daily_mg))
        other = next(record for record in (*records[:2], *alike[:2]) if record is not counted)
        for record in records:
            is_repeat = record is not counted
            yield replace(record, same_as=(counted if is_repeat else other).key, is_repeat=is_repeat)


def _fills_in(alike: Sequence[Supply]) -> Sequence[Sequence[Supply]]:
    """Return the records of each fill. They are all of one, unless the number is reused: that must hide no dose."""
    fills = [[alike[0]]]
    for record in alike[1:]:
        first = fills[-1][0]
        if (record.received_on - first.received_on).days >= max(min(first.days * _DUE_SHARE, _REUSE_DAYS_MIN), 1):
            fills.append([])
        fills[-1].append(record)
    return fills if len(fills) >= _REUSES_MIN else [alike]


def on_uncovered_days(repeats: Sequence[Supply], placed: Sequence[Supply]) -> Iterator[Supply]:
    """Yield the repeats with their ``own_days``: the first run of days on which nothing else of that medicine counts.

    Either record of a pair may be the true one, so the days that only the repeat covers are no days without the drug.
    A record that a revision supersedes gets no days.
    """
    first_on = min(repeat.starts_on for repeat in repeats)
    length = (max(repeat.ends_on for repeat in repeats) - first_on).days + 1
    covered = {repeat.same_medicine: bytearray(length) for repeat in repeats}

    def offsets(supply: Supply) -> tuple[int, int]:
        return max((supply.starts_on - first_on).days, 0), min((supply.ends_on - first_on).days + 1, length)

    for supply in placed:
        start, stop = offsets(supply)
        if start < stop and (days := covered.get(supply.same_medicine)) is not None:
            days[start:stop] = b"\1" * (stop - start)
    for repeat in repeats:
        days, (start, stop) = covered[repeat.same_medicine], offsets(repeat)
        if repeat.is_superseded or (start := days.find(0, start, stop)) < 0:
            yield repeat
            continue
        stop = taken if (taken := days.find(1, start, stop)) >= 0 else stop
        days[start:stop] = b"\1" * (stop - start)
        yield replace(repeat, own_days=(first_on + DAY * start, first_on + DAY * (stop - 1)))
