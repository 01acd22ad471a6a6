"""Find the accounts and rejected registrations that may be an applicant's earlier ones (rule 6)."""

from __future__ import annotations

from dataclasses import dataclass

from messages.message import normalize_address
from messages.registration import Applicant
from store.contract import Transaction
from store.fields import build_from_row


@dataclass(frozen=True, slots=True)
class EarlierApplication:
    """An account, or a rejected registration."""

    registration_id: str
    state: str
    """The state of the account, or ``rejected``."""
    first_name: str
    last_name: str
    email: str
    phone: str | None
    form: Applicant
    form_email: str
    """The address with which the person registered. The names, ``email`` and ``phone`` are the current values."""


async def list_candidates(
    tx: Transaction, email: str, form: Applicant, *, phone_digits: str, includes_active: bool = False
) -> list[EarlierApplication]:
    """Return those with the same email address, phone number, date of birth, badge number or agency, oldest first."""
    rows = await tx.rows(
        "earlier_applications.candidates",
        email_key=normalize_address(email),
        born_on=form.date_of_birth.isoformat() if form.date_of_birth else None,
        badge_number=form.badge_number,
        agency_name=form.agency_name,
        phone_digits=phone_digits or None,
        includes_active=int(includes_active),
        last_name=form.last_name,
    )
    return [
        build_from_row(EarlierApplication, row, form=Applicant.model_validate_json(row["applicant"])) for row in rows
    ]


async def has_unlifted_sanction(tx: Transaction, account_id: str) -> bool:
    """Return whether an administrator has suspended or revoked an account, and that was not lifted afterward."""
    row = await tx.row("earlier_applications.last_sanction", account_id=account_id)
    return row is not None and row["what"] in ("suspended", "revoked")
