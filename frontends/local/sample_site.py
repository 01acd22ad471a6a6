"""Fill a new local development site with made-up users, terms of use, a pharmacy and recent fills.

This gives every portal page something to show.
"""

import secrets
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from datetime import date, datetime, timedelta
from decimal import Decimal
from pathlib import Path
from typing import Final

from frontends.local.private import write_owner_only_file
from frontends.local.sample_account import PLACEHOLDER_PASSWORD, open_approved_account
from frontends.local.site_file import TEST_ACCOUNT
from frontends.local.without_samples import is_without_samples
from handlers.context import ProgramSettings
from handlers.program.policy import Policy
from messages.dispensation import DispensationRecordsSubmitted, Dispenser, Patient, Prescriber, Record
from messages.dispensation_details import DispenserDetails
from messages.dispenser import DispenserRegistered
from messages.errors import Misconfigured
from messages.registration import Applicant, Consent, RegistrationSubmitted
from messages.values.date_display import format_date
from store.accounts import accounts, delegates, terms
from store.contract import Store, Transaction
from store.registration import agencies
from store.reviews import projection_progress
from workers.client import Publisher

LOGINS_FILE: Final = "sample-logins"
TERMS_VERSION: Final = "2026-01"
_TERMS: Final = """\
These are sample terms for a trial site. Each program publishes its own terms of use.

1. Search for a patient only for purposes that your role permits.
2. Do not share your password. All activity on your account is recorded under your name.
3. Notify the program when your name, workplace or license changes."""
_SAMPLE_ACTOR: Final = "Sample data"
_OPIOID_NDC: Final = "00406051201"
_BENZODIAZEPINE_NDC: Final = "00228207810"


@dataclass(frozen=True, slots=True)
class _SampleUser:
    role: str
    form: Applicant


_USERS: Final = {
    "prescriber": _SampleUser(
        "Physician (MD/DO)",
        Applicant(
            first_name="Dana",
            last_name="Maple",
            dea_number="BM5550125",
            npi="1555010010",
            employer_name="Example Clinic",
        ),
    ),
    "delegate": _SampleUser(
        "Prescriber Delegate – Licensed", Applicant(first_name="Jo", last_name="Hazel", employer_name="Example Clinic")
    ),
    "pharmacist": _SampleUser(
        "Pharmacist", Applicant(first_name="Pat", last_name="Linden", employer_name="Main Street Pharmacy")
    ),
    "investigator": _SampleUser(
        "State Police", Applicant(first_name="Lee", last_name="Rowan", agency_name="Example Troop")
    ),
    "registry": _SampleUser(
        "Medical Marijuana Registry", Applicant(first_name="Chris", last_name="Aspen", agency_name="Registry")
    ),
    "admin": _SampleUser("Admin", Applicant(first_name="Alex", last_name="Willow", employer_name="Program office")),
}
_PHARMACY: Final = Dispenser(
    dea="FM5550137",
    name="Main Street Pharmacy",
    details=DispenserDetails(address="1 Main Street", city="Hartford", state="CT", zip="06103", phone="8605550137"),
)
_PATIENT: Final = Patient(
    last_name="Juniper",
    first_name="Casey",
    date_of_birth=date(1975, 4, 28),
    gender="F",
    address="12 Example Lane",
    city="Hartford",
    state="CT",
    zip="06103",
)
_FILLS: Final = (
    *((days_ago, _OPIOID_NDC, 90) for days_ago in range(90, 0, -29)),
    (40, _BENZODIAZEPINE_NDC, 30),
    (10, _BENZODIAZEPINE_NDC, 30),
)
"""Days ago, product and tablets for 30 days: an opioid, and lately a benzodiazepine with it.

The treatment began 90 days ago, so its review is due today.
"""
_EXPIRING_USER: Final = "pharmacist"
_EXPIRING_PASSWORD_DAYS: Final = 5
SAMPLE_PATIENT: Final = f"{_PATIENT.first_name} {_PATIENT.last_name}, born {format_date(_PATIENT.date_of_birth)}"


def sample_user_address(name: str) -> str:
    """Return the email address of a sample user."""
    return f"{name}@example.org"


async def is_new_store(store: Store) -> bool:
    """Return whether no site has ever run on this store. Any other may have real patients."""
    # Each local site gets the test account, unless it was started with ``--no-samples``.
    has_test_account = await store.read(lambda tx: accounts.get(tx, TEST_ACCOUNT)) is not None
    if has_test_account or await is_without_samples(store):
        return False
    newest_message = await store.read(projection_progress.horizon)
    return not newest_message.seq  # The sequence number is 0 until the first message arrives.


async def add_sample_users(store: Store, programme: ProgramSettings, now: datetime, file: Path) -> None:
    """Publish the terms, and open an account for each group of users. Their passwords go into the file."""
    passwords = {name: f"Try-{secrets.token_hex(6)}-7" for name in _USERS}
    hashes = {name: programme.vault.hash(password) for name, password in passwords.items()}
    today = programme.policy.local_date(now)

    async def store_samples(tx: Transaction) -> None:
        await terms.publish(tx, TERMS_VERSION, today, by=_SAMPLE_ACTOR, now=now, text=_TERMS)
        await terms.accept(tx, TEST_ACCOUNT, TERMS_VERSION, accepted_at=now, now=now)
        for name, user in _USERS.items():
            days_left = _EXPIRING_PASSWORD_DAYS if name == _EXPIRING_USER else programme.policy.password_days
            expires_on = today + timedelta(days=days_left)
            await _open_account(tx, name, user, hashes[name], now, today, expires_on)
        await agencies.record_training(tx, _account_id("investigator"), trained_on=today, by=_SAMPLE_ACTOR, now=now)
        await delegates.request_link(tx, _account_id("delegate"), _account_id("prescriber"), now=now)
        await delegates.decide(tx, _account_id("delegate"), _account_id("prescriber"), "approved", now=now)

    _write_logins(file, passwords)
    await store.write(store_samples)


async def load_sample_logins(store: Store, file: Path) -> Mapping[str, str]:
    """Return the first password of each sample user by name, if this store has them."""
    return _read_logins(file) if await store.read(lambda tx: accounts.get(tx, _account_id("admin"))) else {}


def allow_unregistered_pharmacies(policy: Policy) -> Policy:
    """Return the policy that accepts unregistered pharmacies, as an empty register does, unless the site decides otherwise."""
    # The site has decided if it defers the records of unknown pharmacies, or has set the severity of the check.
    if policy.unknown_dispenser_holds or "R21" in policy.check_severities:
        return policy
    # R21 is the validation check that a record's dispenser is registered. R21.numbers checks that its DEA, NPI and other
    # numbers match the register, and keeps its usual severity.
    severities = {"R21": "off", "R21.numbers": "warning"} | policy.check_severities
    return policy.model_copy(update={"check_severities": severities})


async def send_sample_fills(publisher: Publisher, submitters: tuple[str, ...], today: date) -> None:
    """Register the sample pharmacist's two pharmacies and send the fills of the first, as a gateway does.

    Raises:
        Misconfigured: the workers refused them.
    """
    records = _build_records(_PATIENT, _FILLS, today, first_number=70000)
    pharmacy = DispenserRegistered(
        dea=_PHARMACY.dea,
        name="Main Street Pharmacy",
        dispenser_kind="pharmacy",
        submitters=submitters,  # The broker users that may report for this pharmacy.
        contact_email=sample_user_address("pharmacist"),
    )
    # This is the pharmacy in the quickstart's file, which the portal accepts only from one of its contacts.
    quickstart_pharmacy = pharmacy.model_copy(
        update={"dea": "AB1234563", "npi": "1234567893", "ncpdp": "0700004", "name": "Example Pharmacy"}
    )
    fills = DispensationRecordsSubmitted(transaction="sample-fills", records=records)
    for message in (pharmacy, quickstart_pharmacy, fills):
        reply = await publisher.ask(message)
        if reply.status != "accepted":
            raise Misconfigured(f"{message.kind} was not accepted ({reply.code}).")


def build_unsent_fills(today: date) -> DispensationRecordsSubmitted:
    """Return four monthly fills for a new patient of the sample prescriber. They make a review due tomorrow."""
    patient = _PATIENT.model_copy(
        update={
            "last_name": "Spruce",
            "first_name": "Morgan",
            "date_of_birth": date(1968, 9, 3),
            "address": "5 Sample Road",
        }
    )
    fills = [(days_ago, _OPIOID_NDC, 60) for days_ago in (89, 60, 30, 1)]
    records = _build_records(patient, fills, today, first_number=80000)
    return DispensationRecordsSubmitted(transaction=f"fills-{today}", records=records)


def _build_records(
    patient: Patient, fills: Iterable[tuple[int, str, int]], today: date, *, first_number: int
) -> tuple[Record, ...]:
    """Return the sample pharmacy's records for fills in the format of ``_FILLS``, with consecutive prescription numbers."""
    doctor = _USERS["prescriber"].form
    prescriber = Prescriber(
        dea=doctor.dea_number, npi=doctor.npi, last_name=doctor.last_name, first_name=doctor.first_name
    )
    records = []
    for number, (days_ago, product, tablets) in enumerate(fills, first_number):
        values = {
            "dispenser": _PHARMACY,
            "patient": patient,
            "prescriber": prescriber,
            "prescription_number": str(number),
            "written_on": today - timedelta(days=days_ago + 1),
            "filled_on": today - timedelta(days=days_ago),
            "refills_authorized": 0,
            "fill_number": 0,  # The original fill, not a refill.
            "product_id": product,
            "quantity": Decimal(tablets),
            "days_supply": 30,
            "payment_type": "04",  # the ASAP code for commercial insurance
            "dosage_units": "01",  # the ASAP code for "each"
        }
        records.append(Record.model_validate(values))
    return tuple(records)


async def _open_account(
    tx: Transaction, name: str, user: _SampleUser, password_hash: str, now: datetime, today: date, expires_on: date
) -> None:
    message = RegistrationSubmitted(
        registration_id=_account_id(name),
        email=sample_user_address(name),
        password=PLACEHOLDER_PASSWORD,
        role=user.role,
        applicant=user.form,
        consent=Consent(terms_version=TERMS_VERSION, agreed_at=now),
    )
    await open_approved_account(
        tx, message, password_hash, by=_SAMPLE_ACTOR, now=now, set_on=today, expires_on=expires_on
    )


def _write_logins(file: Path, passwords: Mapping[str, str]) -> None:
    file.unlink(missing_ok=True)
    write_owner_only_file(file, "".join(f"{name} {password}\n" for name, password in passwords.items()))


def _read_logins(file: Path) -> Mapping[str, str]:
    lines = file.read_text().splitlines() if file.is_file() else []
    return {name: password for name, _, password in (line.partition(" ") for line in lines)}


def _account_id(name: str) -> str:
    return f"SAMPLE-{name.upper()}"
