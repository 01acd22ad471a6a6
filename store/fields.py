"""Convert between objects and SQL: fill a statement's parameters from attributes, and build dataclasses from rows.

Attributes, parameters and columns are matched by name. A statement is named ``<file>.<name>`` after its place in
``store/sql``.
"""

from collections.abc import Callable, Mapping
from dataclasses import fields
from datetime import date, datetime
from functools import cache
from types import MappingProxyType
from typing import Any, Final, get_type_hints

from messages.values.sentences import format_full_name
from store.contract import (
    Parameter,
    Row,
    Transaction,
    parse_optional_timestamp,
    parse_timestamp,
)
from store.statements import statements

_READERS: Final[Mapping[object, Callable[[Any], object]]] = MappingProxyType(
    {
        datetime: parse_timestamp,
        datetime | None: lambda text: parse_optional_timestamp(text or None),
        date: date.fromisoformat,
        date | None: lambda text: date.fromisoformat(text) if text else None,
        bool: bool,
    }
)
"""How to read a column, by the type of its field. All other values stay as they are."""


def collect_parameters(statement: str, *objects: object, **more: Any) -> dict[str, Parameter]:
    """Return the parameters of a statement.

    Each parameter comes from the keyword arguments, or else from the first object that has an attribute of that name.
    """
    names = statements("sqlite")[statement].parameters  # Both engines use the same parameter names.
    return {name: more[name] if name in more else _find_attribute(name, objects) for name in names}


async def run_with_attribute_parameters(tx: Transaction, statement: str, /, *objects: object, **more: Any) -> int:
    """Run a change with parameters from the objects' attributes and the keywords. Return the number of changed rows."""
    return await tx.run(statement, **collect_parameters(statement, *objects, **more))


async def read_count(tx: Transaction, statement: str, /, **more: Parameter) -> int:
    """Run a counting query and return its column ``number``."""
    (row,) = await tx.rows(statement, **more)
    return int(row["number"])


async def read_one[T](tx: Transaction, kind: type[T], statement: str, /, **values: Parameter) -> T | None:
    """Return the first row of a query as an instance of the dataclass ``kind``, or None if there is no row."""
    row = await tx.row(statement, **values)
    return None if row is None else build_from_row(kind, row)


def _find_attribute(name: str, objects: tuple[object, ...]) -> Any:
    for source in objects:
        if hasattr(source, name):
            return getattr(source, name)
    raise TypeError(f"No object has the field {name}.")


def build_from_row[T](kind: type[T], row: Row, /, **more: Any) -> T:
    """Return an object of the dataclass ``kind``. Fields that are not in ``more`` are columns of the row."""
    column_values = {name: reader(row[name]) for name, reader in _list_column_readers(kind) if name not in more}  # type: ignore[arg-type]
    return kind(**column_values, **more)


@cache
def _list_column_readers(kind: type[Any]) -> tuple[tuple[str, Callable[[Any], object]], ...]:
    """Return the name of each field of a dataclass, with the function that converts its column's value."""
    field_types = get_type_hints(kind)
    return tuple((field.name, _READERS.get(field_types[field.name], lambda value: value)) for field in fields(kind))


def full_name(row: Row) -> str:
    """Return the first and last name of the person in a row, as emails address them."""
    return format_full_name(row["first_name"], row["last_name"])
