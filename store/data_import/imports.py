"""Store the accounts, delegate links, dispensers and exemptions from a state's previous system (rule 130).

An import can be repeated, so this module also finds what an earlier one has stored.
"""

from collections.abc import Collection
from dataclasses import dataclass
from datetime import date, datetime
from typing import Final

from messages.import_ import ImportedAccount, MissingLink
from messages.lists.accounts import NO_PASSWORD_ON
from messages.message import normalize_address
from messages.registration import Applicant
from store.accounts import credentials
from store.contract import Transaction
from store.dispensing.dispensations import Content, build_key_parameters
from store.dispensing.dispensers import build_exemption_key
from store.fields import build_from_row, read_one, run_with_attribute_parameters

IMPORT: Final = "import"
"""The name that is recorded in place of the administrator who approved or suspended an imported account."""


@dataclass(frozen=True, slots=True)
class DispenserDetails:
    """The columns of a registered dispenser that an ordinary lookup does not load."""

    contact_phone: str
    closed_on: date | None


@dataclass(frozen=True, slots=True)
class StoredExemption:
    """The end of a dispenser's exemption. ``date.max`` means that it has none."""

    no: int
    to_on: date
    imported_to_on: date | None

    @property
    def is_edited(self) -> bool:
        """Return whether the exemption was declared or ended in this system."""
        return self.to_on != self.imported_to_on


@dataclass(frozen=True, slots=True)
class FillVersion:
    """The drug and the patient in one version of a stored fill."""

    reported_at: str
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
    return [build_from_row(FillVersion, row, reported_at=row["said_at"]) for row in rows]


async def insert_account(
    tx: Transaction, row: ImportedAccount, form: Applicant, *, role: str, approved_at: datetime, seq: int
) -> None:
    """Store an imported account, together with an approved registration, its license numbers and its documents."""
    person = {
        "account_id": row.account_id,
        "email": row.email,
        "email_key": normalize_address(row.email),
        "role": role,
        "first_name": form.first_name,
        "last_name": form.last_name,
    }
    approval = {"approved_at": approved_at, "decided_by": IMPORT, "seq": seq}
    applicant = form.model_dump_json(exclude_none=True)
    await run_with_attribute_parameters(tx, "imports.registration", **person, **approval, applicant=applicant)
    await run_with_attribute_parameters(
        tx,
        "imports.account",
        **person,
        state=row.state,
        approved_at=approved_at,
        facility=form.employer_name or "",
        never=NO_PASSWORD_ON,  # There is no password yet, so this is both the day on which it was set and its expiration.
    )
    await credentials.set_numbers(tx, row.account_id, form)  # The form's license, DEA and CSP numbers.
    for name, document in (("identity_form", row.identity_form), ("photo_id", row.photo_id)):
        if document is not None:
            await run_with_attribute_parameters(
                tx, "imports.document", document, account_id=row.account_id, document=name, **approval
            )


async def list_registered_matches(tx: Transaction, row: ImportedAccount) -> list[str]:
    """Return the other accounts with a row's license number or email address. Imported ones count only if barred here."""
    matches = await tx.rows(
        "imports.registered_matches",
        account_id=row.account_id,
        email_key=normalize_address(row.email),
        license_key=credentials.match_key("license", row.license_number or ""),
        importer=IMPORT,
    )
    return [match["registration_id"] for match in matches]


async def insert_link(
    tx: Transaction, delegate_id: str, supervisor_id: str, *, linked_at: datetime, now: datetime, seq: int = 0
) -> bool:
    """Store an approved link between a delegate and a supervisor. Return False if the two have or had one."""
    ids = {"delegate_id": delegate_id, "supervisor_id": supervisor_id}
    if not await tx.run("imports.link", **ids, linked_at=linked_at, seq=seq):
        return False
    # Supervisors must confirm their list of delegates regularly. The first interval begins now.
    await tx.run("imports.start_roster", supervisor_id=supervisor_id, confirmed_at=now)
    return True


async def mark_link_listed(tx: Transaction, delegate_id: str, supervisor_id: str, *, seq: int) -> None:
    """Record that this message lists a link, if the link exists."""
    await tx.run("imports.list_link", delegate_id=delegate_id, supervisor_id=supervisor_id, seq=seq)


async def load_link_state(tx: Transaction, delegate_id: str, supervisor_id: str) -> str:
    """Return the state of a link that exists."""
    (row,) = await tx.rows("imports.link_state", delegate_id=delegate_id, supervisor_id=supervisor_id)
    return str(row["state"])


async def list_missing_links(tx: Transaction, since_seq: int, *, limit: int) -> tuple[MissingLink, ...]:
    """Return the imported links that are still approved, and that no message from ``since_seq`` on has listed."""
    rows = await tx.rows("imports.unlisted_links", seq=since_seq, limit=limit)
    return tuple(MissingLink(delegate_id=row["delegate_id"], supervisor_id=row["supervisor_id"]) for row in rows)


async def find_suspension_end(tx: Transaction, account_id: str, cause: str) -> date | None:
    """Return the day on which a suspension ends: ``date.max`` if it is indefinite, and None if there is none for this cause."""
    row = await tx.row("imports.suspension", account_id=account_id, cause=cause)
    if row is None:
        return None
    return date.fromisoformat(row["until_on"]) if row["until_on"] else date.max


async def find_last_fills_seq(tx: Transaction, sender: str) -> int:
    """Return the sequence number of this sender's last batch of fills, or 0 if the inbox has none."""
    row = await tx.row("imports.last_fills", sender=sender)
    return int(row["seq"]) if row else 0


async def dispenser_details(tx: Transaction, dispenser: str) -> DispenserDetails:
    """Return the phone number and the closing day of a registered dispenser."""
    (row,) = await tx.rows("imports.dispenser", dispenser=dispenser)
    return build_from_row(DispenserDetails, row)


async def lock_dispensers(tx: Transaction, keys: Collection[str]) -> None:
    """Let no other transaction change these dispensers until this one ends."""
    await tx.rows("dispensers.lock", dispensers=sorted(keys))


async def close_dispenser(tx: Transaction, dispenser: str, closed_on: date) -> None:
    """Store a closing day that a later import may replace."""
    await tx.run("imports.close_dispenser", dispenser=dispenser, closed_on=closed_on)


async def find_exemption(tx: Transaction, dispenser: str, reason: str, from_on: date) -> StoredExemption | None:
    """Return the exemption with this reason and first day, if one was ever stored."""
    return await read_one(tx, StoredExemption, "imports.exemption", **build_exemption_key(dispenser, reason, from_on))


async def insert_exemption(
    tx: Transaction, dispenser: str, reason: str, from_on: date, to_on: date | None, *, seq: int
) -> None:
    """Store an exemption whose end a later import may replace."""
    key = build_exemption_key(dispenser, reason, from_on)
    await tx.run("imports.exempt", **key, to_on=to_on or date.max, seq=seq)


async def set_exemption_end(tx: Transaction, exemption: StoredExemption, to_on: date) -> None:
    """Store an end that a later import may replace."""
    await tx.run("imports.end_exemption", no=exemption.no, to_on=to_on)


async def has_licenses(tx: Transaction) -> bool:
    """Return whether any CSP registration was imported or reported."""
    return await tx.row("imports.any_license") is not None
