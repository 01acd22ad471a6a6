"""Decide on which days each supply is used: an early fill either follows the supply before, or adds to it (rule 93)."""

from __future__ import annotations

from collections import defaultdict, deque
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from datetime import date
from heapq import heappop, heappush
from math import inf
from typing import Final

from handlers.reviews.repeats import on_uncovered_days, with_repeats_marked
from handlers.reviews.supply import Supply
from handlers.reviews.treatments import DAY

WAITING_SHARE: Final = 4
"""A refill waits in the last quarter of the supply before."""
_HABIT_SHARE: Final = 10
"""A refill in the last tenth of the days dispensed, such as on day 28 of 30, is ordinary however often it happens."""
_MONTH_DAYS_MIN: Final = 28
"""Four weeks are a month's supply too, although three days are a little more than a tenth of them."""
_HANDOVER_DAYS: Final = 3
"""In its last days, a supply is followed by a fill of any prescriber and strength. They bridge a weekend."""
_HANDOVER_SUPPLY_DAYS_MIN: Final = 14
"""Three days of a shorter supply are a quarter of it, or nearly."""
_CANDIDATES_MAX: Final = 16
"""A fill is compared with so many running supplies of its medicine. Someone may report 50,000 for one name."""
_PART_DAYS_MAX: Final = 15
"""Two partial fills that both name a longer supply each repeat the days of the whole prescription."""

_Key = tuple[object, ...]


def with_refills(supplies: Iterable[Supply], *, counts_repeats: bool = False) -> list[Supply]:
    """Return the supplies of one patient, in the order received, with the days on which they are used.

    With ``counts_repeats``, a fill that may be reported twice is taken for two fills.
    """
    received = sorted((supply.as_dispensed() for supply in supplies), key=_order)
    if len(received) <= 1:
        return received
    if not counts_repeats:
        received = with_repeats_marked(received)
    placed = _Chains([*_paced(supply for supply in received if not supply.is_repeat)]).place()
    if repeats := [supply for supply in received if supply.is_repeat]:
        return sorted([*placed, *on_uncovered_days(repeats, placed)], key=_order)
    return placed


def _paced(supplies: Iterable[Supply]) -> Iterator[Supply]:
    """Yield the supplies. If doubted ones of a medicine keep coming, their distance shows the dose that the stated days hide."""
    last_doubted_on: dict[_Key, date] = {}
    for supply in supplies:
        if not supply.is_doubted:
            yield supply
            continue
        distance = (supply.received_on - last_doubted_on.get(supply.same_medicine, date.min)).days
        last_doubted_on[supply.same_medicine] = supply.received_on
        yield replace(supply, paced_days=min(max(distance, supply.days), supply.days_supply))


def _order(supply: Supply) -> tuple[object, ...]:
    return supply.received_on, supply.key[5], supply.key


@dataclass(slots=True)
class _Link:
    """A supply in a chain of supplies that follow each other.

    Args:
        drug: Its ``same_drug``. ``strength`` is the same without the prescriber.
        handed_days: The days that handovers have saved up in the chain.
        lowest_mg: The lowest daily amount in the chain before it.
    """

    supply: Supply
    drug: _Key
    strength: _Key
    daily_mg: float
    handed_days: int = 0
    lowest_mg: float = inf
    is_followed: bool = False


@dataclass(slots=True)
class _Running:
    """The supplies that no fill follows yet, in a heap by their last days and their places."""

    _heap: list[tuple[date, int, _Link]] = field(default_factory=list)

    def add(self, link: _Link, place: int) -> None:
        heappush(self._heap, (link.supply.ends_on, place, link))

    def on(self, day: date) -> list[_Link]:
        """Return those that last until a day, which never goes back. The first of them ends first."""
        heap = self._heap
        while heap and (heap[0][0] < day or heap[0][2].is_followed):
            heappop(heap)
        return [link for _, _, link in heap[:_CANDIDATES_MAX] if not link.is_followed]


class _Chains:
    """Place the supplies of one patient, which are in the order received."""

    def __init__(self, supplies: Sequence[Supply]) -> None:
        self._links = [_Link(supply, drug := supply.same_drug, drug[1:], supply.daily_mg) for supply in supplies]
        self._of_drug: dict[_Key, _Running] = defaultdict(_Running)
        self._of_medicine: dict[_Key, _Running] = defaultdict(_Running)
        self._longest: dict[_Key, _Link] = {}
        self._last_prescriber: dict[_Key, str] = {}
        self._usual_prescriber: dict[_Key, str] = {}
        """For each medicine, the last prescriber who wrote two fills in a row."""
        self._coming: dict[_Key, deque[date]] = defaultdict(deque)
        """For each drug and each strength, the days of the fills that are not placed yet."""
        for link in self._links:
            if link.supply.days_supply:
                self._coming[link.drug].append(link.supply.received_on)
                self._coming[link.strength].append(link.supply.received_on)

    def place(self) -> list[Supply]:
        """Return the supplies on their days."""
        for place, link in enumerate(self._links):
            if link.supply.days_supply:  # else nobody knows its end, so no fill is early against it or follows it
                self._place(link, place)
        return [link.supply for link in self._links]

    def _place(self, link: _Link, place: int) -> None:
        fill, medicine = link.supply, link.supply.same_medicine
        self._coming[link.drug].popleft()
        self._coming[link.strength].popleft()
        if self._last_prescriber.get(medicine) == fill.prescriber:
            self._usual_prescriber[medicine] = fill.prescriber
        self._last_prescriber[medicine] = fill.prescriber
        of_drug, of_medicine = self._of_drug[link.drug], self._of_medicine[medicine]
        longest = self._longest.get(link.drug, link)
        same = of_drug.on(fill.received_on)
        if same and _may_wait(same[0].supply, fill):
            _follow(same[0], link, self._handed_days(same[0], link))
        elif earlier := self._handing_over(of_medicine.on(fill.received_on), link):
            _hand_over(earlier, link, self._handed_days(earlier, link))
        elif same and longest.supply.received_on < fill.received_on:
            link.supply = _adding_to(longest.supply, fill, _days_left(longest.supply, fill.received_on))
        if link.supply.ends_on >= longest.supply.ends_on:
            self._longest[link.drug] = link
        of_drug.add(link, place)
        of_medicine.add(link, place)

    def _handing_over(self, running: Iterable[_Link], link: _Link) -> _Link | None:
        """Return the supply in whose last days a fill came. Of several, it is the one that is most like the fill."""
        return min(
            (other for other in running if _is_ending(other.supply, link.supply) and not self._is_kept(other, link)),
            key=lambda other: (
                other.drug != link.drug,
                other.strength != link.strength,
                abs(other.daily_mg - link.daily_mg),
                other.supply.ends_on,
            ),
            default=None,
        )

    def _is_kept(self, earlier: _Link, link: _Link) -> bool:
        """Tell whether a fill that is more like the earlier supply is about to come. Some patients take two strengths."""
        last_on = min(earlier.supply.ends_on, link.supply.received_on + DAY * _HANDOVER_DAYS)
        return any(
            key != own and (coming := self._coming[key]) and coming[0] <= last_on
            for key, own in ((earlier.drug, link.drug), (earlier.strength, link.strength))
        )

    def _handed_days(self, earlier: _Link, link: _Link) -> int:
        """Return the days that handovers have saved up with this fill.

        The patient's own prescriber saves up nothing by a taper or by an ordinary refill, also after a colleague. Such refills
        wear the days off, or one covering colleague a year would at last look like rotating prescribers.
        """
        before, fill, handed = earlier.supply, link.supply, earlier.handed_days
        early, habit = _days_early(before, fill), _habit_days(before)
        if fill.prescriber in (before.prescriber, self._usual_prescriber.get(fill.same_medicine)):
            if link.daily_mg < earlier.daily_mg:
                return 0 if link.daily_mg < earlier.lowest_mg else handed
            if early <= habit:
                return max(handed - habit, 0) if link.drug == earlier.drug else handed
        return max(handed + early, 0) if early <= _HANDOVER_DAYS else handed


def _may_wait(earlier: Supply, refill: Supply) -> bool:
    """Tell whether a refill of the same prescriber and strength waits for the earlier supply."""
    return (
        _days_left(earlier, refill.received_on) * WAITING_SHARE <= earlier.days
        or _days_early(earlier, refill) <= _habit_days(earlier)
        or _is_rest_of(earlier, refill)
    )


def _is_ending(earlier: Supply, fill: Supply) -> bool:
    """Tell whether a fill came in the last days of a supply as it was dispensed, or when only saved days were left."""
    return _days_early(earlier, fill) <= (_HANDOVER_DAYS if earlier.days >= _HANDOVER_SUPPLY_DAYS_MIN else 0)


def _hand_over(earlier: _Link, link: _Link, handed_days: int) -> None:
    """Let a fill follow a supply, unless it takes the days that handovers have saved up beyond a quarter of that supply."""
    if handed_days <= earlier.handed_days or handed_days * WAITING_SHARE <= earlier.supply.days:
        _follow(earlier, link, handed_days)
        return
    saved = max(handed_days, _days_left(earlier.supply, link.supply.received_on))
    link.supply = _adding_to(earlier.supply, link.supply, saved)
    link.handed_days, link.lowest_mg = handed_days, min(earlier.lowest_mg, earlier.daily_mg)


def _follow(earlier: _Link, link: _Link, handed_days: int) -> None:
    """Place a fill after the earlier supply. The days that they share count the higher dose.

    Somebody who is always two days early saves up at most a quarter of a supply. Beyond that the fill is shortened, so that
    neither the dose doubles nor the last day drifts away.
    """
    before, fill = earlier.supply, link.supply
    left, early = _days_left(before, fill.received_on), max(_days_early(before, fill), 0)
    earlier.is_followed = True
    link.handed_days, link.lowest_mg = min(handed_days, left), min(earlier.lowest_mg, earlier.daily_mg)
    if _is_rest_of(before, fill):
        link.supply = fill.placed(before.ends_on + DAY, None, 0)
    elif link.daily_mg > earlier.daily_mg and _is_ending(before, fill) and before.starts_on < fill.received_on:
        earlier.supply = before.placed(before.starts_on, before.days_early, before.days_cut + left, before.days_saved)
        link.supply = fill.placed(fill.received_on, early or None, min(fill.days - left, 0), left)
    else:
        cut = max(min(left - before.days // WAITING_SHARE, early, fill.days - 1), 0)
        link.supply = fill.placed(before.ends_on + DAY, early or None, cut, left)


def _adding_to(earlier: Supply, fill: Supply, days_saved: int) -> Supply:
    return fill.placed(fill.received_on, max(_days_early(earlier, fill), 0) or None, 0, max(days_saved, 0) or None)


def _is_rest_of(earlier: Supply, later: Supply) -> bool:
    """Tell whether both are parts of one fill, and each names its own days. Such parts are taken one after the other."""
    is_same_fill = earlier.key[:2] == later.key[:2] and earlier.key[3] == later.key[3]
    has_own_days = earlier.days_supply != later.days_supply or later.days_supply <= _PART_DAYS_MAX
    return is_same_fill and earlier.key[5] != later.key[5] and has_own_days


def _habit_days(supply: Supply) -> int:
    """Return how early the refill of a supply may come every time."""
    return max(supply.days // _HABIT_SHARE, _HANDOVER_DAYS if supply.days >= _MONTH_DAYS_MIN else 0)


def _days_early(earlier: Supply, fill: Supply) -> int:
    """Return what was left of the earlier supply as it was dispensed. A late fill gives a negative number."""
    return earlier.days - (fill.received_on - earlier.received_on).days


def _days_left(supply: Supply, day: date) -> int:
    return (supply.ends_on - day).days + 1
