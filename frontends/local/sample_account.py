"""Add a made-up prescriber to a local development site, so that client developers can request patient reports right away."""

from datetime import date, datetime, timedelta
from typing import Final

from frontends.local.site_file import TEST_ACCOUNT
from messages.registration import Applicant, Consent, RegistrationSubmitted
from store.accounts import accounts
from store.contract import Store, Transaction
from store.registration import registrations
from store.reviews import projection_progress

PLACEHOLDER_PASSWORD: Final = f"none.{'A' * 64}"
"""A registration message needs a value that looks like an encrypted password. This one is never decrypted."""


async def add_test_account(store: Store, now: datetime) -> None:
    """Open the account in a new store. It has the numbers of the prescriber in the sample file, and no password.

    A store that has received messages may have real patients, so it gets no such account.
    """
    message = RegistrationSubmitted(
        registration_id=TEST_ACCOUNT,
        email="kim.birch@example.org",
        password=PLACEHOLDER_PASSWORD,
        role="Physician (MD/DO)",
        applicant=Applicant(first_name="Kim", last_name="Birch", dea_number="AS1234563", npi="1234567893"),
        consent=Consent(terms_version="test", agreed_at=now),
    )

    async def open_if_store_is_new(tx: Transaction) -> None:
        if await accounts.get(tx, TEST_ACCOUNT) is not None:
            return
        newest_message = await projection_progress.horizon(tx)
        if newest_message.seq:  # The sequence number is 0 until the first message arrives.
            return
        expires_on = now.date() + timedelta(days=3650)
        await open_approved_account(
            tx, message, password_hash="", by="pmp up", now=now, set_on=now.date(), expires_on=expires_on
        )

    await store.write(open_if_store_is_new)


async def open_approved_account(
    tx: Transaction,
    message: RegistrationSubmitted,
    password_hash: str,
    *,
    by: str,
    now: datetime,
    set_on: date,
    expires_on: date,
) -> None:
    """Store a registration as approved, and open its account. ``set_on`` and ``expires_on`` are the password's dates."""
    await registrations.insert(
        tx,
        message,
        role=message.role,
        state="administrator",  # It awaits an administrator's decision, which follows below.
        password_hash=password_hash,
        # No link is sent to verify the email address, so there is no secret to store.
        verification_hash="",
        verification_ends_at=now,
        now=now,
        seq=0,  # No message created this registration.
    )
    registration = await registrations.get(tx, message.registration_id)
    assert registration is not None
    await registrations.decide(tx, registration, "approved", now=now, by=by, reason=None)
    await accounts.open_account(tx, registration, password_set_on=set_on, expires_on=expires_on, now=now)
