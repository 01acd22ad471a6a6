"""Add a made-up prescriber to a private site. So developers of clients can ask for patients' histories at once."""

from __future__ import annotations

from datetime import date, datetime, timedelta
from typing import Final

from messages.registration import Applicant, Consent, RegistrationSubmitted
from store.accounts import accounts
from store.contract import Store, Transaction
from store.registration import registrations
from store.reviews import projection_progress

TEST_ACCOUNT: Final = "TEST-PRESCRIBER"


async def add_test_account(store: Store, now: datetime) -> None:
    """Open the account in a new store. It has the numbers of the prescriber in the sample file, and no password.

    A store that has received messages may have real patients, so it gets no such account.
    """
    message = RegistrationSubmitted(
        registration_id=TEST_ACCOUNT, email="kim.birch@example.org", password=f"none.{'A' * 64}", role="Physician (MD/DO)",
        applicant=Applicant(first_name="Kim", last_name="Birch", dea_number="AS1234563", npi="1234567893"),
        consent=Consent(terms_version="test", agreed_at=now),
    )  # fmt: skip

    async def unit(tx: Transaction) -> None:
        if await accounts.get(tx, TEST_ACCOUNT) is not None or (await projection_progress.horizon(tx)).seq:
            return
        expires_on = now.date() + timedelta(days=3650)
        await open_approved(tx, message, "", by="pmp up", now=now, set_on=now.date(), expires_on=expires_on)

    await store.write(unit)


async def open_approved(
    tx: Transaction,
    message: RegistrationSubmitted,
    password_hash: str,
    *,
    by: str,
    now: datetime,
    set_on: date,
    expires_on: date,
) -> None:
    """Store a registration as approved, and open its account. The two days are those of the password."""
    await registrations.insert(
        tx, message, role=message.role, state="administrator", password_hash=password_hash, verification_hash="",
        verification_ends_at=now, now=now, seq=0,
    )  # fmt: skip
    registration = await registrations.get(tx, message.registration_id)
    assert registration is not None
    await registrations.decide(tx, registration, "approved", now=now, by=by, reason=None)
    await accounts.open_account(tx, registration, set_on=set_on, expires_on=expires_on, now=now)
