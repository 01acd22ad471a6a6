"""Find the monitored substances in a name, and tell the schedule of a product (``substances.toml``, rule 44)."""

from __future__ import annotations

import re
import tomllib
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from decimal import Decimal
from functools import cache, lru_cache
from importlib import resources
from typing import Any, Final

from store.dispensing.drugs import Amount

SCHEDULES: Final = ("II", "III", "IV", "V")
"""The strictest is first."""
CLASSES: Final = ("opioid", "benzodiazepine", "stimulant")
"""A mixture has the first class that one of its substances has."""
_WORD: Final = re.compile(r"[a-z]+")
_DENIED: Final = re.compile(r"[a-z]+[- ]like\b")
"""Insulin-like growth factor is no insulin."""


@dataclass(frozen=True, slots=True)
class Case:
    """A kind of product that has another schedule than its substance. ``substances.toml`` explains the fields."""

    schedule: str
    most: Mapping[str, Decimal] = field(default_factory=dict)
    base: Decimal = Decimal(1)
    form: str = ""
    is_mixture: bool = False


@dataclass(frozen=True, slots=True, eq=False)
class Substance:
    """One substance of the table. ``substances.toml`` explains the fields."""

    name: str
    schedule: str
    drug_class: str
    cases: tuple[Case, ...]
    exempt_with: frozenset[str]
    plausible: Mapping[str, Sequence[Decimal]]
    immediate_most: Decimal | None
    is_sedative: bool = False
    is_any_supply: bool = False
    is_hidden: bool = False
    is_decontrolled: bool = False

    def allows(self, amount: Amount) -> bool:
        """Tell whether a product can have this strength."""
        bounds = self.plausible.get(amount.per)
        return bounds is None or bounds[0] <= amount.mg <= bounds[1]


@cache
def _table() -> Mapping[str, Any]:
    text = resources.files("handlers.drugs").joinpath("substances.toml").read_text("utf-8")
    return tomllib.loads(text, parse_float=Decimal)


@cache
def _by_word() -> Mapping[str, Substance]:
    table = _table()
    found = {
        name: Substance(
            name,
            group.get("schedule", ""),
            group.get("class", ""),
            tuple(Case(**case) for case in table["cases"].get(name, ())),
            frozenset(table["exempt_with"].get(name, "").split()),
            table["plausible"].get(name, {}),
            table["immediate_most"].get(name),
            **{flag: value for flag, value in group.items() if flag.startswith("is_")},
        )
        for group in table["group"]
        for name in group["names"].split()
    }
    return found | {synonym: found[name] for synonym, name in table["synonyms"].items()}


def words_of(text: str) -> list[str]:
    """Return the words of a name in lower case."""
    text = text.lower()
    return _WORD.findall(_DENIED.sub("", text) if "like" in text else text)


@lru_cache(maxsize=4096)
def substances_in(text: str) -> tuple[Substance, ...]:
    """Return the substances of the table that a text names, each once."""
    known = _by_word()
    return tuple(dict.fromkeys(known[word] for word in words_of(text) if word in known))


@cache
def _suspect() -> tuple[re.Pattern[str], frozenset[str], frozenset[str]]:
    stems, words, harmless = (_table()["suspect"][key].split() for key in ("stems", "words", "harmless"))
    return re.compile("|".join(stems)), frozenset(words).union(_by_word()), frozenset(harmless)


@lru_cache(maxsize=100_000)
def _is_suspect(word: str) -> bool:
    stems, words, harmless = _suspect()
    return word in words or (word not in harmless and stems.search(word) is not None)


@lru_cache(maxsize=4096)
def suspect_word(text: str) -> str:
    """Return a word of the text that names or suggests a monitored substance, or an empty text."""
    return next(filter(_is_suspect, words_of(text)), "")


def is_harmless(text: str) -> bool:
    """Tell whether the text names a substance that only looks controlled, such as loperamide."""
    return not _suspect()[2].isdisjoint(words_of(text))


def strictest(*schedules: str) -> str:
    """Return the strictest of these schedules, or an empty text if none is one."""
    return next((one for one in SCHEDULES if one in schedules), "")


def schedule_of(substance: Substance, names: Sequence[str], amounts: Sequence[Amount], form: str, listed: str) -> str:
    """Return the schedule that a substance gives to a product with the ingredients ``names``.

    ``listed`` is the schedule that the source gives. It decides only what the regulation and the strength leave open.
    """
    if not listed and not substance.exempt_with.isdisjoint(words_of(" ".join(names))):
        return ""
    amount = next((one for one in amounts if substance in substances_in(one.ingredient)), None)
    others = [found for found in map(substances_in, names) if substance not in found]
    is_mixture = any(all(one.drug_class != "opioid" and one.schedule != "II" for one in found) for found in others)
    for case in substance.cases:
        is_listed = listed == case.schedule
        is_within = not case.most or (amount.mg * case.base <= case.most.get(amount.per, 0) if amount else is_listed)
        if is_within and case.form in form and (is_mixture or is_listed or not case.is_mixture):
            return case.schedule
    return substance.schedule
