"""Decide on which days a patient uses each supply, so that an early refill does not look like a double dose (rule 93).

A fill that arrives while an earlier supply of the same medicine is still running is treated in one of three ways:

1. An ordinary refill has the same prescriber and strength, and arrives in the last quarter of the earlier supply. It is
   deferred: it starts on the day after that supply ends.
2. A continuation has any prescriber or strength, and arrives in the last three days of the earlier supply. It is deferred
   too, unless continuations have together gained more than a quarter of a supply. A higher dose starts at once instead, and
   ends the earlier supply.
3. Any other fill overlaps the earlier supply. It starts on the day received, and the two daily doses add up.

For example, a 30-day supply of 30 MME per day is received on March 1 and lasts through March 30. A second fill of the
same product and quantity then counts as follows:

    received    prescriber    days left    starts on    MME on March 30
    March 26    same           5           March 31     30  (ordinary refill)
    March 28    another        3           March 31     30  (continuation)
    March 26    another        5           March 26     60  (overlap)
    March 16    same          15           March 16     60  (overlap)

The projection runs this code for every fill when alerts are on, so keys are unpacked instead of converted to ``FillKey``.
"""

from collections import defaultdict, deque
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from datetime import date
from decimal import Decimal
from heapq import heappop, heappush
from math import inf
from typing import Final

from handlers.drugs.plausibility import STRICT_DAYS_MAX
from handlers.reviews.repeats import PARTIAL_FILL_DAYS_MAX, assign_uncovered_days, flag_repeats
from handlers.reviews.supply import Supply
from handlers.reviews.treatments import DAY
from store.fill_rows import normalize_prescription_number, read_fill_key

WAITING_SHARE: Final = 4
"""A refill is deferred if it arrives in the last quarter (1/4) of the earlier supply."""
OPIOID_DAYS_SAVED_MAX: Final = STRICT_DAYS_MAX // WAITING_SHARE
"""An opioid ends at most this long after its own days, unless an opioid of the patient ``may_save_more_days``."""
_ROUTINE_DIVISOR: Final = 10
"""A refill in the last tenth of the days dispensed, such as on day 28 of 30, is ordinary however often it happens."""
_MONTH_DAYS_MIN: Final = 28
"""Four weeks count as a month's supply too, although three days are a little more than a tenth of them."""
_CONTINUATION_DAYS: Final = 3
"""In this many last days of a supply, a fill of any prescriber and strength can continue it. Three days bridge a weekend."""
_CONTINUATION_SUPPLY_DAYS_MIN: Final = 14
"""A shorter supply does not get those three days, because they would be a quarter of it, or nearly."""
_CANDIDATES_MAX: Final = 16
"""A fill is compared with at most this many running supplies. Someone may report 50,000 fills for one name."""

type _GroupKey = tuple[object, ...]
"""The values that a group of similar supplies has in common."""


def adjust_for_refills(supplies: Iterable[Supply], *, counts_repeats: bool = False) -> list[Supply]:
    """Return the supplies of one patient, in the order received, with the days on which they are used.

    A repeat is a record that may report the same fill as another record. It counts only on days that nothing else covers.
    With ``counts_repeats``, it counts as a separate fill instead.
    """
    received = sorted((supply.as_dispensed() for supply in supplies), key=_received_order)
    if len(received) <= 1:
        return received
    if not counts_repeats:
        received = flag_repeats(received)
    distinct_fills = [*_estimate_questionable_days(supply for supply in received if not supply.is_repeat)]
    # A fill that may be an animal's must not defer or shorten the person's own.
    placed = _Timeline([supply for supply in distinct_fills if not supply.may_be_animal]).place_all()
    if len(placed) < len(distinct_fills):
        placed += _Timeline([supply for supply in distinct_fills if supply.may_be_animal]).place_all()
        placed.sort(key=_received_order)
    repeats = [supply for supply in received if supply.is_repeat]
    if not repeats:
        return placed
    return sorted([*placed, *assign_uncovered_days(repeats, placed)], key=_received_order)


def may_save_more_days(days_supply: int, partial_fill: int) -> bool:
    """Return whether a fill may lead to more saved days than ``OPIOID_DAYS_SAVED_MAX``.

    The parts of a fill are not shortened, a short fill may be earlier than it has days to lose, and an implant may last longer.
    """
    routine_days_max = STRICT_DAYS_MAX // _ROUTINE_DIVISOR
    return partial_fill > 0 or not routine_days_max < days_supply <= STRICT_DAYS_MAX


def _estimate_questionable_days(supplies: Iterable[Supply]) -> Iterator[Supply]:
    """Yield the supplies, with an estimate of the real duration of each one whose days' supply is implausibly long.

    If such fills of one medicine keep coming, the interval between them shows the dose that the stated days hide.
    """
    last_questionable_on: dict[_GroupKey, date] = {}
    for supply in supplies:
        if not supply.is_doubted:  # The days' supply is plausible.
            yield supply
            continue
        previous_on = last_questionable_on.get(supply.medicine_key, date.min)
        last_questionable_on[supply.medicine_key] = supply.received_on
        interval_days = (supply.received_on - previous_on).days
        # The estimate lies between the days that are believed and the days that the pharmacy stated.
        estimated_days = min(max(interval_days, supply.days), supply.days_supply)
        yield replace(supply, paced_days=estimated_days)


def _received_order(supply: Supply) -> tuple[object, ...]:
    _dispenser, _number, _filled_on, _fill_number, _quantity, partial_fill = supply.key
    return supply.received_on, partial_fill, supply.key


@dataclass(slots=True)
class _Link:
    """A supply in a chain of supplies that are used one after the other."""

    supply: Supply
    refill_key: _GroupKey
    """The prescriber, ingredient, strength, form and release. An ordinary refill has the same values."""
    strength_key: _GroupKey
    """The same values without the prescriber."""
    daily_mg: float
    gained_days: int = 0
    """The days of medication that the patient has gained through the continuations in this chain."""
    lowest_mg: float = inf
    """The lowest daily amount earlier in the chain."""
    is_followed: bool = False
    """Whether a later fill has been placed after this supply."""
    previous_part: _Link | None = None
    """The part of the same fill that this one follows."""


@dataclass(slots=True)
class _RunningSupplies:
    """The supplies that no fill follows yet, in a heap ordered by last day and then by the order received."""

    _heap: list[tuple[date, int, _Link]] = field(default_factory=list)

    def add(self, link: _Link, position: int) -> None:
        heappush(self._heap, (link.supply.ends_on, position, link))

    def list_running(self, day: date) -> list[_Link]:
        """Return supplies that last until this day, led by the one that ends first. Calls must come in date order."""
        heap = self._heap
        while heap:
            ends_on, _position, link = heap[0]
            if ends_on >= day and not link.is_followed:
                break
            heappop(heap)
        return [link for _, _, link in heap[:_CANDIDATES_MAX] if not link.is_followed]


class _Timeline:
    """Place the supplies of one patient on their days. The supplies must be in the order received.

    A supply's ``medicine_key`` is its ingredient, form and release. Its ``same_drug`` adds the prescriber and strength.
    """

    def __init__(self, supplies: Sequence[Supply]) -> None:
        self._links: list[_Link] = []
        self._running_by_refill_key: dict[_GroupKey, _RunningSupplies] = defaultdict(_RunningSupplies)
        self._running_by_medicine: dict[_GroupKey, _RunningSupplies] = defaultdict(_RunningSupplies)
        self._last_to_end: dict[_GroupKey, _Link] = {}
        """For each refill key, the placed supply that ends last."""
        self._last_prescriber: dict[_GroupKey, str] = {}
        self._usual_prescriber: dict[_GroupKey, str] = {}
        """For each medicine, the last prescriber who wrote two fills in a row."""
        self._upcoming_days: dict[_GroupKey, deque[date]] = defaultdict(deque)
        """For each refill key and each strength key, the days received of the fills that are not placed yet."""
        for supply in supplies:
            refill_key = supply.same_drug
            strength_key = refill_key[1:]  # The prescriber comes first.
            self._links.append(_Link(supply, refill_key, strength_key, supply.daily_mg))
            if supply.days_supply:
                self._upcoming_days[refill_key].append(supply.received_on)
                self._upcoming_days[strength_key].append(supply.received_on)

    def place_all(self) -> list[Supply]:
        """Return the supplies with the days on which they are used."""
        for position, link in enumerate(self._links):
            # Without a days' supply the end is unknown, so no fill is early against this supply or follows it.
            if link.supply.days_supply:
                self._place_fill(link, position)
        return [link.supply for link in self._links]

    def _place_fill(self, link: _Link, position: int) -> None:
        """Place the next fill as an ordinary refill, a continuation or an overlap. Otherwise it keeps its own days."""
        fill = link.supply
        medicine = fill.medicine_key
        self._upcoming_days[link.refill_key].popleft()
        self._upcoming_days[link.strength_key].popleft()
        if self._last_prescriber.get(medicine) == fill.prescriber:
            self._usual_prescriber[medicine] = fill.prescriber
        self._last_prescriber[medicine] = fill.prescriber

        with_same_refill_key = self._running_by_refill_key[link.refill_key]
        with_same_medicine = self._running_by_medicine[medicine]
        last_to_end = self._last_to_end.get(link.refill_key, link)
        refillable = with_same_refill_key.list_running(fill.received_on)
        if refillable and _is_ordinary_refill(refillable[0].supply, fill):
            first_to_end = refillable[0]
            _append_to_chain(first_to_end, link, self._count_gained_days(first_to_end, link))
        elif continued := self._find_continued_supply(with_same_medicine.list_running(fill.received_on), link):
            _place_continuation(continued, link, self._count_gained_days(continued, link))
        elif refillable and _is_early(last_to_end.supply, fill):
            days_left = _days_left(last_to_end.supply, fill.received_on)
            link.supply = _place_overlap(last_to_end.supply, fill, days_left)

        if link.supply.ends_on >= last_to_end.supply.ends_on:
            self._last_to_end[link.refill_key] = link
        with_same_refill_key.add(link, position)
        with_same_medicine.add(link, position)

    def _find_continued_supply(self, running: Iterable[_Link], link: _Link) -> _Link | None:
        """Return the supply in whose last days a fill arrived. If there are several, return the most similar one."""
        candidates = (
            earlier
            for earlier in running
            if _is_ending(earlier.supply, link.supply) and not self._expects_closer_match(earlier, link)
        )
        return min(
            candidates,
            key=lambda earlier: (
                earlier.refill_key != link.refill_key,
                earlier.strength_key != link.strength_key,
                abs(earlier.daily_mg - link.daily_mg),
                earlier.supply.ends_on,
            ),
            default=None,
        )

    def _expects_closer_match(self, earlier: _Link, link: _Link) -> bool:
        """Return whether a fill that is more like the earlier supply is about to arrive. Some patients take two strengths."""
        deadline = min(earlier.supply.ends_on, link.supply.received_on + DAY * _CONTINUATION_DAYS)
        key_pairs = ((earlier.refill_key, link.refill_key), (earlier.strength_key, link.strength_key))
        for earlier_key, fill_key in key_pairs:
            if earlier_key != fill_key:
                upcoming_days = self._upcoming_days[earlier_key]
                if upcoming_days and upcoming_days[0] <= deadline:
                    return True
        return False

    def _count_gained_days(self, earlier: _Link, link: _Link) -> int:
        """Return the days that the chain has gained through continuations, including this fill.

        A taper or an ordinary refill by the patient's own prescriber gains nothing, even after a colleague's fill. Such
        refills reduce the total. Otherwise one covering colleague a year would eventually look like rotating prescribers.
        """
        previous = earlier.supply
        fill = link.supply
        gained_days = earlier.gained_days
        days_early = _days_early(previous, fill)
        routine_days = _routine_early_days(previous)
        usual_prescriber = self._usual_prescriber.get(fill.medicine_key)
        is_own_prescriber = fill.prescriber in (previous.prescriber, usual_prescriber)
        is_taper = is_own_prescriber and link.daily_mg < earlier.daily_mg
        is_routine = is_own_prescriber and days_early <= routine_days
        if is_taper:
            is_new_lowest_dose = link.daily_mg < earlier.lowest_mg
            return 0 if is_new_lowest_dose else gained_days
        if is_routine:
            is_same_refill = link.refill_key == earlier.refill_key
            return max(gained_days - routine_days, 0) if is_same_refill else gained_days
        if days_early <= _CONTINUATION_DAYS:
            return max(gained_days + days_early, 0)
        return gained_days


def _is_ordinary_refill(earlier: Supply, refill: Supply) -> bool:
    """Return whether a refill of the same prescriber and strength is deferred until the earlier supply ends."""
    return (
        _days_left(earlier, refill.received_on) * WAITING_SHARE <= earlier.days
        or _days_early(earlier, refill) <= _routine_early_days(earlier)
        or _are_consecutive_partial_fills(earlier, refill)
    )


def _is_early(earlier: Supply, fill: Supply) -> bool:
    """Return whether an overlapping fill is an early refill. The rest of a partial fill is not, nor a fill of the same day."""
    return earlier.received_on < fill.received_on and not _are_parts_of_one_fill(earlier, fill)


def _is_ending(earlier: Supply, fill: Supply) -> bool:
    """Return whether a fill arrived in the last days of a supply as it was dispensed, or when only saved days were left."""
    allowed_days = _CONTINUATION_DAYS if earlier.days >= _CONTINUATION_SUPPLY_DAYS_MIN else 0
    return _days_early(earlier, fill) <= allowed_days


def _place_continuation(earlier: _Link, link: _Link, gained_days: int) -> None:
    """Place a fill after a supply, or let it overlap if it raises the gained days above a quarter of that supply."""
    if gained_days <= earlier.gained_days or gained_days * WAITING_SHARE <= earlier.supply.days:
        _append_to_chain(earlier, link, gained_days)
        return
    days_saved = max(gained_days, _days_left(earlier.supply, link.supply.received_on))
    link.supply = _place_overlap(earlier.supply, link.supply, days_saved)
    link.gained_days = gained_days
    link.lowest_mg = min(earlier.lowest_mg, earlier.daily_mg)


def _append_to_chain(earlier: _Link, link: _Link, gained_days: int) -> None:
    """Place a fill after the earlier supply, so that their doses do not add up. On shared days the higher dose counts."""
    previous = earlier.supply
    fill = link.supply
    days_left = _days_left(previous, fill.received_on)
    earlier.is_followed = True
    link.gained_days = min(gained_days, days_left)
    link.lowest_mg = min(earlier.lowest_mg, earlier.daily_mg)
    if _are_parts_of_one_fill(previous, fill):
        link.previous_part = earlier if days_left <= STRICT_DAYS_MAX else None  # This bounds the recursion.
        _place_part(earlier, link)
    elif link.daily_mg > earlier.daily_mg and _is_ending(previous, fill) and previous.starts_on < fill.received_on:
        earlier.supply = _end_early(previous, days_left)
        link.supply = _place_higher_dose(previous, fill, days_left)
    else:
        link.supply = _place_deferred(previous, fill, days_left)


def _place_part(earlier: _Link, link: _Link) -> None:
    """Place a part of a fill after the previous one, never as an early refill. A higher dose starts at once."""
    previous, part = earlier.supply, link.supply
    # Rounding may have moved the days of each by less than one.
    days, previous_days = part.days_supply, previous.days_supply
    if part.daily_mg * days * (previous_days - 1) > previous.daily_mg * previous_days * (days + 1):
        if previous.starts_on < part.received_on:
            earlier.supply = _end_early(previous, _days_left(previous, part.received_on))
        else:  # The lower dose has not begun, so the two change places.
            earlier.supply, part = part.placed(previous.starts_on, days_early=None, days_cut=0), previous
            earlier.daily_mg, link.daily_mg = link.daily_mg, earlier.daily_mg
            if earlier.previous_part:
                _place_part(earlier.previous_part, earlier)
    link.supply = part.placed(starts_on=earlier.supply.ends_on + DAY, days_early=None, days_cut=0)


def _end_early(supply: Supply, days: int) -> Supply:
    return supply.placed(supply.starts_on, supply.days_early, supply.days_cut + days, supply.days_saved)


def _place_higher_dose(earlier: Supply, fill: Supply, days_left: int) -> Supply:
    """Return the fill starting on the day received, and covering all the days that were left of the earlier supply."""
    days_early = max(_days_early(earlier, fill), 0)
    days_added = max(days_left - fill.days, 0)
    return fill.placed(
        starts_on=fill.received_on, days_early=days_early or None, days_cut=-days_added, days_saved=days_left
    )


def _place_deferred(earlier: Supply, fill: Supply, days_left: int) -> Supply:
    """Return the fill starting on the day after the earlier supply ends.

    A patient who is always two days early saves up at most a quarter of a supply. Beyond that the fill is shortened, so that
    the last day does not drift into the future. It loses no more days than it was itself early, and keeps at least one.
    """
    days_early = max(_days_early(earlier, fill), 0)
    excess_days = days_left - earlier.days // WAITING_SHARE
    days_cut = max(min(excess_days, days_early, fill.days - 1), 0)
    return fill.placed(
        starts_on=earlier.ends_on + DAY, days_early=days_early or None, days_cut=days_cut, days_saved=days_left
    )


def _place_overlap(earlier: Supply, fill: Supply, days_saved: int) -> Supply:
    """Return the fill starting on the day received, so that its dose adds to that of the earlier supply."""
    days_early = _days_early(earlier, fill)
    return fill.placed(
        starts_on=fill.received_on,
        days_early=days_early if days_early > 0 else None,
        days_cut=0,
        days_saved=days_saved if days_saved > 0 else None,
    )


def _are_parts_of_one_fill(earlier: Supply, later: Supply) -> bool:
    """Return whether both belong to one fill that was dispensed in parts. Some software gives all parts one number."""
    _, number, _, fill_number, _, partial_fill = earlier.key
    _, later_number, _, later_fill_number, _, later_partial_fill = later.key
    return (
        bool(partial_fill or later_partial_fill)
        and (earlier.pharmacy, fill_number) == (later.pharmacy, later_fill_number)
        and normalize_prescription_number(number) == normalize_prescription_number(later_number)
    )


def _are_consecutive_partial_fills(earlier: Supply, later: Supply) -> bool:
    """Return whether both are parts of one fill and each states its own days. Such parts are used one after the other.

    A prescription has one daily dose, so parts with equal days state the days of the whole if their quantities differ by a
    day's amount or more. Less is rounding: at four tablets a day, both 28 and 30 last seven days.
    """
    if not _are_parts_of_one_fill(earlier, later):
        return False
    smaller, larger = sorted(Decimal(read_fill_key(part.key).quantity) for part in (earlier, later))
    have_one_dose = (larger - smaller) * later.days_supply < smaller
    return earlier.days_supply != later.days_supply or (have_one_dose and later.days_supply <= PARTIAL_FILL_DAYS_MAX)


def _routine_early_days(supply: Supply) -> int:
    """Return how many days early the refill of a supply may be every time."""
    days_min = _CONTINUATION_DAYS if supply.days >= _MONTH_DAYS_MIN else 0
    return max(supply.days // _ROUTINE_DIVISOR, days_min)


def _days_early(earlier: Supply, fill: Supply) -> int:
    """Return the days left of the earlier supply, counted from the day it was received. A late fill gives a negative number."""
    return earlier.days - (fill.received_on - earlier.received_on).days


def _days_left(supply: Supply, day: date) -> int:
    """Return the days left of a supply as it is placed, including this day."""
    return (supply.ends_on - day).days + 1
