"""Store accounts and links with the dates of an earlier system, and find what an import has brought already (rule 130)."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import date, datetime
from typing import Final

from messages.import_ import ImportedAccount
from messages.lists.accounts import NO_PASSWORD_ON
from messages.message import normalise_address
from messages.registration import Applicant
from store.accounts import credentials
from store.accounts.credentials import CredentialStatus
from store.contract import Transaction, as_text
from store.dispensing.dispensations import Content, identity_of
from store.fields import read, run_with

IMPORT: Final = "import"
"""Who approved an imported account, and who suspended it."""


@dataclass(frozen=True, slots=True)
class DispenserDetails:
    """What a ``Dispenser`` from the store lacks."""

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
    """Return all versions of the stored fill that has the same record key, beginning with the current one."""
    rows = await tx.rows("dispensations.said", **identity_of(content))
    return [read(FillVersion, row) for row in rows]


async def insert_account(
    tx: Transaction, row: ImportedAccount, form: Applicant, *, role: str, approved_at: datetime, seq: int
) -> None:
    """Store an account in its state, with its approved registration, its numbers and its documents."""
    facts = {
        "account_id": row.account_id, "email": row.email, "email_key": normalise_address(row.email), "role": role,
        "state": row.state, "approved_at": approved_at, "decided_by": IMPORT, "seq": seq, "never": NO_PASSWORD_ON,
        "applicant": form.model_dump_json(exclude_none=True), "facility": form.employer_name or "",
    }  # fmt: skip
    for statement in ("imports.registration", "imports.account"):
        await run_with(tx, statement, form, **facts)
    await credentials.set_numbers(tx, row.account_id, form)
    for name, document in (("identity_form", row.identity_form), ("photo_id", row.photo_id)):
        if document is not None:
            await run_with(tx, "imports.document", document, document=name, **facts)


async def insert_link(
    tx: Transaction, delegate_id: str, supervisor_id: str, *, linked_at: datetime, now: datetime
) -> bool:
    """Store an approved link. Return False if the two have or had one."""
    ids = {"delegate_id": delegate_id, "supervisor_id": supervisor_id}
    if not await tx.run("imports.link", **ids, linked_at=as_text(linked_at)):
        return False
    await tx.run("imports.start_roster", supervisor_id=supervisor_id, confirmed_at=as_text(now))
    return True


async def dispenser_details(tx: Transaction, dispenser: str) -> DispenserDetails:
    """Return the phone number and the closing day of a registered dispenser."""
    (row,) = await tx.rows("imports.dispenser", dispenser=dispenser)
    return read(DispenserDetails, row)


async def csp_status(tx: Transaction, number: str) -> CredentialStatus | None:
    """Return what is known about a CSP registration, or None."""
    row = await tx.row("imports.license", match_key=credentials.match_key("csp", number))
    return None if row is None else read(CredentialStatus, row, kind="csp", number=number)


async def has_licenses(tx: Transaction) -> bool:
    """Return whether any CSP registration was imported or reported."""
    return await tx.row("imports.any_license") is not None


async def has_review(
    tx: Transaction, patient_key: str, *, part: str, reviewer_id: str, prescriber_id: str, on: date, at: datetime
) -> bool:
    """Return whether this user's review of this patient at this moment is stored."""
    row = await tx.row(
        "imports.review", patient_key=patient_key, part=part, reviewer_id=reviewer_id, prescriber_id=prescriber_id,
        reviewed_on=on.isoformat(), reviewed_at=as_text(at),
    )  # fmt: skip
    return row is not None
