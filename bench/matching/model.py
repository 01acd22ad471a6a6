"""Connect the matching benchmark to the matching model and its counts of names."""

from collections import Counter
from collections.abc import Callable, Sequence
from functools import cache
from pathlib import Path
from typing import Any

from bench.matching.people import Record, read
from handlers.patients import model, name_variants, value_frequencies
from store.contract import Store
from store.patients.identities import Identity


def comparison() -> tuple[Callable[[Record], Any], Callable[[Any, Any], object]]:
    """Return the functions that prepare a written form, and that compare two for a proposal."""
    counts = model.ValueFrequencies()
    return _form, lambda one, other: model.compare(one, other, counts).likeness


def _identity(one: Record) -> Identity:
    return Identity(one.born_on, 0, one.last_name, one.first_name, one.gender, one.zip, one.id)


def _form(one: Record) -> model.NameVariant:
    return name_variants.build_index_variant(_identity(one))._replace(
        middle=(one.middle_name.lower(),) if one.middle_name else (),
        numbers=(("07", "", one.number),) if one.number else (),
        street=name_variants.normalize_street(one.street),
        phone=one.phone,
    )


async def count_absent(store: Store, folder: Path, stored: Sequence[Record]) -> None:
    """Count the strangers who are not stored. So each name is as rare as in the whole state."""
    counts: Counter[str] = Counter({value_frequencies._EVERYBODY: _names_in(folder)[0].total() - len(stored)})
    for place, names in enumerate(_names_in(folder)):
        for name, number in (names - Counter((one.last_name, one.first_name)[place] for one in stored)).items():
            counts[value_frequencies._hash(name_variants.build_name_variant(name, name, "", "", "").values[place])] += (
                number
            )
    await store.write(lambda tx: tx.insert_all("value_counts.add", sorted(counts.items())))


@cache
def _names_in(folder: Path) -> tuple[Counter[str], Counter[str]]:
    last_names, first_names = Counter[str](), Counter[str]()
    for last_name, first_name, *_ in read(folder / "strangers.csv"):
        last_names[last_name] += 1
        first_names[first_name] += 1
    return last_names, first_names
