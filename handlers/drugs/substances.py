"""Find the monitored substances in a name, and determine the schedule of a product (``substances.toml``, rule 44).

A schedule (II to V) is the DEA's level of control. It usually follows from the substance, but some products are exceptions:
codeine is in Schedule II, a tablet of 30 mg with acetaminophen is in III, and a weak cough syrup is in V. A suspect word is a
brand, a word stem or a substance name that suggests a monitored substance.
"""

import re
import tomllib
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from decimal import Decimal
from functools import cache, lru_cache
from importlib import resources
from typing import Any, Final, NamedTuple

from store.dispensing.drugs import Amount

SCHEDULES: Final = ("II", "III", "IV", "V")
"""The strictest schedule comes first."""
CLASSES: Final = ("opioid", "benzodiazepine", "stimulant")
"""A mixture gets the first of these classes that one of its substances has."""
_WORD: Final = re.compile(r"[a-z]+")
_LOOKALIKE: Final = re.compile(r"[a-z]+[- ]like\b")
"""Such a phrase is ignored, because insulin-like growth factor is not insulin."""


@dataclass(frozen=True, slots=True)
class ScheduleException:
    """An exception: a kind of product whose schedule differs from that of its substance.

    Attributes:
        schedule: The schedule of such products.
        most: The limit in milligrams, by what the strength refers to (``each``, ``mL`` or ``g``). Empty if there is none.
        base: The share of the base in the substance's usual salt. Labels count the salt, but the limits count the base.
        form: A word that the dosage form must contain. Empty for any form.
        is_mixture: Whether the product must also have an active ingredient that is neither an opioid nor in Schedule II.
    """

    schedule: str
    most: Mapping[str, Decimal] = field(default_factory=dict)
    base: Decimal = Decimal(1)
    form: str = ""
    is_mixture: bool = False


@dataclass(frozen=True, slots=True, eq=False)
class Substance:
    """One substance of ``substances.toml``.

    Attributes:
        schedule: Its usual schedule. Empty if it is monitored but not scheduled, like gabapentin.
        drug_class: One of ``CLASSES``, or empty.
        cases: The exceptions to its schedule. The first one that fits a product applies.
        exempt_with: Ingredients with which the DEA may have exempted a mixture from control.
        plausible: The lowest and highest plausible milligrams, by what the strength refers to (``each``, ``mL``, ``g``, ``h``).
        immediate_most: The milligrams in the strongest immediate-release tablet or capsule, if the table has them.
        is_sedative: Whether it is a benzodiazepine, a sleep aid, a barbiturate or the like.
        is_any_supply: Whether every supply is reported, and not only one for more than 48 hours.
        is_hidden: Whether its fills are shown to administrators only (rule 88).
        is_decontrolled: Whether it is no longer controlled. Older listings may still give it a schedule.
        is_narcotic: Whether it is a narcotic in law, although its class is not ``opioid``.
    """

    name: str
    schedule: str
    drug_class: str
    cases: tuple[ScheduleException, ...]
    exempt_with: frozenset[str]
    plausible: Mapping[str, Sequence[Decimal]]
    immediate_most: Decimal | None
    is_sedative: bool = False
    is_any_supply: bool = False
    is_hidden: bool = False
    is_decontrolled: bool = False
    is_narcotic: bool = False

    def allows(self, amount: Amount) -> bool:
        """Return whether a product can plausibly have this strength."""
        bounds = self.plausible.get(amount.per)
        if bounds is None:
            return True
        lowest_mg, highest_mg = bounds
        return lowest_mg <= amount.mg <= highest_mg


class _SuspectVocabulary(NamedTuple):
    """The word stems and whole words that suggest a monitored substance, and the words that only seem to."""

    stems: re.Pattern[str]
    words: frozenset[str]
    harmless_words: frozenset[str]


@cache
def _load_table() -> Mapping[str, Any]:
    text = resources.files("handlers.drugs").joinpath("substances.toml").read_text("utf-8")
    return tomllib.loads(text, parse_float=Decimal)


@cache
def _load_substances() -> Mapping[str, Substance]:
    """Return the substances by name and by synonym."""
    table = _load_table()
    substances = {}
    for group in table["group"]:
        flags = {key: value for key, value in group.items() if key.startswith("is_")}
        for name in group["names"].split():
            substances[name] = Substance(
                name=name,
                schedule=group.get("schedule", ""),
                drug_class=group.get("class", ""),
                cases=tuple(ScheduleException(**case) for case in table["cases"].get(name, ())),
                exempt_with=frozenset(table["exempt_with"].get(name, "").split()),
                plausible=table["plausible"].get(name, {}),
                immediate_most=table["immediate_most"].get(name),
                **flags,
            )
    synonyms = {synonym: substances[name] for synonym, name in table["synonyms"].items()}
    return substances | synonyms


def split_words(text: str) -> list[str]:
    """Return the words of a name in lowercase, without phrases such as ``insulin-like``."""
    text = text.lower()
    if "like" in text:
        text = _LOOKALIKE.sub("", text)
    return _WORD.findall(text)


@lru_cache(maxsize=4096)
def find_substances(text: str) -> tuple[Substance, ...]:
    """Return the substances of the table that a text names, in order and without duplicates."""
    substances = _load_substances()
    matches = [substances[word] for word in split_words(text) if word in substances]
    return tuple(dict.fromkeys(matches))


@cache
def _load_suspect_vocabulary() -> _SuspectVocabulary:
    section = _load_table()["suspect"]
    return _SuspectVocabulary(
        stems=re.compile("|".join(section["stems"].split())),
        words=frozenset(section["words"].split()).union(_load_substances()),
        harmless_words=frozenset(section["harmless"].split()),
    )


@lru_cache(maxsize=100_000)
def _is_suspect(word: str) -> bool:
    vocabulary = _load_suspect_vocabulary()
    if word in vocabulary.words:
        return True
    return word not in vocabulary.harmless_words and vocabulary.stems.search(word) is not None


@lru_cache(maxsize=4096)
def find_suspect_word(text: str) -> str:
    """Return the first word of the text that names or suggests a monitored substance, or an empty string."""
    return next(filter(_is_suspect, split_words(text)), "")


def is_harmless(text: str) -> bool:
    """Return whether the text names a substance that only looks controlled, such as loperamide."""
    return not _load_suspect_vocabulary().harmless_words.isdisjoint(split_words(text))


def pick_strictest_schedule(*schedules: str) -> str:
    """Return the strictest of these schedules, or an empty string if none of them is a schedule."""
    return next((schedule for schedule in SCHEDULES if schedule in schedules), "")


def determine_schedule(
    substance: Substance, names: Sequence[str], amounts: Sequence[Amount], form: str, listed: str
) -> str:
    """Return the schedule that a substance gives to a product.

    Args:
        substance: One of the product's substances.
        names: All of the product's ingredients.
        amounts: Their strengths, each in ``mg`` for one ``per`` (a unit, mL or gram). Empty if they are unknown.
        form: The dosage form.
        listed: The schedule that the source (the FDA or an operator) gives. It decides only what the regulation and the
            strength leave open.
    """
    if not listed:
        ingredient_words = split_words(" ".join(names))
        if not substance.exempt_with.isdisjoint(ingredient_words):
            return ""
    own_amounts = (amount for amount in amounts if substance in find_substances(amount.ingredient))
    strength = next(own_amounts, None)
    is_mixture = _is_mixture(substance, names)
    for case in substance.cases:
        source_agrees = listed == case.schedule
        if not case.most:
            is_within_limit = True
        elif strength is None:
            is_within_limit = source_agrees
        else:
            is_within_limit = strength.mg * case.base <= case.most.get(strength.per, 0)
        meets_mixture_rule = not case.is_mixture or is_mixture or source_agrees
        if is_within_limit and case.form in form and meets_mixture_rule:
            return case.schedule
    return substance.schedule


def _is_mixture(substance: Substance, ingredients: Sequence[str]) -> bool:
    """Return whether there is another ingredient that is neither an opioid nor in Schedule II."""
    for ingredient in ingredients:
        others = find_substances(ingredient)
        if substance in others:
            continue
        if all(other.drug_class != "opioid" and other.schedule != "II" for other in others):
            return True
    return False
