"""Read names and birth dates from rows that were pasted from a spreadsheet or a schedule."""

import re
from collections.abc import Sequence
from datetime import date
from typing import Final

from pydantic import BaseModel, ValidationError

from frontends.portal import pasted_dates
from frontends.portal._pasted_entries import Entry
from frontends.portal._pasted_name_cells import is_initial
from frontends.portal.fields import Mistake
from frontends.portal.pasted_headers import Columns
from frontends.portal.pasted_layout import ColumnQuestion, Layout
from frontends.portal.pasted_names import UNCLEAR_COLUMNS, Name, is_name, read_name
from frontends.portal.pasted_table import split_lines
from messages.history import Criteria
from messages.values.ages import compute_age

PATIENTS_MAX: Final = 100
EXPORT_ADVICE: Final = (
    "Export a list that has each patient's name and date of birth, or add these columns to the report in your scheduling "
    "system. An age or a visit date is not enough for a search."
)
_LINES_MAX: Final = 2 * PATIENTS_MAX
"""This leaves room for a heading or a remark beside each patient."""
_LINE_CHARS_MAX: Final = 2000
"""This is several times the widest export, and bounds the time that the patterns take."""
_CHARS_MAX: Final = 100_000
"""This leaves a thousand characters for each row's other columns."""
_SHOWN_CHARS_MAX: Final = 120
_DAY_FIRST_LABEL: Final = re.compile(r"\bdd[-/. ]?mm[-/. ]?yy", re.IGNORECASE)
_SEX: Final = re.compile(r"(?<![a-z])(?:f|female|m|male)(?![a-z]|[./]o)", re.IGNORECASE)
"""The cell may have the age too, as in "68 y.o. / F" or "18 m.o. / F"."""
_NO_MIDDLE_NAME: Final = ("nmn", "nmi", "none", "na")


class PastedRow(BaseModel):
    """One row, with either its patient or the reason why it was not understood."""

    line: int
    text: str
    patient: Criteria | None = None
    problem: str = ""
    note: str = ""
    """What was assumed about the patient."""
    unclear_letter: str = ""
    """As in ``Entry``. It is not searched for, but two rows with different letters are two patients."""
    provider: str | None = None
    """The row's group of one provider, or None if the list names no providers."""
    has_second_patient: bool = False
    """Whether the line may have another patient, who is not searched."""
    is_century_unclear: bool = False

    @property
    def search_key(self) -> str:
        """Return a text that is equal for two rows if they lead to the same search."""
        return repr((self.patient, self.unclear_letter, self.provider)).casefold()

    def reject(self, problem: str) -> PastedRow:
        """Return the row without its patient."""
        return self.with_patient(None).model_copy(update={"problem": problem})

    def with_patient(self, patient: Criteria | None) -> PastedRow:
        """Return the row with this patient, and without what was assumed about the earlier one."""
        return PastedRow(
            line=self.line,
            text=self.text,
            patient=patient,
            provider=self.provider,
            has_second_patient=self.has_second_patient,
        )


def must_select_columns(text: str, today: date) -> bool:
    """Return whether a list's layout is not certain.

    Raises:
        Mistake: the list has no rows, too many, or no dates.
    """
    layout = _read_layout(text, today)
    if layout.find_entries() is not None:
        return False
    if not any(line.dates for line in layout.lines):
        raise Mistake(f"No date of birth was found in this list. {EXPORT_ADVICE} {pasted_dates.DATE_ADVICE}")
    return True


def build_column_question(text: str, today: date) -> ColumnQuestion:
    """Return the header and the first rows of a list, from which the user selects the columns."""
    return _read_layout(text, today).build_question()


def read_pasted_patients(text: str, today: date, columns: Columns | None = None) -> list[PastedRow]:
    """Return the rows of a pasted list, without its title and header.

    ``columns`` are those that the user has selected. Without them, no row has a patient unless the layout is certain.

    Raises:
        Mistake: the list has no rows, or too many.
    """
    layout = _read_layout(text, today)
    entries = layout.apply(columns) if columns else layout.find_entries()
    if entries is None:
        entries = [Entry(line, problem=UNCLEAR_COLUMNS) for line in layout.lines]
    is_day_first = bool(_DAY_FIRST_LABEL.search(text)) or pasted_dates.is_day_first(line.text for line in layout.lines)
    return _reject_repeats([_read_row(entry, today, is_day_first=is_day_first) for entry in entries])


def _read_layout(text: str, today: date) -> Layout:
    too_many = Mistake(f"The list is too long. Paste no more than {PATIENTS_MAX} patients at a time.")
    if len(text) > _CHARS_MAX:
        raise too_many
    if any(len(line) > _LINE_CHARS_MAX for line in text.splitlines()):
        raise Mistake("A line is too long. Paste one patient on each line.")
    lines = split_lines(text)
    if len(lines) > _LINES_MAX:
        raise too_many
    layout = Layout(lines, today)
    if sum(bool(line.dates) for line in layout.lines) > PATIENTS_MAX:
        raise too_many
    if not layout.lines:
        raise Mistake("The list has no patients. Paste one patient on each line.")
    return layout


def _read_row(entry: Entry, today: date, *, is_day_first: bool) -> PastedRow:
    text = ", ".join(filter(None, entry.line.cells))[:_SHOWN_CHARS_MAX]
    row = PastedRow(
        line=entry.line.number, text=text, provider=entry.provider, has_second_patient=entry.has_second_patient
    )
    if entry.problem:
        return row.reject(entry.problem)
    try:
        born_on = pasted_dates.read_birth_date(entry.born, today)
        _check_date(entry, born_on, today, is_day_first=is_day_first)
        name = read_name(*entry.names, is_last_first=entry.is_last_first)
        row = row.with_patient(_build_patient(entry, name, born_on))
    except Mistake as mistake:
        return row.reject(str(mistake))
    except ValidationError:
        return row.reject("The name is too long, or contains hidden characters.")
    (written,) = pasted_dates.find_dates(entry.born)  # ``read_birth_date`` accepts only a cell with one date.
    is_century_unclear = pasted_dates.is_century_unclear(written, born_on, today)
    notes = [
        "This line may have a second patient, who will not be searched." if entry.has_second_patient else None,
        _describe_assumed_year(written, born_on, is_century_unclear=is_century_unclear),
        _describe_assumed_last_name(entry, name),
    ]
    note = " ".join(filter(None, notes))
    return row.model_copy(
        update={"note": note, "is_century_unclear": is_century_unclear, "unclear_letter": entry.unclear_letter}
    )


def _build_patient(entry: Entry, name: Name, born_on: date) -> Criteria:
    has_own_middle_name = entry.middle_name.casefold() not in _NO_MIDDLE_NAME and is_name(entry.middle_name)
    sexes = {sex[0].upper() for sex in _SEX.findall(entry.sex)}
    return Criteria(
        last_name=name.last,
        first_name=name.first,
        middle_name=entry.middle_name if has_own_middle_name else name.middle,
        date_of_birth=born_on,
        gender="F" if sexes == {"F"} else "M" if sexes == {"M"} else None,
    )


def _describe_assumed_year(written: str, born_on: date, *, is_century_unclear: bool) -> str | None:
    if not pasted_dates.has_short_year(written):
        return None
    doubt = f", but may mean {born_on.year - 100}" if is_century_unclear else ""
    return f"The two-digit year was read as {born_on.year}{doubt}."


def _describe_assumed_last_name(entry: Entry, name: Name) -> str | None:
    has_no_comma = len(entry.names) == 1 and "," not in entry.names[0]
    if has_no_comma and name.middle and not is_initial(name.middle):
        return f"The name has no comma. Please check that “{name.last}” is the last name."
    return None


def _check_date(entry: Entry, born_on: date, today: date, *, is_day_first: bool) -> None:
    """Refuse a date that can be read in two ways, or contradicts the age in its row. A birthday may lie in between."""
    if is_day_first and pasted_dates.depends_on_order(entry.born):
        raise Mistake(f"This list has dates with the day first, so this one is unclear. {pasted_dates.DATE_ADVICE}")
    beside_patient = map(pasted_dates.AGE.search, (*entry.names, entry.born))
    in_own_cell = map(pasted_dates.AGE.match, entry.line.cells)
    for age in filter(None, (*beside_patient, *in_own_cell)):
        if abs(int(age[1]) - compute_age(born_on, today)) > 1:
            raise Mistake("The date does not fit the patient's age, so it may not be the date of birth.")


def _reject_repeats(rows: Sequence[PastedRow]) -> list[PastedRow]:
    """Reject a second appointment of a patient with the same provider."""
    first_lines: dict[str, int] = {}
    checked = []
    for row in rows:
        first_line = first_lines.setdefault(row.search_key, row.line) if row.patient else row.line
        checked.append(row if first_line == row.line else row.reject(f"This patient is already on line {first_line}."))
    return checked
