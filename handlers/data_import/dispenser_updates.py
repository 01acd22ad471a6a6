"""Decide what an imported row changes in the entry of a registered dispenser (rule 130).

An empty cell keeps the stored value. So does a cell whose value was edited in this system, and the operator is told of that.
"""

from collections.abc import Container
from dataclasses import dataclass, replace
from datetime import date
from typing import Any

from handlers.dispensing.registry.dispensers import choose_closed_weekdays
from messages.import_ import ImportedDispenser
from messages.message import normalize_address
from store.dispensing.dispensers import Dispenser
from store.dispensing.edited_values import name_contact, name_submitter


@dataclass(frozen=True, slots=True)
class DispenserUpdate:
    """A dispenser's entry after a row was applied."""

    dispenser: Dispenser
    closed_on: date | None
    kept_columns: tuple[str, ...]
    """The columns in which the row differs from the entry, and was not applied."""


def read_entry_values(row: ImportedDispenser) -> dict[str, Any]:
    """Return the values that a row gives to a dispenser's entry, by their field in ``Dispenser``."""
    values: dict[str, Any] = {"name": row.name, "kind": row.dispenser_kind}
    for field in ("dea", "npi", "ncpdp", "contact_email", "contact_phone"):
        if text := getattr(row, field):
            values[field] = text
    if row.facility is not None:
        values["facility"] = "" if row.facility == "none" else row.facility
    if row.closed_weekdays is not None:
        values["closed_weekdays"] = choose_closed_weekdays(row.closed_weekdays, None)
    return values


def plan_update(
    row: ImportedDispenser, existing: Dispenser, closed_on: date | None, edited: Container[str]
) -> DispenserUpdate:
    """Return the entry that results from a row. ``closed_on`` and ``edited`` belong to the existing dispenser."""
    changes = {field: value for field, value in read_entry_values(row).items() if _differs(existing, field, value)}
    kept = [field for field, value in changes.items() if _is_edited(field, value, edited)]
    applied = {field: value for field, value in changes.items() if field not in kept}

    new_submitters = _list_new_submitters(row, existing)
    added_submitters = [sender for sender in new_submitters if not _is_removed(sender, edited)]
    if added_submitters != new_submitters:
        kept.append("submitters")

    if row.closed_on not in (None, closed_on):
        if "closed_on" in edited:
            kept.append("closed_on")
        else:
            closed_on = row.closed_on

    dispenser = replace(existing, **applied, submitters=(*existing.submitters, *added_submitters))
    kept_columns = tuple("dispenser_kind" if field == "kind" else field for field in kept)
    return DispenserUpdate(dispenser, closed_on, kept_columns)


def _list_new_submitters(row: ImportedDispenser, existing: Dispenser) -> list[str]:
    return [sender for sender in dict.fromkeys(row.submitters) if sender not in existing.submitters]


def _differs(existing: Dispenser, field: str, value: Any) -> bool:
    if field == "contact_email":
        return normalize_address(value) != normalize_address(existing.contact_email)
    return bool(value != getattr(existing, field))


def _is_edited(field: str, value: Any, edited: Container[str]) -> bool:
    is_removed_contact = field == "contact_email" and name_contact(value) in edited
    return field in edited or is_removed_contact


def _is_removed(sender: str, edited: Container[str]) -> bool:
    # For a change that an earlier release stored, it is unknown which submitter it concerned.
    return name_submitter(sender) in edited or "submitters" in edited
