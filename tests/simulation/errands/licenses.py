"""The registrations of three prescribers expire together, while the license list is old (rules 6 and 21)."""

from datetime import timedelta

from messages.account import AccountRenewalRecorded
from messages.import_ import ImportedLicense, ImportLicenses, ImportLicensesFinished
from tests.helpers.databases import rows
from tests.simulation.errands import errand
from tests.simulation.office import ErrandOffice, expect_equal
from tests.simulation.story.cast import PHYSICIAN, Person
from tests.simulation.story.joining import Steps
from tests.simulation.story.script import CHIEF, on


@errand
async def outlive_a_license_list(office: ErrandOffice) -> None:
    """One has renewed, one has not, and the new list lacks the third, whom an administrator must check."""
    doctors = renewed, retired, omitted = [await office.join(PHYSICIAN) for _ in range(3)]
    await _load(office, [_row(office, doctor, expires_in=-40, days_old=90) for doctor in doctors])
    expect_equal("states with the old list", await _read_states(office, doctors), ["active"] * 3)
    others = await _list_other_users(office, doctors)
    await _load(office, [_row(office, renewed, expires_in=690), _row(office, retired, expires_in=-40), *others])
    expect_equal("states with the new list", await _read_states(office, doctors), ["active", "suspended", "active"])
    expect_equal("unconfirmed expirations", await _read_unconfirmed(office), [omitted.registration_id])
    await office.send(
        AccountRenewalRecorded(
            account_id=omitted.registration_id, administrator=CHIEF, expires_on=on(office.day + 690), reason="I called."
        )
    )
    expect_equal("unconfirmed expirations after the renewal", await _read_unconfirmed(office), [])


@errand
async def apply_with_a_revoked_registration(office: ErrandOffice) -> None:
    applicant, steps = office.cast.person(PHYSICIAN), Steps(office.script)
    await _load(office, [ImportedLicense(csp_number=applicant.csp, status="revoked")])
    steps.submit(applicant, office.day, "09:00")
    await office.send_script()
    (registration,) = await office.read_list("registrations", only=applicant.registration_id)
    expect_equal("fields with a warning", [warning.field for warning in registration.warnings], ["csp_number"])


def _row(office: ErrandOffice, doctor: Person, *, expires_in: int, days_old: int = 0) -> ImportedLicense:
    as_of = office.now - timedelta(days=days_old)
    return ImportedLicense(csp_number=doctor.csp, status="active", expires_on=on(office.day + expires_in), as_of=as_of)


async def _list_other_users(office: ErrandOffice, doctors: list[Person]) -> list[ImportedLicense]:
    """Return the rows of the other active users. The list lacks the one of an earlier errand's undated list, who is a task."""
    licenses = []
    for account_id, number, source, listed_on in await rows(
        office.stage.store,
        "SELECT account_id, held.number_key, source, listed_on FROM accounts JOIN held_credentials AS held USING (account_id) "
        "LEFT JOIN credentials USING (credential, match_key) WHERE credential = 'csp' AND state = 'active' ORDER BY 1",
    ):
        if source == "list" and not listed_on:
            office.expect_task("CSP registrations to verify", account_id)
        elif all(account_id != doctor.registration_id for doctor in doctors):
            licenses.append(ImportedLicense(csp_number=number, status="active", as_of=office.now))
    return licenses


async def _load(office: ErrandOffice, licenses: list[ImportedLicense]) -> None:
    await office.send(ImportLicenses(rows=tuple(licenses)))
    await office.send(ImportLicensesFinished())


async def _read_states(office: ErrandOffice, doctors: list[Person]) -> list[str]:
    return [(await office.read_list("accounts", only=doctor.registration_id))[0].state for doctor in doctors]


async def _read_unconfirmed(office: ErrandOffice) -> list[str]:
    title = "Expired registrations that no license list has confirmed"
    return [
        row.reference for section in await office.read_list("today") if section.title == title for row in section.rows
    ]
