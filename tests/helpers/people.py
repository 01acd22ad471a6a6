"""Write people with accounts directly to a store, for tests of what they may do."""

import zlib
from datetime import UTC, date, datetime
from functools import cache

from messages.registration import Applicant, Consent, RegistrationSubmitted
from messages.values.identifiers import dea_is_valid, npi_is_valid
from notifier.address import Sender
from notifier.render import Renderer
from store.accounts import accounts, delegates
from store.contract import Store, Transaction
from store.registration import registrations

OPENED = datetime(2025, 12, 1, 15, 0, tzinfo=UTC)
PRESCRIBER = "Physician (MD/DO)"
RESIDENT = "Medical Resident with Prescriptive Authority"
DELEGATE = "Prescriber Delegate – Licensed"
OFFICER = "State Police"


def own_numbers(name: str) -> dict[str, str]:
    """Return a valid DEA number and NPI that depend on a name, because no two accounts may share one."""
    stem = zlib.crc32(name.encode())
    deas, npis = (
        (f"FC{stem % 10**6:06}{digit}" for digit in range(10)),
        (f"1{stem % 10**8:08}{digit}" for digit in range(10)),
    )
    return {"dea_number": next(filter(dea_is_valid, deas)), "npi": next(filter(npi_is_valid, npis))}


async def apply(store: Store, name: str, role: str, **form: str) -> None:
    """Store a registration of ``name@example.org`` that waits for an administrator."""
    message = RegistrationSubmitted(
        registration_id=name,
        email=f"{name.lower()}@example.org",
        password=f"k1.{'A' * 64}",
        role=role,
        applicant=Applicant.model_validate({"first_name": "Sam", "last_name": f"Sample {name}"} | form),
        consent=Consent(terms_version="2026-01", agreed_at=OPENED),
    )
    await store.write(
        lambda tx: registrations.insert(
            tx, message, role=role, state="administrator", password_hash="none", verification_hash="none",
            verification_ends_at=OPENED, now=OPENED, seq=0,
        )
    )  # fmt: skip


async def open_account(
    store: Store,
    name: str,
    role: str = PRESCRIBER,
    *,
    last_name: str = "",
    dea: str = "",
    npi: str = "",
    ncpdp: str = "",
    institution: str = "",
    suffix: str = "",
    specialty: str = "",
) -> None:
    """Open an active account for ``name@example.org`` with this role and these numbers."""
    form = {
        "last_name": last_name,
        "dea_number": dea,
        "npi": npi,
        "ncpdp": ncpdp,
        "institution_dea_number": institution,
        "institution_dea_suffix": suffix,
        "specialty": specialty,
    }
    await apply(store, name, role, **{field: value for field, value in form.items() if value})

    async def unit(tx: Transaction) -> None:
        known = await registrations.get(tx, name)
        assert known is not None
        assert await registrations.decide(tx, known, "approved", now=OPENED, by="a@example.org", reason=None)
        await accounts.open_account(
            tx, known, password_set_on=date(2025, 12, 1), expires_on=date(2030, 1, 1), now=OPENED
        )

    await store.write(unit)


async def link(store: Store, delegate: str, supervisor: str) -> None:
    """Link the delegate to the supervisor."""

    async def unit(tx: Transaction) -> None:
        assert await delegates.request_link(tx, delegate, supervisor, now=OPENED)
        assert await delegates.decide(tx, delegate, supervisor, "approved", now=OPENED)

    await store.write(unit)


# The programme in whose name the tests write.


SENDER = Sender(
    from_address="pmp@example.org",
    from_name="Sample PMP",
    contact_name="Sample Program Office",
    contact_email="office@example.org",
    contact_phone="860-555-0100",
    programme_name="Sample Prescription Monitoring Program",
    programme_short="SPMP",
    portal_url="https://portal.example.org",
)


@cache
def example_renderer() -> Renderer:
    """Return the renderer that all tests share. It compiles each template once, which takes longer than most tests."""
    return Renderer(SENDER)
