"""Compare what people can do, and the administrators' tasks about them, with what the story has decided."""

from collections.abc import Awaitable, Callable, Iterator, Sequence
from typing import Any, NamedTuple

from messages.account import AccountEmailChangeConfirmed, AccountLoginAttempted
from messages.approval import ApprovalAdministratorDecided
from messages.dispensation import DispensationZeroReported
from messages.history import HistoryReportReopened, HistoryRequested
from messages.message import Message
from tests.access import exceptions
from tests.access.bans import check_bans
from tests.access.cast import CASE_NUMBER, PATIENT, POLICE, Account, Pharmacy
from tests.access.email_checks import check_assurances, check_last_emails, check_links
from tests.access.story import Story, Subjects
from tests.access.waits import check_waits
from tests.correction.site import StepFailed
from tests.helpers.authenticator import generate_code
from tests.simulation.story.cast import EXAMINER
from tests.simulation.story.script import CHIEF, on

Check = Callable[[Story, Subjects], Awaitable[list[str]]]
"""Returns a sentence for each thing that is wrong about these accounts and pharmacies."""

_NEW_PATIENT = PATIENT | {"last_name": "Nobody", "date_of_birth": on(-9000)}
"""A search that finds no fills needs the same permissions, and is quicker."""


class Probe(NamedTuple):
    """A real request, which must be accepted exactly if the story has no reason against it."""

    who: object
    action: str
    reasons_against: Sequence[str]
    kind: type[Message]
    fields: dict[str, Any]


async def check_access(story: Story, subjects: Subjects) -> list[str]:
    """Try each probe, and roll it back. It would otherwise count toward a lockout or a complaint."""
    problems = []
    for probe in _list_probes(story, subjects):
        code = await story.site.try_out(story.site.write(probe.kind, **probe.fields))
        if code is None and probe.reasons_against:
            problems.append(f"{probe.who} can {probe.action}, although {' and '.join(probe.reasons_against)}.")
        if code is not None and not probe.reasons_against:
            problems.append(f"{probe.who} cannot {probe.action} ({code}), although the story gave no reason.")
    return problems


async def check_tasks(story: Story, subjects: Subjects) -> list[str]:
    """Compare the administrators' tasks about eligibility with the events that should open and end them."""
    accounts = [account for account in story.cast.accounts if account in subjects and account.exists]
    officers = [account for account in accounts if account.work == "officer"]
    return [
        *await _compare_tasks(story, "users-who-may-no-longer-be-eligible", accounts, _has_reported_leaving),
        *await _compare_tasks(story, "users-no-longer-on-their-agencys-roster", officers, story.cast.has_left_roster),
    ]


CHECKS: Sequence[Check] = (
    check_access,
    check_bans,
    check_tasks,
    check_waits,
    check_last_emails,
    check_links,
    check_assurances,
)
"""These run after each step for those whom it has touched, and at the end for everyone."""


async def run_checks(story: Story, subjects: Subjects) -> None:
    problems = [problem for check in CHECKS for problem in await check(story, subjects)]
    if problems:
        raise StepFailed(" ".join(problems))
    story.end_check()


def _has_reported_leaving(account: Account) -> bool:
    return account.has_reported_leaving.value


async def _compare_tasks(
    story: Story, section: str, accounts: Sequence[Account], needs_task: Callable[[Account], bool]
) -> list[str]:
    if not accounts:
        return []
    listed_ids = await story.site.list_tasks(section)
    return [
        f"{account} is {'missing from' if needs_task(account) else 'wrongly in'} the tasks '{section}'."
        for account in accounts
        if needs_task(account) != (account.account_id in listed_ids)
    ]


def _list_probes(story: Story, subjects: Subjects) -> Iterator[Probe]:
    for account in story.cast.accounts:
        if account in subjects and account.stage.value != "unknown":
            yield from _probe_sign_in(story, account)
            yield from _probe_address_link(story, account)
            yield from _probe_approval(story, account)
            yield from _probe_patients(story, account)
        for supervisor in account.links:
            if account in subjects or (supervisor in subjects and account.exists):
                yield _probe_delegate(account, supervisor)
    for name, pharmacy in story.cast.pharmacies.items():
        if pharmacy in subjects or any(subject.name == name for subject in subjects):
            yield from _probe_pharmacy(story, pharmacy)


def _probe_sign_in(story: Story, account: Account) -> Iterator[Probe]:
    password, seed = account.password.value, account.authenticator.value
    if password is None:
        return
    reasons = account.restrictions
    if exceptions.has_password_expired(password.set_on, story.site.today):
        reasons.append("the password has expired")
    code = seed and generate_code(seed, story.site.clock.now)
    fields = {"address": account.address.value, "password": password.text, "code": code}
    yield Probe(account, "sign in", reasons, AccountLoginAttempted, fields)
    if seed and not reasons:
        yield Probe(
            account, "sign in without a code", ["MFA is set up"], AccountLoginAttempted, fields | {"code": None}
        )


def _probe_address_link(story: Story, account: Account) -> Iterator[Probe]:
    link = account.address_link
    if link is None or exceptions.has_link_expired(link.sent_at, story.site.clock.now):
        return
    reasons = [] if account.is_active else ["the account is not active"]
    if account.requested_address.value != link.address:
        reasons.append("the link was used, or a later change has ended it")
    change_id, token = story.site.find_link(link.address, "confirm-address")
    fields = {"change_id": change_id, "token": token}
    yield Probe(account, f"move to {link.address}", reasons, AccountEmailChangeConfirmed, fields)


def _probe_approval(story: Story, account: Account) -> Iterator[Probe]:
    if not account.exists:
        reasons = story.cast.list_obstacles(account) if account.is_applicant else ["the registration has ended"]
        fields = {"registration_id": account.account_id, "administrator": CHIEF, "decision": "approve"}
        yield Probe(account, "be approved", reasons, ApprovalAdministratorDecided, fields)


def write_search(account: Account, request_id: str, patient: dict[str, Any]) -> dict[str, Any]:
    """Return the fields of a search, as the account's role requires them."""
    fields = {"request_id": request_id, "requester": account.account_id, "patient": patient}
    if account.work != "officer":
        return fields | {"is_current_patient": True}
    died_on = on(-2) if account.role.value == EXAMINER else None
    return fields | {"case_number": CASE_NUMBER, "date_of_death": died_on, "reason": "An investigation"}


def _probe_patients(story: Story, account: Account) -> Iterator[Probe]:
    reasons = account.restrictions
    if account.work == "officer" and not account.is_trained.value:
        reasons.append("the training is missing")
    if account.work == "officer" and not account.has_case.value:
        reasons.append("no case is open")
    if account.role.value != POLICE and story.cast.has_left_roster(account):  # An examiner's search returns a report.
        reasons.append("the roster lacks the user")
    if account.work != "delegate":
        yield Probe(account, "search", reasons, HistoryRequested, write_search(account, "probe", _NEW_PATIENT))
    if report := account.report:
        reasons = [*reasons, "the access to it has ended"] if report.has_ended else reasons
        reasons = [*reasons, "the roster lacks the user"] if story.cast.has_left_roster(account) else reasons
        fields = {"request_id": report.request_id, "requester": account.account_id, "reason": "A second look"}
        yield Probe(account, f"open the report {report.request_id}", reasons, HistoryReportReopened, fields)


def _probe_delegate(delegate: Account, supervisor: Account) -> Probe:
    reasons = delegate.restrictions + supervisor.restrictions
    if delegate.links[supervisor].value != "approved":
        reasons.append("they have no approved link")
    if not supervisor.roles_file.allows_delegates:
        reasons.append("the roles file allows no delegates")
    fields = write_search(delegate, "probe", _NEW_PATIENT) | {"on_behalf_of": supervisor.account_id}
    return Probe(delegate, f"search for {supervisor}", reasons, HistoryRequested, fields)


def _probe_pharmacy(story: Story, pharmacy: Pharmacy) -> Iterator[Probe]:
    action = f"submit for {pharmacy}"
    fields = {"dispenser": pharmacy.dea, "from_on": story.site.today, "to_on": story.site.today}
    for submitter, is_allowed in pharmacy.submitters.items():
        reasons = [] if is_allowed.value else ["it is not a submitter"]
        yield Probe(f"The {submitter}", action, reasons, DispensationZeroReported, fields | {"broker_user": submitter})
    for address in pharmacy.mailboxes:
        reasons = _list_bans(story, pharmacy) if address == pharmacy.contact.value else ["it is not the contact"]
        yield Probe(address, action, reasons, DispensationZeroReported, fields | {"contact": address})


def _list_bans(story: Story, pharmacy: Pharmacy) -> list[str]:
    """Return why the contact is barred. If an open account has the address now, its former holders do not count (rule 20)."""
    address = pharmacy.contact.value
    holders = [account for account in story.cast.accounts if account.exists and address in account.addresses]
    present_holders = [account for account in holders if account.is_open and account.address.value == address]
    if pharmacy.vacated_contact and not present_holders:
        return ["its holder has moved to another address"]
    if not present_holders and any(account.address.value == address for account in holders):
        return ["its holder's account is closed"]
    return [f"{account} is barred" for account in present_holders or holders if account.is_barred(story.site.today)]
