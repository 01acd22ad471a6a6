"""Turn what a record, the search index or a user says about a person into a name variant for the matching model."""

import re
from functools import lru_cache
from typing import Final

from handlers.patients.model import NameVariant
from handlers.patients.names import all_words, compared_words, surname
from store.patients.identities import Identity

_PHONE_DIGITS: Final = 10
_AREA_CODE_DIGITS: Final = 3
_EXTENSION: Final = re.compile(r"(?<=\d{4})\W*(?:ext|x|#).*", re.IGNORECASE)
_COMPASS: Final = frozenset(
    "n s e w ne nw se sw no so north south east west northeast northwest southeast southwest".split()
)
_KINDS_OF_STREET: Final = frozenset("st street ave av avenue rd road dr drive ln lane blvd boulevard way".split())
_BEFORE_BOX: Final = frozenset({"p", "o", "po", "post", "office"})


def build_name_variant(
    last_name: str, first_name: str, born_on: str, sex: str, zip_code: str, key: str = ""
) -> NameVariant:
    """Return the name variant of a person of whom nothing else is known. ``key`` is the patient key."""
    # The first three values are the middle name, the identity numbers and the suffix, which are all unknown.
    return NameVariant(
        (), (), 0, compared_words(surname(last_name)), compared_words(first_name), born_on, sex, zip_code, key=key
    )


@lru_cache(maxsize=2048)  # A search and its hints have the same candidates.
def build_index_variant(identity: Identity) -> NameVariant:
    """Return the name variant of a search index entry. Only records have the middle name, numbers, street and phone."""
    born_on, _is_animal, last_name, first_name, sex, zip_code, key = identity
    return build_name_variant(last_name, first_name, born_on, sex, zip_code, key)


def normalize_phone(text: str) -> str:
    """Return the digits of a phone number without its extension, or an empty string for a placeholder such as 555-000-0000."""
    number = text if text.isdigit() else _EXTENSION.sub("", text)
    phone = "".join(filter(str.isdigit, number))[-_PHONE_DIGITS:]
    return phone if len(phone) == _PHONE_DIGITS and len(set(phone[_AREA_CODE_DIGITS:])) > 1 else ""


@lru_cache(maxsize=1024)
def normalize_street(address: str) -> str:
    """Return the house number and the first word that is not a compass point, or a PO box. The rest varies too much.

    For example, "12 N. Elm Street" gives "12 ELM", and "P.O. Box 7" gives "BOX 7".
    """
    words = address.lower().split()
    if not all(word.isascii() and word.isalnum() for word in words):
        # This splits at punctuation, and removes case and accents.
        words = [*all_words(address)]
    has_house_number = len(words) >= 2 and words[0][0].isdigit()
    if not has_house_number:
        box_words = [word for word in words if word not in _BEFORE_BOX]
        is_box = len(box_words) > 1 and box_words[0] in ("box", "pob", "pobox")
        return f"BOX {box_words[1].upper()}" if is_box else ""
    house_number, *street_words = words
    first_word = street_words[0]
    name = next((word for word in street_words if word not in _COMPASS), "")
    if first_word in _COMPASS and (not name or name in _KINDS_OF_STREET):  # "12 North Street" gives "12 N".
        name = first_word[0]
    return f"{house_number} {name}".upper()
