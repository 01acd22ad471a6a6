"""Invent a story from a seed.

Each story has a theme, and its own subset of the steps and of their unusual arguments, so that one bug does not hide the
others. Any change here gives every seed another story.
"""

import random
from collections.abc import Callable, Iterator
from functools import partial
from typing import Any

from tests.promises.cast import DRUGS, PHARMACIES, PHARMACIST, PRESCRIBERS
from tests.promises.steps import accounts, fills, patients, pharmacies, site

Step = partial
"""A function of ``steps/`` with its keyword arguments."""

_UNUSUAL_ARGUMENTS: dict[Callable[..., Any], dict[str, list[Any]]] = {
    site.configure: {"has_alerts": [False], "merges": [False], "is_lenient": [True]},
    fills.fill: {
        "days": [0, 2, 5, 7, 14, 90, 90, 120, 120, 400], "units_a_day": [1, 4, 6], "days_ago": [1, 2, 5, 20],
        "written_days_earlier": [1, 1, 3], "sold_days_later": [0, 1, 4], "is_partial": [True],
        "spelling": ["typo", "nickname", "married", "married", "double", "birth date"],
        "sex": ["U", "U", "omitted", "wrong"], "middle_name": ["full", "full", "initial"], "has_moved": [True],
        "has_id_and_phone": [True], "is_inpatient": [True], "prescriber_number": ["DEA", "NPI", "hospital", "last DEA"],
        "prescriber_name": ["typo", "former"], "pharmacy_number": ["NPI", "first DEA"], "is_invalid": [True],
    },
    patients.search: {
        "spelling": ["typo", "nickname", "married"], "detail": ["gender", "zip", "middle_name"], "is_delegated": [True],
        "is_for_past": [True], "adds_records": [True],
    },
    pharmacies.report_zero: {"days_ago": [0, 3, 8], "days": [3, 7, 30], "is_file": [True]},
    pharmacies.exempt: {
        "kind": ["temporarily_closed", "temporarily_closed", "nothing_to_report", "inpatient"], "days_ago": [-3, 3, 15],
        "days": [None, 3, 40],
    },
    pharmacies.end_exemptions: {"days_ago": [1, 5, 20]},
}  # fmt: skip
_UNCORRECTABLE = ("days_ago", "is_partial", "pharmacy_number")

_OPTIONAL_EVENTS = {
    "search": 3, "refill": 3, "correction": 3, "void": 2, "resend": 1, "days": 3, "registry": 2, "row": 2, "decision": 4,
    "account": 3,
}  # fmt: skip
"""The weight of each method of ``_Author`` that only some stories use."""
_THEMES = {
    "patients": "spelling sex has_moved has_id_and_phone detail adds_records search correction decision row",
    "prescribers": "prescriber_number prescriber_name is_delegated written_days_earlier account search refill row",
    "alerts": "units_a_day days is_partial sold_days_later days_ago has_moved correction void row refill",
    "treatments": "days spelling sex has_moved refill search row decision",
    "days": "days_ago sold_days_later pharmacy_number days registry void resend",
}
"""The arguments and events that a theme prefers."""
_ACCOUNT_CHANGES = (
    accounts.marry, accounts.change_workplace, accounts.add_number, accounts.add_number, accounts.change_main_number,
    accounts.suspend, accounts.close_account, accounts.reinstate, accounts.reinstate, accounts.register_again,
    partial(accounts.register_again, has_new_number=True),
)  # fmt: skip
_PHARMACY_CHANGES = ("sold", "sold", "renamed", "institutional", "closed on Wednesdays", "open every day", "reopened")
_FIRST_TWIN_SEED = 2_000_000
"""Lower seeds keep the stories with which they have found bugs."""


def invent_story(seed: int) -> list[Step]:
    has_twin = seed >= _FIRST_TWIN_SEED and seed % 2 == 0
    return list(_Author(random.Random(seed), has_twin=has_twin).write())


class _Author:
    """Each ``_write_`` method yields the steps of one event."""

    def __init__(self, chance: random.Random, *, has_twin: bool) -> None:
        self._chance, self._pick = chance, chance.choice
        self._theme = self._pick(list(_THEMES.values())).split()
        self._rates = {
            name: self._pick([0, 0.3, 0.5] if name in self._theme else [0, 0, 0, 0.2])
            for name in (*_UNUSUAL_ARGUMENTS[fills.fill], *_UNUSUAL_ARGUMENTS[patients.search])
        }
        self._rates["middle_name"] = self._pick([0, 0.5, 1])
        self._rates["is_invalid"] /= 3
        self._patients = ["Katherine", *self._pick([[], [], ["namesake"], ["Katherine", "namesake"], ["William"]])]
        if has_twin and self._patients[-1] != "Katherine":
            self._patients[-1] = "twin"
        self._prescribers = chance.sample(list(PRESCRIBERS), self._pick([1, 2, 3]))
        self._fills: list[Step] = []

    def write(self) -> Iterator[Step]:
        weights = {"fill": 7, "wait": 5}
        for event, weight in _OPTIONAL_EVENTS.items():
            is_preferred = event in self._theme
            if self._chance.random() < (0.8 if is_preferred else 0.25):
                weights[event] = 2 * weight if is_preferred else weight
        yield self._vary(site.configure, rate=0.3)
        yield from self._write_fill()
        for event in self._chance.choices(list(weights), list(weights.values()), k=self._pick([5, 9, 15, 21])):
            yield from getattr(self, f"_write_{event}")()
        if self._chance.random() < 0.05:
            yield Step(fills.mistake_for_animal)
        if self._chance.random() < 0.4:
            yield Step(site.wait, days=self._pick([8, 25, 80]))

    def _vary(self, action: Callable[..., Any], rate: float | None = None, **arguments: Any) -> Step:
        """Return a step with some unusual arguments. Without a ``rate``, the story's own rates apply."""
        for name, values in _UNUSUAL_ARGUMENTS[action].items():
            if self._chance.random() < (rate or self._rates[name]):
                arguments[name] = self._pick(values)
        return Step(action, **arguments)

    def _pick_record(self) -> int:
        return self._pick(self._fills).keywords["no"]

    def _add_fill(self, **arguments: Any) -> Step:
        self._fills.append(self._vary(fills.fill, **arguments | {"no": len(self._fills) + 1}))
        return self._fills[-1]

    def _write_fill(self) -> Iterator[Step]:
        patient, prescriber = self._pick(self._patients), self._pick(self._prescribers)
        if self._chance.random() < 0.6:
            yield self._vary(patients.search, patient=patient, clinician=prescriber)
        drug = self._pick([*DRUGS, "oxycodone 30", "oxycodone 30", "alprazolam", "unknown"])
        yield self._add_fill(patient=patient, prescriber=prescriber, pharmacy=self._pick(list(PHARMACIES)), drug=drug)

    def _write_refill(self) -> Iterator[Step]:
        earlier = self._pick(self._fills).keywords
        yield Step(site.wait, days=self._pick([5, 25, 28, 30, 55, 85]))
        yield self._add_fill(**earlier | {"refill_of": earlier["no"]})

    def _write_wait(self) -> Iterator[Step]:
        yield Step(site.wait, days=self._pick([1, 1, 1, 2, 3, 7, 14, 28, 45, 80]))

    def _write_search(self) -> Iterator[Step]:
        clinician = self._pick([*self._prescribers, *self._prescribers, PHARMACIST])
        yield self._vary(patients.search, patient=self._pick(self._patients), clinician=clinician)

    def _write_correction(self) -> Iterator[Step]:
        unusual = self._vary(fills.fill, rate=0.1).keywords
        changes = {name: value for name, value in unusual.items() if name not in _UNCORRECTABLE}
        patient, prescriber = self._pick(self._patients), self._pick(self._prescribers)
        changes |= self._pick([{}, {"spelling": "", "sex": "right"}, {"patient": patient}, {"prescriber": prescriber}])
        how = self._pick(["revision", "revision", "one file", "two files"])
        yield Step(fills.correct, no=self._pick_record(), how=how, **changes)

    def _write_void(self) -> Iterator[Step]:
        no = self._pick_record()
        yield Step(self._pick([fills.void, fills.void_file]), no=no)
        if self._chance.random() < 0.3:
            yield Step(fills.resend, no=no, is_renumbered=True)

    def _write_resend(self) -> Iterator[Step]:
        yield Step(fills.resend, no=self._pick_record(), is_renumbered=self._pick([False, True]))

    def _write_days(self) -> Iterator[Step]:
        action = self._pick([pharmacies.report_zero, pharmacies.exempt] * 2 + [pharmacies.end_exemptions])
        yield self._vary(action, rate=0.5, pharmacy=self._pick(list(PHARMACIES)))

    def _write_registry(self) -> Iterator[Step]:
        changes = [partial(pharmacies.change_pharmacy, change=change) for change in _PHARMACY_CHANGES]
        yield Step(self._pick([*changes, pharmacies.close_pharmacy]), pharmacy=self._pick(list(PHARMACIES)))

    def _write_row(self) -> Iterator[Step]:
        name = self._pick(["alerts", "alerts", "reviews_due"])
        yield Step(patients.open_first_row, prescriber=self._pick(self._prescribers), of=name)

    def _write_decision(self) -> Iterator[Step]:
        if self._chance.random() < 0.25:
            yield Step(patients.report_mix_up)
        how = self._pick(["accept", "accept", "accept", "decline", "undo merge", "rejoin"])
        yield Step(patients.decide, how=how, position=self._pick([0, 1]))

    def _write_account(self) -> Iterator[Step]:
        yield Step(self._pick(_ACCOUNT_CHANGES), prescriber=self._pick(self._prescribers))
