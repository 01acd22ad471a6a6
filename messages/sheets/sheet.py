"""Derive the columns of an import or export spreadsheet from the pydantic model of its rows, and read such rows.

A nested model becomes dotted columns, such as ``patient.zip``.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import date, datetime
from functools import cached_property
from types import NoneType, UnionType
from typing import Annotated, Any, Literal, Union, get_args, get_origin

from pydantic import AwareDatetime, BaseModel, ValidationError
from pydantic_core import to_json

from messages.codec import Limits, decode
from messages.envelope import Envelope
from messages.errors import FieldFault, Invalid
from messages.files.formulas import escape_formula
from messages.import_ import LenientRow, TableBatch
from messages.sheets import cells
from messages.sheets.cells import DateParser
from messages.sheets.left_out import build_dropped_cell_warning, list_dropped_cells

Reader = Callable[[str], object]
"""Converts the text of a nonempty cell to a JSON value. It raises ``ValueError``, without quoting the text."""
_INVALID_ROW = "The row is not valid."


@dataclass(frozen=True, slots=True)
class Column:
    """One column. ``path`` leads to its field in the row's model, and a number in the path is a list index."""

    name: str
    path: tuple[str | int, ...]
    type: Any
    is_required: bool

    @property
    def has_dates(self) -> bool:
        """Return whether its cells are dates or timestamps."""
        return self.type in (date, datetime, AwareDatetime)


@dataclass(frozen=True)
class Sheet:
    """One table of an import or export.

    Args:
        name: the table's name on the command line.
        batch: the type of the message that carries its rows.
        readers: custom parsers, for the columns that their type alone does not describe.
        first: the columns that come first in an export.
        repeats: for each list of nested models, how many items get columns: ``drugs.0.ndc``, ``drugs.1.ndc``.
        expected: the columns that a file must have, although their cells may be empty.
        split: splits the cells that hold several values, in place, and returns warnings for what it drops.
    """

    name: str
    batch: type[TableBatch]
    readers: Mapping[str, Reader] = field(default_factory=dict)
    first: tuple[str, ...] = ()
    repeats: Mapping[str, int] = field(default_factory=dict)
    expected: tuple[str, ...] = ()
    split: Callable[[dict[str, Any]], Iterable[FieldFault]] = lambda _: ()

    @cached_property
    def row(self) -> type[BaseModel]:
        """Return the model of a row."""
        model: type[BaseModel] = get_args(self.batch.model_fields["rows"].annotation)[0]
        return model

    @cached_property
    def columns(self) -> tuple[Column, ...]:
        """Return all columns, in the order of an export."""
        columns_by_name = {column.name: column for column in self._derive_columns(self.row, (), is_required=True)}
        return tuple(columns_by_name[name] for name in dict.fromkeys((*self.first, *columns_by_name)))

    @property
    def header(self) -> list[str]:
        """Return the names of all columns."""
        return [column.name for column in self.columns]

    def format_row(self, row: BaseModel) -> list[str]:
        """Return a row as an export writes it, in the order of ``header``. No cell is a formula."""
        return [escape_formula(cells.format_cell(_get_by_path(row, column.path))) for column in self.columns]

    def _derive_columns(
        self, model: type[BaseModel], path: tuple[str | int, ...], *, is_required: bool
    ) -> Iterator[Column]:
        for name, info in model.model_fields.items():
            field_path, field_type = (*path, name), _unwrap_type(info.annotation)
            column_name, is_needed = ".".join(map(str, field_path)), is_required and info.is_required()
            if _is_model(field_type):
                yield from self._derive_columns(field_type, field_path, is_required=is_needed)
            elif get_origin(field_type) is tuple and _is_model(item_type := _unwrap_type(get_args(field_type)[0])):
                for index in range(self.repeats.get(column_name, 0)):
                    yield from self._derive_columns(
                        item_type, (*field_path, index), is_required=is_needed and index == 0
                    )
            else:
                yield Column(column_name, field_path, field_type, is_needed or column_name in self.expected)


class RowReader:
    """Reads rows whose cells are in the order of ``columns``."""

    def __init__(self, sheet: Sheet, columns: Sequence[Column], calendar: DateParser) -> None:
        self._sheet = sheet
        self._columns = [
            (column, sheet.readers.get(column.name) or _choose_reader(column, calendar)) for column in columns
        ]

    def read(self, texts: Sequence[str]) -> BaseModel:
        """Return the row without its warnings."""
        return self.read_with_warnings(texts)[0]

    def read_with_warnings(self, texts: Sequence[str]) -> tuple[BaseModel, list[FieldFault]]:
        """Return the row, and a warning for each cell that was dropped.

        Raises:
            Invalid: its ``faults`` name the columns, but never a value.
        """
        document, cell_faults = self._parse_cells(texts)
        dropped = [fault for fault in cell_faults if self._can_drop_cell(fault, document)]
        faults = [fault for fault in cell_faults if fault not in dropped]
        split_warnings = list(self._sheet.split(document))  # This changes the document.
        row = self._validate(document, faults)
        dropped += list_dropped_cells(row)  # The cells that the model itself dropped.
        return row, [*split_warnings, *map(build_dropped_cell_warning, dropped)]

    def _validate(self, document: dict[Any, Any], cell_faults: Sequence[FieldFault]) -> BaseModel:
        """Return the row, or raise ``Invalid`` with the errors of its cells and those that its model finds."""
        body = to_json(_convert_indexes_to_lists(document) if self._sheet.repeats else document)
        try:
            row = self._sheet.row.model_validate_json(body)
        except ValidationError:
            model_faults = _omit_consequences(self._describe_errors(body), cell_faults)
            raise Invalid(_INVALID_ROW, faults=(*cell_faults, *model_faults)) from None
        if cell_faults:
            raise Invalid(_INVALID_ROW, faults=tuple(cell_faults))
        return row

    def _parse_cells(self, texts: Sequence[str]) -> tuple[dict[Any, Any], list[FieldFault]]:
        """Return the row as nested dictionaries, and an error for each cell that could not be parsed."""
        document: dict[Any, Any] = {}
        faults = []
        for (column, read), text in zip(self._columns, texts, strict=True):
            if not text:
                continue
            parent = document
            for step in column.path[:-1]:
                parent = parent.setdefault(step, {})
            try:
                parent[column.path[-1]] = read(text)
            except ValueError as error:
                faults.append(FieldFault(field=column.name, code="not_valid", text=str(error)))
        return document, faults

    def _can_drop_cell(self, fault: FieldFault, document: Mapping[str, Any]) -> bool:
        """Return whether the row is accepted without this cell.

        A cell that a spreadsheet has damaged is never dropped, because the previous system still has the right value.
        """
        model = self._sheet.row
        is_damaged = fault.text in (cells.LOST_ZEROS, cells.ROUNDED)
        return (
            not is_damaged and issubclass(model, LenientRow) and model.can_lack(fault.field.partition(".")[0], document)
        )

    def _describe_errors(self, body: bytes) -> list[FieldFault]:
        """Return the row's errors as a worker would word them, by decoding a batch that holds only this row."""
        try:
            envelope = Envelope(message_id="row", kind=self._sheet.batch.kind, sender="", body=b'{"rows":[%s]}' % body)
            # The size limit is generous, so that only the row's own errors are reported.
            decode(envelope, Limits(json_bytes_max=2 * len(body) + 100))
        except Invalid as error:
            return [
                FieldFault(field=fault.field.removeprefix("rows.0").lstrip("."), code=fault.code, text=fault.text)
                for fault in error.faults
            ]
        raise AssertionError("A batch has accepted a row that its model refuses.")


def _omit_consequences(model_faults: Sequence[FieldFault], cell_faults: Sequence[FieldFault]) -> Sequence[FieldFault]:
    """Omit the errors that may only follow from the absence of unparsable cells: theirs, and those of the whole row."""
    if not cell_faults:
        return model_faults
    reported_fields = {fault.field for fault in cell_faults}
    return [fault for fault in model_faults if fault.field and fault.field not in reported_fields]


def _choose_reader(column: Column, calendar: DateParser) -> Reader:
    if column.name.endswith("date_of_birth"):
        return calendar.parse_iso_birth_date
    column_type = column.type
    if get_origin(column_type) is Literal and all(isinstance(word, str) for word in get_args(column_type)):
        words = {word.casefold(): word for word in get_args(column_type)}
        return lambda text: words.get(text.casefold().replace(" ", "_"), text)
    # The calendar's methods return a date (``day``) or a timestamp (``moment``) as text in ISO 8601.
    by_type: dict[Any, Reader] = {
        date: calendar.day,
        datetime: calendar.moment,
        AwareDatetime: calendar.moment,
        int: cells.parse_integer,
        bool: cells.parse_boolean,
        tuple: cells.parse_list,
    }
    return by_type.get(get_origin(column_type) or column_type, cells.parse_text)


def _unwrap_type(annotation: Any) -> Any:
    """Return a type without its constraints and without None."""
    if get_origin(annotation) in (Annotated, Union, UnionType):
        return _unwrap_type(next(argument for argument in get_args(annotation) if argument is not NoneType))
    return annotation


def _is_model(kind: Any) -> bool:
    return get_origin(kind) is None and isinstance(kind, type) and issubclass(kind, BaseModel)


def _convert_indexes_to_lists(value: Any) -> Any:
    """Turn dictionaries with numeric keys into lists. Gaps close, so the model's errors count only the items that are filled."""
    if not isinstance(value, dict):
        return value
    if value and all(isinstance(key, int) for key in value):
        return [_convert_indexes_to_lists(value[index]) for index in sorted(value)]
    return {key: _convert_indexes_to_lists(child) for key, child in value.items()}


def _get_by_path(value: Any, path: Sequence[str | int]) -> object:
    for step in path:
        if value is None or (isinstance(step, int) and step >= len(value)):
            return None
        value = value[step] if isinstance(step, int) else getattr(value, step)
    return value
