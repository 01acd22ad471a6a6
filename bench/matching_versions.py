"""What the matching benchmark must do differently for release 0.4.0, which has no model and counts no names."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Sequence
from functools import cache
from pathlib import Path
from typing import Any

from store.history.identities import Identity

from bench.matching_people import Record, read
from handlers.history import matching
from store.contract import Store

try:
    from handlers.patients import forms, model, rarity
except ImportError:
    _HAS_MODEL = False
else:
    _HAS_MODEL = True


def comparison() -> tuple[Callable[[Record], Any], Callable[[Any, Any], object]]:
    """Return the functions that prepare a written form, and that compare two for a proposal."""
    if not _HAS_MODEL:
        return _identity, lambda one, other: matching.evidence(one, other, is_same_street=False)
    counts = model.Counts()
    return _form, lambda one, other: model.compare(one, other, counts).likeness


def _identity(one: Record) -> Identity:
    return Identity(one.born_on, 0, one.last_name, one.first_name, one.gender, one.zip, one.id)


def _form(one: Record) -> model.Form:
    return forms.form_of_identity(_identity(one))._replace(
        middle=(one.middle_name.lower(),) if one.middle_name else (),
        numbers=(("07", "", one.number),) if one.number else (),
        street=forms.street_in(one.street),
        phone=one.phone,
    )


async def count_absent(store: Store, folder: Path, stored: Sequence[Record]) -> None:
    """Count the strangers who are not stored. So each name is as rare as in the whole state."""
    if not _HAS_MODEL:
        return
    counts: Counter[str] = Counter({rarity._EVERYBODY: _names_in(folder)[0].total() - len(stored)})
    for place, names in enumerate(_names_in(folder)):
        for name, number in (names - Counter((one.last_name, one.first_name)[place] for one in stored)).items():
            counts[rarity._hash(forms.form_of_names(name, name, "", "", "").values[place])] += number
    await store.write(lambda tx: tx.insert_all("value_counts.add", sorted(counts.items())))


@cache
def _names_in(folder: Path) -> tuple[Counter[str], Counter[str]]:
    last_names, first_names = Counter[str](), Counter[str]()
    for last_name, first_name, *_ in read(folder / "strangers.csv"):
        last_names[last_name] += 1
        first_names[first_name] += 1
    return last_names, first_names
