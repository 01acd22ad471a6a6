"""Read a strength, such as ``7.5 mg/325 mg/15 mL``, into numbers. A text that is understood only in part gives none."""

from __future__ import annotations

import re
from collections.abc import Sequence
from decimal import Decimal
from types import MappingProxyType
from typing import Final, NamedTuple

from store.dispensing.drugs import Amount

_IN_MG: Final = MappingProxyType({"mcg": Decimal("0.001"), "mg": Decimal(1), "g": Decimal(1000), "kg": Decimal(10**6)})
_PER: Final = MappingProxyType(
    {"": ("each", 1), "mL": ("mL", 1), "g": ("g", 1), "kg": ("g", 1000), "h": ("h", 1), "day": ("h", 24)}
)
_SPELLINGS: Final = MappingProxyType(
    {"ug": "mcg", "μg": "mcg", "gm": "g", "ml": "mL", "cc": "mL", "hr": "h", "hour": "h", "d": "day"}
)
_CHARS_MAX: Final = 200
_NUMBER: Final = r"(?:[0-9]{1,7}(?:\.[0-9]{1,9})?|\.[0-9]{1,9})"
_MASS: Final = r"(?:mcg|ug|μg|mg|gm|g|kg)"
_AMOUNT: Final = re.compile(rf"({_NUMBER}) ?({_MASS})?")
_STRENGTH: Final = re.compile(
    rf"(?P<amounts>(?:{_NUMBER} ?{_MASS}? ?[-–/] ?)*?{_NUMBER} ?(?P<unit>{_MASS}))"
    rf"(?: ?(?:/|per|in) ?(?:(?P<size>{_NUMBER})? ?(?P<of>ml|cc|gm|g|kg|hour|hr|h|day|d)|1|each|tab|tablet|cap|capsule))?"
)


class Part(NamedTuple):
    """The strength of one ingredient as a label has it: ``value`` ``unit`` in ``size`` ``of``, such as 5 mg in 5 mL."""

    value: Decimal
    unit: str
    size: Decimal = Decimal(1)
    of: str = ""

    @property
    def measure(self) -> str:
        """Return all that follows the value, such as ``mg/5 mL``."""
        size = "" if self.size == 1 else f"{plain(self.size)} "
        return f"{self.unit}/{size}{self.of}" if self.of else self.unit

    @property
    def is_hourly(self) -> bool:
        """Tell whether it is the amount of one hour."""
        return self.of == "h" and self.size == 1

    def amount(self, ingredient: str) -> Amount:
        """Return the milligrams in one unit, milliliter, gram or hour."""
        per, times = _PER[self.of]
        return Amount(ingredient, Decimal(plain(self.value * _IN_MG[self.unit] / (self.size * times))), per)


def read_strength(text: str) -> list[Part]:
    """Return one part for each amount in the text, or none if anything in it is not understood."""
    if len(text) > _CHARS_MAX:
        return []
    parts = []
    for piece in re.split(r", |; ?", " ".join(text.casefold().split())):
        found = _STRENGTH.fullmatch(piece)
        if found is None:
            return []
        size, of = Decimal(found["size"] or 1), _spelled(found["of"] or "")
        for value, unit in _AMOUNT.findall(found["amounts"]):
            parts.append(Part(Decimal(value), _spelled(unit or found["unit"]), size, of))
    is_whole = all(part.value and part.size for part in parts) and len({part.of for part in parts}) == 1
    return parts if is_whole else []


def _spelled(unit: str) -> str:
    return _SPELLINGS.get(unit, unit)


def plain(number: Decimal) -> str:
    """Return a number without exponent and without zeros at its end, which are easily misread."""
    return f"{number.normalize():f}"


def written(parts: Sequence[tuple[Decimal, str]]) -> str:
    """Return values and their measures as one strength: ``10/325 mg``, or ``1 mg, 25 mcg``."""
    if len({measure for _, measure in parts}) == 1:
        return f"{'/'.join(plain(value) for value, _ in parts)} {parts[0][1]}"
    return ", ".join(f"{plain(value)} {measure}" for value, measure in parts)
