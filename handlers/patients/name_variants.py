"""Prepare what a record, the index or a user says about a person, so that the model can compare it."""

from __future__ import annotations

from functools import lru_cache
from typing import Final

from handlers.patients.model import Form
from handlers.patients.names import all_words, name_words, surname
from store.patients.identities import Identity

_PHONE_DIGITS: Final = 10
_COMPASS: Final = frozenset(
    "n s e w ne nw se sw no so north south east west northeast northwest southeast southwest".split()
)
_KINDS_OF_STREET: Final = frozenset("st street ave av avenue rd road dr drive ln lane blvd boulevard way".split())
_BEFORE_BOX: Final = frozenset({"p", "o", "po", "post", "office"})


def form_of_names(last_name: str, first_name: str, born_on: str, sex: str, zip_code: str, key: str = "") -> Form:
    """Return the form of a person of whom nothing else is known."""
    return Form((), (), 0, name_words(surname(last_name)), name_words(first_name), born_on, sex, zip_code, key=key)


@lru_cache(maxsize=2048)  # A search and its hints have the same candidates.
def form_of_identity(identity: Identity) -> Form:
    """Return the form of an entry in the index. It lacks what only the records have: middle name, numbers, street and phone."""
    born_on, _, last_name, first_name, sex, zip_code, key = identity
    return form_of_names(last_name, first_name, born_on, sex, zip_code, key)


def phone_in(text: str) -> str:
    """Return the digits of a phone number; none for a filler."""
    phone = "".join(filter(str.isdigit, text))[-_PHONE_DIGITS:]
    return phone if len(phone) == _PHONE_DIGITS and len(set(phone[3:])) > 1 else ""


@lru_cache(maxsize=1024)
def street_in(address: str) -> str:
    """Return the house number and the first word that is no compass point, or a post box. The rest varies too much."""
    words = address.lower().split()
    if not all(word.isascii() and word.isalnum() for word in words):
        words = [*all_words(address)]
    if len(words) < 2 or not words[0][0].isdigit():
        box = [word for word in words if word not in _BEFORE_BOX]
        return f"BOX {box[1].upper()}" if len(box) > 1 and box[0] in ("box", "pob", "pobox") else ""
    name = next((word for word in words[1:] if word not in _COMPASS), "")
    if words[1] in _COMPASS and (not name or name in _KINDS_OF_STREET):  # 12 North Street
        name = words[1][0]
    return f"{words[0]} {name}".upper()
