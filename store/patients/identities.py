"""Store the written forms of persons, so that a patient is found by birth date or by the sound of the names (rules 82–85)."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from store.contract import Transaction
from store.history import fills


class Identity(NamedTuple):
    """One written form of a person, in the order of the table's columns. Names are in capital letters."""

    born_on: str
    is_animal: int
    last_name: str
    first_name: str
    gender: str
    zip: str
    patient_key: str


IdentityRow = tuple[str, int, str, str, str, str, str, str]
"""The values of an ``Identity``, and the sound of its names."""


async def add(tx: Transaction, found: Sequence[IdentityRow]) -> None:
    """Store written forms. Those that exist stay as they are."""
    await tx.insert_all("identities.add", found)


async def candidates(
    tx: Transaction, *, born_on: str, sounds: str, zip_code: str, is_animal: bool
) -> Sequence[Identity]:
    """Return everybody who was born on that day, or whose names sound the same and who was born on a similar day."""
    rows = await tx.rows(
        "identities.candidates", born_on=born_on, sounds=sounds, zip=zip_code, is_animal=int(is_animal)
    )
    return [Identity._make(row) for row in rows]


def is_near(one: Identity, *, born_on: str, zip_code: str) -> bool:
    """Tell whether ``candidates`` would return this written form for names of the same sound."""
    return one.born_on[:4] == born_on[:4] or one.born_on[5:] == born_on[5:] or one.zip == zip_code


def is_namesake(one: Identity, form: Identity) -> bool:
    """Tell whether ``same_name`` would return this written form for a form of the same sound."""
    is_written_so = (one.last_name, one.first_name) == (form.last_name, form.first_name)
    return not one.is_animal and one.born_on != form.born_on and (one.zip == form.zip or is_written_so)


async def same_name(tx: Transaction, one: Identity, *, sounds: str, most: int) -> Sequence[Identity]:
    """Return people of this name who were born on another day, those with this ZIP code first."""
    names = {"last_name": one.last_name, "first_name": one.first_name, "sounds": sounds}
    rows = await tx.rows("identities.same_name", **names, born_on=one.born_on, zip=one.zip, most=most)
    return [Identity._make(row) for row in rows]


async def not_compared(tx: Transaction, *, most: int) -> Sequence[Identity]:
    """Return some written forms of people that were never compared with others. Animals are never compared."""
    return [Identity._make(row) for row in await tx.rows("identities.not_compared", most=most)]


async def same_home(tx: Transaction, *, last_sound: str, zip_code: str) -> Sequence[Identity]:
    """Return the people with this ZIP code whose last names sound the same. They were compared before."""
    rows = await tx.rows("identities.same_home", last_sound=last_sound, zip=zip_code)
    return [Identity._make(row) for row in rows]


async def note_compared(tx: Transaction, sounds: Mapping[Identity, str]) -> None:
    """Store that written forms were compared, and how their last names sound."""
    for one, last_sound in sounds.items():
        await tx.run("identities.note_compared", **one._asdict(), last_sound=last_sound)


async def compare_again(tx: Transaction, key: str) -> None:
    """Let all written forms under a patient key be compared again. They all have the same birth date."""
    for row in await fills.newest(tx, [key]):
        await tx.run("identities.compare_again", patient_key=key, born_on=row["patient_born_on"])


async def is_known(tx: Transaction, patient_key: str, *, born_on: str) -> bool:
    """Return whether a person with this key and birth date has a written form."""
    return await tx.row("identities.known", patient_key=patient_key, born_on=born_on) is not None
