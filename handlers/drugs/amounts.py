"""Parse a strength, such as ``7.5 mg/325 mg/15 mL``, into numbers.

A strength has one mass for each ingredient, and may end in a denominator that they all share. The example has two
ingredients: 7.5 mg in 15 mL, and 325 mg in 15 mL. A text that is only partly understood gives no result.
"""

import re
from collections.abc import Sequence
from decimal import Decimal
from types import MappingProxyType
from typing import Final, NamedTuple

from store.dispensing.drugs import Amount

_MG_PER_UNIT: Final = MappingProxyType(
    {"mcg": Decimal("0.001"), "mg": Decimal(1), "g": Decimal(1000), "kg": Decimal(10**6)}
)
_DENOMINATORS: Final = MappingProxyType(
    {"": ("each", 1), "mL": ("mL", 1), "g": ("g", 1), "kg": ("g", 1000), "h": ("h", 1), "day": ("h", 24)}
)
"""For each unit of a denominator: its standard unit, and how many of those it is. A day is 24 hours."""
_SPELLINGS: Final = MappingProxyType(
    {"ug": "mcg", "μg": "mcg", "gm": "g", "ml": "mL", "cc": "mL", "hr": "h", "hour": "h", "d": "day"}
)
_MAX_CHARS: Final = 200
_NUMBER: Final = r"(?:[0-9]{1,7}(?:\.[0-9]{1,9})?|\.[0-9]{1,9})"
_MASS: Final = r"(?:mcg|ug|μg|mg|gm|g|kg)"
_AMOUNT: Final = re.compile(rf"({_NUMBER}) ?({_MASS})?")
_STRENGTH: Final = re.compile(
    # One or more masses, of which only the last needs a unit: "5-325 mg".
    rf"(?P<amounts>(?:{_NUMBER} ?{_MASS}? ?[-–/] ?)*?{_NUMBER} ?(?P<unit>{_MASS}))"
    # The optional denominator is a volume, mass or time ("/15 ml"), or a single unit ("per tablet").
    r"(?: ?(?:/|per|in) ?"
    rf"(?:(?P<denominator>{_NUMBER})? ?(?P<denominator_unit>ml|cc|gm|g|kg|hour|hr|h|day|d)"
    r"|1|each|tab|tablet|cap|capsule))?"
)


class LabelStrength(NamedTuple):
    """The strength of one ingredient as a label gives it, such as 5 mg in 15 mL.

    Attributes:
        value: The mass of the ingredient (5).
        unit: The unit of that mass: ``mcg``, ``mg``, ``g`` or ``kg``.
        size: The denominator (15).
        of: The unit of the denominator: ``mL``, ``g``, ``kg``, ``h`` or ``day``. Empty for one tablet or other single unit.
    """

    value: Decimal
    unit: str
    size: Decimal = Decimal(1)
    of: str = ""

    @property
    def measure(self) -> str:
        """Return everything that follows the value, such as ``mg/5 mL``."""
        size = "" if self.size == 1 else f"{format_decimal(self.size)} "
        return f"{self.unit}/{size}{self.of}" if self.of else self.unit

    @property
    def is_hourly(self) -> bool:
        """Return whether this is the amount for one hour."""
        return self.of == "h" and self.size == 1

    def amount(self, ingredient: str) -> Amount:
        """Return the milligrams in one unit, milliliter, gram or hour."""
        standard_unit, multiplier = _DENOMINATORS[self.of]
        mg = self.value * _MG_PER_UNIT[self.unit] / (self.size * multiplier)
        return Amount(ingredient, mg=Decimal(format_decimal(mg)), per=standard_unit)


def read_strength(text: str) -> list[LabelStrength]:
    """Return the strength of each ingredient in the text, or an empty list if anything in it is not understood."""
    if len(text) > _MAX_CHARS:
        return []
    normalized_text = " ".join(text.casefold().split())
    strengths = []
    for clause in re.split(r", |; ?", normalized_text):
        match = _STRENGTH.fullmatch(clause)
        if match is None:
            return []
        denominator = Decimal(match["denominator"] or 1)
        denominator_unit = _normalize_unit(match["denominator_unit"] or "")
        for value, own_unit in _AMOUNT.findall(match["amounts"]):
            mass_unit = _normalize_unit(own_unit or match["unit"])
            strengths.append(LabelStrength(Decimal(value), mass_unit, size=denominator, of=denominator_unit))
    has_zero = any(strength.value == 0 or strength.size == 0 for strength in strengths)
    denominator_units = {strength.of for strength in strengths}
    if has_zero or len(denominator_units) != 1:
        return []
    return strengths


def _normalize_unit(unit: str) -> str:
    return _SPELLINGS.get(unit, unit)


def format_decimal(number: Decimal) -> str:
    """Format a number without an exponent and without trailing zeros, which are easily misread."""
    return f"{number.normalize():f}"


def format_strength(parts: Sequence[tuple[Decimal, str]]) -> str:
    """Format pairs of a value and its unit as one strength: ``10/325 mg``, or ``1 mg, 25 mcg``."""
    units = {unit for _, unit in parts}
    if len(units) == 1:
        values = "/".join(format_decimal(value) for value, _ in parts)
        return f"{values} {units.pop()}"
    return ", ".join(f"{format_decimal(value)} {unit}" for value, unit in parts)
