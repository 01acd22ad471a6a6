"""Define what the readers of pasted tables and of plain lists find in one line."""

from dataclasses import dataclass

from frontends.portal.pasted_table import Line


@dataclass(frozen=True, slots=True)
class Entry:
    """The cells of one line that describe its patient, or else the reason why they are not known."""

    line: Line
    names: tuple[str, ...] = ()
    """One cell with the full name, or two with a part each."""
    born: str = ""
    """The cell with the date of birth."""
    is_last_first: bool = False
    middle_name: str = ""
    """The cell with the middle name or its initial, if it has its own."""
    sex: str = ""
    """The cell with the sex."""
    unclear_letter: str = ""
    """An F or M after the name in a list without a header, which may be an initial or the sex."""
    provider: str | None = None
    """Who will see the patient, or None if the line has no cell for that."""
    problem: str = ""
    """Why the line cannot be searched, in words for the user."""
    has_second_patient: bool = False
    """Whether the line may have another patient, who is not searched."""
