"""Fill the parameters of a statement from objects, and make an object from a row. The names are the same on both sides."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import fields
from datetime import date, datetime
from functools import cache
from types import MappingProxyType
from typing import Any, Final, TypeVar, get_type_hints

from messages.values.sentences import whole_name
from store.contract import Row, Transaction, Value, as_moment, moment_or_none, text_or_none
from store.statements import statements

T = TypeVar("T")

_READERS: Final[Mapping[object, Callable[[Any], object]]] = MappingProxyType(
    {
        datetime: as_moment,
        datetime | None: lambda text: moment_or_none(text or None),
        date: date.fromisoformat,
        date | None: lambda text: date.fromisoformat(text) if text else None,
        bool: bool,
    }
)
"""How to read a column, by the type of its field. All other values stay as they are."""


def values_of(statement: str, *objects: object, **more: object) -> dict[str, Value]:
    """Return the parameters of a statement: those in ``more``, and the others from the first object that has them."""
    found = {}
    for name in statements("sqlite")[statement].parameters:
        found[name] = _stored(more[name] if name in more else _field(name, objects))
    return found


async def run_with(tx: Transaction, statement: str, /, *objects: object, **more: object) -> int:
    """Run a change with the parameters that ``values_of`` finds, and return the number of changed rows."""
    return await tx.run(statement, **values_of(statement, *objects, **more))


async def count_with(tx: Transaction, statement: str, /, **more: object) -> int:
    """Return the column ``number`` of a query that always has one row. Times and dates are converted as in ``values_of``."""
    (row,) = await tx.rows(statement, **values_of(statement, **more))
    return int(row["number"])


async def read_one(tx: Transaction, kind: type[T], statement: str, /, **values: Value) -> T | None:
    """Return the row of a query as an object of this dataclass, or None if there is none."""
    row = await tx.row(statement, **values)
    return None if row is None else read(kind, row)


def _field(name: str, objects: tuple[object, ...]) -> object:
    for one in objects:
        if hasattr(one, name):
            return getattr(one, name)
    raise TypeError(f"No object has the field {name}.")


def _stored(value: Any) -> Value:
    if value is None or isinstance(value, datetime):
        return text_or_none(value)
    return value.isoformat() if isinstance(value, date) else value


def read(kind: type[T] | None = None, row: Row | None = None, /, **more: Any) -> T:
    """Return an object of the dataclass ``kind``. Fields that are not in ``more`` are columns of the row.

    ``kind`` and ``row`` may also be passed by keyword. They are declared as positional so that ``more`` can set a
    field with one of these names.
    """
    if kind is None:
        kind = more.pop("kind")
    if row is None:
        row = more.pop("row")
    found = {name: reader(row[name]) for name, reader in _fields_of(kind) if name not in more}  # type: ignore[arg-type]
    return kind(**found, **more)


@cache
def _fields_of(kind: type[Any]) -> tuple[tuple[str, Callable[[Any], object]], ...]:
    types = get_type_hints(kind)
    return tuple((one.name, _READERS.get(types[one.name], lambda value: value)) for one in fields(kind))


def full_name(row: Row) -> str:
    """Return the name of the person in a row, as e-mails address them."""
    return whole_name(row["first_name"], row["last_name"])
