"""Translate other systems' words for a patient's species and sex into the codes of ASAP, the pharmacies' file format."""

from __future__ import annotations

import re
from functools import lru_cache
from typing import Final

UNKNOWN_SPECIES: Final = "must be 01 (human), 02 (animal), a common term such as Human or Canine, or empty"

_WORD: Final = re.compile(r"^-[0-9]+|non[ -]?human|[^\W_]+")
_SPECIES: Final = {
    word: code
    for code, words in (
        ("01", "1 01 h human humans person people homo sapiens"),
        (
            "02",
            "2 02 v vet veterinary veterinarian animal animals pet nonhuman non-human dog canine k9 puppy cat feline kitten "
            "horse equine pony donkey cow cattle bovine pig swine porcine sheep ovine goat caprine llama alpaca camelid "
            "livestock bird avian parrot chicken poultry rabbit lagomorph ferret rodent rat mouse hamster guinea reptile "
            "snake lizard turtle amphibian fish exotic wildlife",
        ),
    )
    for word in words.split()
} | {"non human": "02"}
_QUALIFIERS: Final = frozenset({"patient", "small", "large", "domestic", "companion", "farm"})
_NOT_GIVEN: Final = frozenset(
    {"", "\\n", "na", "nan", "null", "none", "blank", "unk", "unknown", "unspecified", "notspecified", "notapplicable"}
)
_SEXES: Final = {
    word: code
    for code, words in (
        ("F", ("female", "woman")),
        ("M", ("male", "man")),
        ("U", ("unknown", "unk", "undisclosed", "unknown/undisclosed", "unspecified", "not specified")),
        ("N", ("non-binary", "nonbinary", "non binary")),
        ("X", ("other", "unspecified/other")),
    )
    for word in words
}


@lru_cache(maxsize=256)
def species_code(text: str) -> str | None:
    """Return 01 for a person, 02 for an animal, an empty text if no species is given, and None if it is not understood.

    All words must agree, as in ``02 - Dog/Canine``. So ``Non-Veterinary`` is no animal.
    """
    folded = text.strip().casefold()
    words = _WORD.findall(folded)
    if folded in _NOT_GIVEN or "".join(words) in _NOT_GIVEN:
        return ""
    codes = {_SPECIES.get(word) for word in words if word not in _QUALIFIERS}
    return codes.pop() if len(codes) == 1 else None


def sex_code(text: str) -> str:
    """Return the code for a common word. Any other text is returned unchanged, to be validated later."""
    return _SEXES.get(text.casefold(), text)
