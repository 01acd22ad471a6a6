"""Read the state registry's list of medical marijuana cards from a CSV file or a workbook (rule 101)."""

from collections.abc import Callable
from dataclasses import dataclass
from datetime import UTC, date, timedelta, tzinfo
from io import BytesIO
from itertools import product
from typing import Final

from pydantic import TypeAdapter, ValidationError

from messages.card import Card, CardNumber
from messages.errors import Invalid
from messages.files.archives import ArchiveLimits
from messages.files.table_files import open_table
from messages.files.tables import Layout, Row, build_cell_error, combine_errors
from messages.sheets.cells import DateParser, parse_identifier
from messages.values.identifiers import FIRST_YEAR
from messages.values.typed import normalize_identifier

_CARDS_MAX: Final = 500_000
"""Ten times Connecticut's registry. All are held in memory, because a file with an error loads nothing."""
_LIMITS: Final = ArchiveLimits(200 * 2**20)
"""So many cards take about this much as the XML of a workbook."""
_ERRORS_MAX: Final = 5
"""More would repeat one mistake, and not fit above a form."""
_STATUS_COLUMNS: Final = ("Status", "Card status", "Registration status")
_LAYOUTS: Final = tuple(
    Layout(name="a list of cards", required=names, optional=_STATUS_COLUMNS, advice="Rename the columns in the file")
    for names in product(
        ("Card number", "Card no", "Card ID", "Registration number", "Card", "Number"),
        ("Date of birth", "Birth date", "DOB"),
        ("Expiration date", "Valid until", "Expiry date", "Expiration", "Expires"),
    )
)
"""Every combination of the accepted column names. Cells are in this order: number, birth date, expiration, statuses."""
_CARD_NUMBER: Final[TypeAdapter[str]] = TypeAdapter(CardNumber)
_VALID_STATUSES: Final = ("active", "valid")
_ENDED_STATUSES: Final = ("expired", "revoked", "suspended", "inactive", "canceled", "cancelled")


@dataclass(frozen=True, slots=True)
class CardFile:
    """The distinct cards of a file. ``left_out`` names the columns, sheets and files in it that were ignored."""

    cards: tuple[Card, ...]
    left_out: tuple[str, ...]


def read_cards(content: bytes, *, today: date, zone: tzinfo = UTC) -> CardFile:
    """Return the cards of a file. A card whose status says that it has ended expires yesterday at the latest.

    A timestamp with a UTC offset stands for its day in ``zone``.

    Raises:
        Invalid, Malformed: any part of the file cannot be read. The text names line, column and cause, and no value.
    """
    calendar, errors = DateParser(zone=zone, today=today), list[Invalid]()
    cards_by_number: dict[str, tuple[int, Card]] = {}
    with open_table(BytesIO(content), _LAYOUTS, _LIMITS) as opened:
        layout = opened.table.layout
        for row in opened.table:
            try:
                card = _parse_card(row, layout, calendar)
                number_key = normalize_identifier(card.number)  # Uppercase, without spaces and punctuation.
                first_line, first_card = cards_by_number.setdefault(number_key, (row.line, card))
                if (first_card.date_of_birth, first_card.valid_until) != (card.date_of_birth, card.valid_until):
                    raise build_cell_error(
                        line=row.line,
                        column=layout.columns[0],
                        text=f"also appears on line {first_line} with different values. Keep only one of the two rows",
                    )
            except Invalid as error:
                errors.append(error)
            if len(errors) == _ERRORS_MAX:
                break
            if len(cards_by_number) > _CARDS_MAX:
                raise Invalid(f"The file has more than {_CARDS_MAX:,} cards. Split it into smaller files.")
    if errors:
        raise combine_errors(errors)
    if not cards_by_number:
        raise Invalid("The file has a header, but no cards.")
    ignored_columns, ignored_sheets_and_files = opened.table.unknown, opened.left_out
    cards = tuple(card for _, card in cards_by_number.values())
    return CardFile(cards, left_out=(*ignored_columns, *ignored_sheets_and_files))


def _parse_card(row: Row, layout: Layout, calendar: DateParser) -> Card:
    """Return the card in a row. ``row.cells`` and ``layout.columns`` (the column names) are in the order of ``_LAYOUTS``."""
    if not row.is_whole:
        raise build_cell_error(
            line=row.line, column="columns", text="the row is truncated, or has more or fewer columns than the header"
        )

    def read_cell[T](index: int, read: Callable[[str], T]) -> T:
        try:
            return read(row.cells[index])
        except ValueError as error:
            raise build_cell_error(
                line=row.line, column=layout.columns[index], text=str(error) if row.cells[index] else "is empty"
            ) from None

    def parse_date(text: str) -> date:
        day = calendar.parse_date(text)
        if day.year < FIRST_YEAR:  # SQL Server writes 1753-01-01 for a missing date.
            raise ValueError(f"must be a date in {FIRST_YEAR} or later")
        return day

    number, born_on, valid_until = read_cell(0, _parse_card_number), read_cell(1, parse_date), read_cell(2, parse_date)
    if born_on > min(calendar.today, valid_until):
        raise build_cell_error(
            line=row.line,
            column=layout.columns[1],
            text="is in the future or after the card's expiration date. Check that the columns are not swapped",
        )
    status_indexes = range(len(layout.required), len(layout.columns))
    if any(read_cell(index, _has_ended) for index in status_indexes):
        valid_until = min(valid_until, calendar.today - timedelta(days=1))
    return Card(number=number, date_of_birth=born_on, valid_until=valid_until)


def _parse_card_number(text: str) -> str:
    try:
        return _CARD_NUMBER.validate_python(parse_identifier(text))
    except ValidationError:
        raise ValueError("must contain no more than 40 letters, digits, spaces or hyphens") from None


def _has_ended(status: str) -> bool:
    if status.casefold() not in ("", *_VALID_STATUSES, *_ENDED_STATUSES):
        raise ValueError(f"must be one of {', '.join((*_VALID_STATUSES, *_ENDED_STATUSES))}")
    return status.casefold() in _ENDED_STATUSES
