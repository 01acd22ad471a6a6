"""Store accounts and delegate links from a state's previous system, and find what is already imported (rule 130)."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import date, datetime
from typing import Final

from messages.import_ import ImportedAccount
from messages.lists.accounts import NO_PASSWORD_ON
from messages.message import normalize_address
from messages.registration import Applicant
from store.accounts import credentials
from store.contract import Transaction, format_db_timestamp
from store.dispensing.dispensations import Content, build_key_parameters
from store.fields import build_from_row, run_with_attribute_parameters

IMPORT: Final = "import"
"""The name that is recorded in place of the administrator who approved or suspended an imported account."""


@dataclass(frozen=True, slots=True)
class DispenserDetails:
    """The columns of a registered dispenser that an ordinary lookup does not load."""

    contact_phone: str
    closed_on: date | None


@dataclass(frozen=True, slots=True)
class FillVersion:
    """The drug and the patient in one version of a stored fill."""

    said_at: str
    """The stored time of the extract or transaction that brought this version."""
    original: str
    """The record as it was sent."""
    product_id: str
    """The NDC or other product number."""
    ingredients: str
    """The NDCs of a compound, separated by spaces."""
    patient_last_name: str
    """The last name of the patient, or of the animal's owner."""
    patient_first_name: str
    """The first name of the same person."""
    patient_born_on: str
    """The date of birth of the same person."""
    species: str
    """The ASAP code that says whether the patient is a person or an animal."""


async def load_fill_versions(tx: Transaction, content: Content) -> list[FillVersion]:
    """Return all versions of the stored fill that has the key of the record ``content``, beginning with the current one."""
    rows = await tx.rows("dispensations.said", **build_key_parameters(content))
    return [build_from_row(FillVersion, row) for row in rows]


async def insert_account(
    tx: Transaction, row: ImportedAccount, form: Applicant, *, role: str, approved_at: datetime, seq: int
) -> None:
    """Store an imported account, together with an approved registration, its license numbers and its documents."""
    # The account has no password yet. ``never`` is the placeholder for the day on which one was set.
    columns = {
        "account_id": row.account_id,
        "email": row.email,
        "email_key": normalize_address(row.email),
        "role": role,
        "state": row.state,  # The account is active, suspended, revoked or deactivated.
        "approved_at": approved_at,
        "decided_by": IMPORT,
        "seq": seq,
        "never": NO_PASSWORD_ON,
        "applicant": form.model_dump_json(exclude_none=True),
        "facility": form.employer_name or "",
    }
    # Each statement takes the parameters that it needs from ``columns``, and the rest from the form's attributes.
    for statement in ("imports.registration", "imports.account"):
        await run_with_attribute_parameters(tx, statement, form, **columns)
    await credentials.set_numbers(tx, row.account_id, form)  # The form's license, DEA and CSP numbers.
    for name, document in (("identity_form", row.identity_form), ("photo_id", row.photo_id)):
        if document is not None:
            await run_with_attribute_parameters(tx, "imports.document", document, document=name, **columns)


async def insert_link(
    tx: Transaction, delegate_id: str, supervisor_id: str, *, linked_at: datetime, now: datetime
) -> bool:
    """Store an approved link between a delegate and a supervisor. Return False if the two have or had one."""
    ids = {"delegate_id": delegate_id, "supervisor_id": supervisor_id}
    if not await tx.run("imports.link", **ids, linked_at=format_db_timestamp(linked_at)):
        return False
    # Supervisors must confirm their list of delegates regularly. The first interval begins now.
    await tx.run("imports.start_roster", supervisor_id=supervisor_id, confirmed_at=format_db_timestamp(now))
    return True


async def dispenser_details(tx: Transaction, dispenser: str) -> DispenserDetails:
    """Return the phone number and the closing day of a registered dispenser."""
    (row,) = await tx.rows("imports.dispenser", dispenser=dispenser)
    return build_from_row(DispenserDetails, row)


async def has_licenses(tx: Transaction) -> bool:
    """Return whether any CSP registration was imported or reported."""
    return await tx.row("imports.any_license") is not None


async def has_review(
    tx: Transaction, patient_key: str, *, part: str, reviewer_id: str, prescriber_id: str, on: date, at: datetime
) -> bool:
    """Return whether this user's review of a patient's history, on this day and at this time, is already stored.

    If two people share the patient key, ``part`` is the suffix that says which of them was reviewed.
    """
    row = await tx.row(
        "imports.review",
        patient_key=patient_key,
        part=part,
        reviewer_id=reviewer_id,
        prescriber_id=prescriber_id,
        reviewed_on=on.isoformat(),
        reviewed_at=format_db_timestamp(at),
    )
    return row is not None
