"""Changes of accounts, multi-factor authentication, and sessions (rules 120 to 125)."""

from dataclasses import replace

from messages import account as a
from messages import session as s
from tests.helpers.authenticator import generate_code
from tests.simulation.errands import errand
from tests.simulation.office import ErrandOffice, expect_equal
from tests.simulation.story.accounts import NEW_TERMS_DAY
from tests.simulation.story.cast import NURSE, PHARMACIST, PHYSICIAN, Person, with_check, with_npi
from tests.simulation.story.joining import Steps, form
from tests.simulation.story.script import CHIEF, DEPUTY, SEALED

_SEED = "GEZDGNBVGY3TQOJQGEZDGNBVGY3TQOJQ"
_RECOVERY_CODES = tuple(f"ABCD-EFGH-JKLM-NPQ{letter}" for letter in "ABCDEFGHJK")


@errand
async def change_a_role(office: ErrandOffice) -> None:
    nurse = await office.join(NURSE)
    change = {"account_id": nurse.registration_id, "change_id": "NEW-ROLE"}
    await office.send(a.AccountRoleRequested(**change, role=PHYSICIAN, applicant=form(replace(nurse, role=PHYSICIAN))))
    await office.send(a.AccountChangeDecided(**change, administrator=CHIEF, decision="approve"))


@errand
async def request_a_second_dea_number(office: ErrandOffice) -> None:
    """The doctor withdraws a request with the wrong number. The right one is left for the next day."""
    account_id = (await office.join(PHYSICIAN)).registration_id
    wrong, right = with_check("BS", 4711), with_check("BS", 4712)
    await office.send(a.AccountDeaNumberRequested(account_id=account_id, change_id="WRONG-DEA", dea_number=wrong))
    await office.send(a.AccountChangeWithdrawn(account_id=account_id, change_id="WRONG-DEA"))
    await office.send(a.AccountDeaNumberRequested(account_id=account_id, change_id="RIGHT-DEA", dea_number=right))
    office.expect_task("Pending account changes", account_id)


@errand
async def correct_an_npi(office: ErrandOffice) -> None:
    account_id = (await office.join(PHYSICIAN)).registration_id
    correction = a.AccountCorrected(account_id=account_id, administrator=CHIEF, npi=with_npi(4711), reason="A typo.")
    started = await office.send(correction)
    change_id = started.result["change_id"]
    await office.send(
        a.AccountChangeDecided(account_id=account_id, change_id=change_id, administrator=DEPUTY, decision="approve")
    )


@errand
async def move_a_user_to_a_new_address(office: ErrandOffice) -> None:
    await set_new_address(office, (await office.join(PHARMACIST)).registration_id)


async def set_new_address(office: ErrandOffice, account_id: str) -> None:
    """One administrator enters the address, the user opens its link, and another administrator approves."""
    address = f"moved.{account_id}@people.example.org".lower()
    change = {"account_id": account_id, "change_id": f"MOVE-{account_id}"}
    await office.send(a.AccountEmailChangeStarted(**change, administrator=CHIEF, new_email=address, reason="Called."))
    await office.send(a.AccountEmailChangeConfirmed(change_id="unknown", token=SEALED), link="newest", link_of=address)
    await office.send(a.AccountChangeDecided(**change, administrator=DEPUTY, decision="approve"))


@errand
async def lose_a_phone(office: ErrandOffice) -> None:
    """A user sets up MFA, loses the phone, signs in with a recovery code, and has MFA reset."""
    user = await office.join(PHARMACIST)
    session = s.session_hash("the browser of a user without a phone")
    secrets = {"seed": _SEED, "code": generate_code(_SEED, office.now), "recovery_codes": " ".join(_RECOVERY_CODES)}
    await office.send(
        a.AccountFactorAdded(account_id=user.registration_id, **dict.fromkeys(secrets, SEALED)), secrets=secrets
    )
    login = a.AccountLoginAttempted(address=user.email, password=SEALED, session=session)
    await office.send(login, password=user.password, refused_with="code_required")
    await office.send(s.SessionCodeEntered(session=session, code=SEALED), secrets={"code": _RECOVERY_CODES[0]})
    await office.send(s.SessionEnded(session=session))
    await office.send(a.AccountFactorRemoved(account_id=user.registration_id, administrator=CHIEF, reason="Called."))


@errand
async def sign_in_by_link(office: ErrandOffice) -> None:
    contact = office.cast.dispensers[0].contact
    await office.send(s.SessionLinkRequested(address=contact))
    opened = s.SessionLinkOpened(link_id="unknown", token=SEALED, session=s.session_hash("the contact's browser"))
    await office.send(opened, link="newest", link_of=contact)


@errand
async def launch_from_an_ehr(office: ErrandOffice) -> None:
    doctor = await office.join(PHYSICIAN)
    version = await _launch(office, doctor, "LAUNCH-1")
    expect_equal("the terms that a launch shows", version, "2025-11" if office.day >= NEW_TERMS_DAY else None)
    if version:
        await office.send(
            a.AccountTermsAccepted(account_id=doctor.registration_id, version=version, accepted_at=office.now)
        )
    expect_equal("the terms that the next launch shows", await _launch(office, doctor, "LAUNCH-2"), None)


async def _launch(office: ErrandOffice, doctor: Person, request_id: str) -> str | None:
    """Start a launch, and return the version of the terms that its user must accept first."""
    launch = s.SessionLaunched(
        session=s.session_hash(request_id), request_id=request_id, ehr="example", subject="u-17",
        identifiers=(s.UserIdentifier(system="http://hl7.org/fhir/sid/us-npi", value=doctor.npi),),
    )  # fmt: skip
    return (await office.send(launch)).result["user"].get("terms_to_accept")


@errand
async def leave_a_registration_for_tomorrow(office: ErrandOffice) -> None:
    applicant, steps = office.cast.person(PHARMACIST), Steps(office.script)
    steps.submit(applicant, office.day, "09:00")
    steps.verify(applicant, office.day, "09:30")
    steps.send(applicant, office.day, "10:00")
    await office.send_script()
    office.expect_task("Pending registrations", applicant.registration_id)
