"""Translate other systems' words for a patient's species and sex into the codes of ASAP, the pharmacies' file format."""

import re
from functools import lru_cache
from typing import Final

UNKNOWN_SPECIES: Final = "must be 01 (human), 02 (animal), a common term such as Human or Canine, or empty"

_HUMAN: Final = "01"
_ANIMAL: Final = "02"
_NO_SPECIES: Final = ""

_NEGATIVE_NUMBER: Final = r"^-[0-9]+"  # The sign is kept, so that a placeholder such as -1 is not read as the code 1.
_NONHUMAN: Final = r"non[ -]?human"  # It must stay one word, or its second half would mean a person.
_WORD: Final = re.compile(rf"{_NEGATIVE_NUMBER}|{_NONHUMAN}|[^\W_]+")
_HUMAN_WORDS: Final = "1 01 h human humans person people homo sapiens".split()
_ANIMAL_WORDS: Final = (
    "2 02 v vet veterinary veterinarian animal animals pet nonhuman non-human dog canine k9 puppy cat feline kitten "
    "horse equine pony donkey cow cattle bovine pig swine porcine sheep ovine goat caprine llama alpaca camelid "
    "livestock bird avian parrot chicken poultry rabbit lagomorph ferret rodent rat mouse hamster guinea reptile "
    "snake lizard turtle amphibian fish exotic wildlife"
).split()
_SPECIES: Final = dict.fromkeys(_HUMAN_WORDS, _HUMAN) | dict.fromkeys([*_ANIMAL_WORDS, "non human"], _ANIMAL)
_QUALIFIERS: Final = frozenset({"patient", "small", "large", "domestic", "companion", "farm"})
"""These words say nothing about the species, as in "small animal"."""
_SQL_NULL: Final = r"\N".casefold()  # The exports of PostgreSQL and MySQL write it.
_NOT_GIVEN: Final = frozenset(
    {
        "",
        _SQL_NULL,
        "na",
        "nan",
        "null",
        "none",
        "blank",
        "unk",
        "unknown",
        "unspecified",
        "notspecified",
        "notapplicable",
    }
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
    without_punctuation = "".join(words)  # This recognizes "N/A" and "not specified".
    if folded in _NOT_GIVEN or without_punctuation in _NOT_GIVEN:
        return _NO_SPECIES
    codes = {_SPECIES.get(word) for word in words if word not in _QUALIFIERS}
    return codes.pop() if len(codes) == 1 else None


def sex_code(text: str) -> str:
    """Return the code for a common word. Any other text is returned unchanged, to be validated later."""
    return _SEXES.get(text.casefold(), text)
