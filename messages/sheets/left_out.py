"""Explain why an import accepted a row without one of its cells (rule 130)."""

from messages.codec import fault_of
from messages.errors import FieldFault
from messages.import_ import LenientRow


def list_dropped_cells(row: object) -> list[FieldFault]:
    """Return the validation error of each invalid cell that was dropped from the row."""
    errors = row.left_out if isinstance(row, LenientRow) else {}
    return [FieldFault(name, "not_valid", fault_of(error, None).text) for name, error in errors.items()]


def build_dropped_cell_warning(fault: FieldFault) -> FieldFault:
    """Return the warning for a cell that was left out."""
    return FieldFault(fault.field, fault.code, f"was omitted because it {fault.text}")
