"""For each section of the administrators' task list: which of its rows are true, and the remedy that the section names."""

from collections.abc import Awaitable, Callable, Collection, Mapping
from dataclasses import dataclass
from itertools import groupby

from messages import account as a
from messages.approval import ApprovalAdministratorDecided, ApprovalFollowedUp, DoneTask
from messages.conduct import ConductOutcomeRecorded
from messages.dispensation import DispensationZeroReported
from messages.dispenser import DispenserErrorsClosed, DispenserRegistered, DispenserSenderContactSet, ErrorsOfFile
from messages.history import HistoryRequestDecided
from messages.lists.today import TodayRow, TodaySection
from messages.patient import PatientMergeDeclined
from messages.ticket import TicketResolved
from tests.helpers.databases import rows
from tests.simulation.closing.facts import Facts
from tests.simulation.errands.accounts import set_new_address
from tests.simulation.office import ErrandOffice, expect_equal
from tests.simulation.sent import Submission
from tests.simulation.story.desk import STAFF
from tests.simulation.story.script import CHIEF

_CALLED = {"administrator": CHIEF, "reason": "I called them."}


@dataclass(frozen=True, slots=True)
class Task:
    """One row of the task list, and the means to deal with it."""

    office: ErrandOffice
    facts: Facts
    section: TodaySection
    row: TodayRow

    @property
    def reference(self) -> str:
        return self.row.reference or ""

    async def look_up(self, table: str, columns: str, key: str) -> tuple[str, ...]:
        """Return columns of the record that the row links to."""
        (found,) = await rows(
            self.office.stage.store, f"SELECT {columns} FROM {table} WHERE {key} = '{self.reference}'"
        )
        return found


async def _reference(task: Task) -> str:
    return task.reference


@dataclass(frozen=True, slots=True)
class Section:
    remedy: Callable[[Task], Awaitable[object]] | None = None
    truth: Callable[[Facts], Collection[str]] = lambda _: ()
    """Returns the subjects that may be listed, besides those that the story has noted in ``Script.tasks``."""
    subject: Callable[[Task], Awaitable[str]] = _reference
    """Returns what a row is about, by the name that the story uses."""


async def _task_key(task: Task) -> str:
    return task.row.task.key


async def _ticket_id(task: Task) -> str:
    (ticket_id,) = await task.look_up("tickets", "ticket_id", key="number")
    return ticket_id


async def _complaint(task: Task) -> str:
    """Return the complaint's ID, or the user if the system opened it."""
    case_id, occasion, account_id = await task.look_up(
        "conduct_cases", "case_id, occasion, account_id", key="reference"
    )
    return account_id if occasion else case_id


async def _file_or_dispenser(task: Task) -> str:
    """Return the file's name, or the dispenser if the task is about days that the file skipped."""
    files = await task.office.read_list("uncorrected_files", only=task.reference)
    is_about_days = task.row.text.startswith("no data reported")
    return files[0].number if is_about_days else files[0].file_name


async def _mark_as_done(task: Task) -> None:
    done = DoneTask(key=task.row.task.key, newest=task.row.task.newest)
    await task.office.send(ApprovalFollowedUp(section=task.section.follow_up, tasks=(done,), administrator=CHIEF))


async def _reject_registration(task: Task) -> None:
    await task.office.send(ApprovalAdministratorDecided(registration_id=task.reference, decision="reject", **_CALLED))


async def _approve_change(task: Task) -> None:
    change_id = [
        one.change_id for one in task.facts.messages(a.AccountDeaNumberRequested) if one.account_id == task.reference
    ]
    await task.office.send(
        a.AccountChangeDecided(account_id=task.reference, change_id=change_id[-1], decision="approve", **_CALLED)
    )


async def _deactivate(task: Task) -> None:
    await task.office.send(a.AccountDeactivated(account_id=task.reference, ground="not_eligible", **_CALLED))


async def _keep_account(task: Task) -> None:
    await task.office.send(a.AccountEligibilityKept(account_id=task.reference, administrator=CHIEF))


async def _get_a_working_address(task: Task) -> None:
    if task.reference:
        await set_new_address(task.office, task.reference)
    else:
        await _mark_as_done(task)


async def _resolve_ticket(task: Task) -> None:
    await task.office.send(TicketResolved(ticket_id=await _ticket_id(task), actor=STAFF, resolution="It works again."))


async def _close_complaint(task: Task) -> None:
    (case_id,) = await task.look_up("conduct_cases", "case_id", key="reference")
    await task.office.send(ConductOutcomeRecorded(case_id=case_id, actor=CHIEF, outcome="substantiated"))


async def _approve_request(task: Task) -> None:
    await task.office.send(HistoryRequestDecided(request_id=task.reference, administrator=CHIEF, decision="approve"))


async def _keep_as_one_patient(task: Task) -> None:
    await task.office.send(PatientMergeDeclined(proposal=int(task.reference), **_CALLED))


async def _decline_matches(task: Task) -> None:
    """The task only counts the matches, so check here that each is a pair that the story made alike."""
    for proposal in await task.office.read_proposals():
        if proposal.kind == "merge":
            expect_equal("last names in a possible match", len({person.last_name for person in proposal.persons}), 1)
            await task.office.send(PatientMergeDeclined(proposal=proposal.no, **_CALLED))


async def _report_missing_days(task: Task) -> None:
    """After the call, the dispenser sends a zero report for each period that the story knows to be missing."""
    days = task.facts.unreported_days()[task.reference]
    for _, numbered in groupby(enumerate(days), key=lambda pair: pair[1].toordinal() - pair[0]):
        period = [day for _, day in numbered]
        report = DispensationZeroReported(dispenser=task.reference, from_on=period[0], to_on=period[-1])
        meaning = Submission("", task.reference, task.office.now, zero=(period[0], period[-1]))
        is_chain = any(one.chain for one in task.office.cast.dispensers if one.dea == task.reference)
        await task.office.send(report, sender="chain" if is_chain else "gateway", handed=meaning)


async def _close_errors(task: Task) -> None:
    for file in await task.office.read_list("uncorrected_files", only=task.reference):
        errors = (ErrorsOfFile(file=file.file, number=file.number, problem=file.problem),)
        await task.office.send(DispenserErrorsClosed(errors=errors, nothing_dispensed=bool(file.gaps), **_CALLED))


async def _set_sender_contact(task: Task) -> None:
    address = "files@chain.example.org"
    await task.office.send(DispenserSenderContactSet(administrator=CHIEF, sender=task.reference, contact_email=address))


def _dispensers_with_other_senders(facts: Facts) -> set[str]:
    """Return the dispensers for which a sender has submitted without being registered for them."""
    submitters = {entry.dea: entry.submitters for entry in facts.messages(DispenserRegistered)}
    submissions = [(sent.handed.dispenser, sent.sender) for sent in facts.played.sent if sent.handed]
    return {dispenser for dispenser, sender in submissions if sender not in submitters.get(dispenser, ())}


_REGISTRATIONS = Section(_reject_registration, Facts.waiting_applicants)

SECTIONS: Mapping[str, Section] = {
    "Registrations overdue for review": _REGISTRATIONS,
    "Registrations past the target review date": _REGISTRATIONS,
    "Pending registrations": _REGISTRATIONS,
    "Pending account changes": Section(_approve_change),
    "Open complaints": Section(_close_complaint, Facts.open_complaints, _complaint),
    "Overdue submissions": Section(_report_missing_days, Facts.dispensers_with_unreported_days),
    "Overdue submissions from low-volume dispensers": Section(
        _report_missing_days, Facts.dispensers_with_unreported_days
    ),
    "Submissions with uncorrected errors": Section(
        _close_errors,
        lambda facts: facts.files_with_missing_records() | facts.dispensers_with_unreported_days(),
        _file_or_dispenser,
    ),
    "Submissions rejected from unauthorized submitters": Section(_mark_as_done, _dispensers_with_other_senders),
    "File status reports with no recipient": Section(_set_sender_contact),
    "Users no longer on their agency's roster": Section(_deactivate, Facts.users_who_left_their_agency),
    "Users who may no longer be eligible": Section(_keep_account, Facts.users_who_left_their_job),
    "Prescribers without an account": Section(_mark_as_done, Facts.csp_numbers_without_a_user, _task_key),
    "CSP registrations to verify": Section(_mark_as_done),
    "License list": Section(),  # The month's lists are old, until an errand loads a current one.
    "Pending law enforcement requests": Section(_approve_request),
    "Possible patient mix-ups": Section(_keep_as_one_patient),
    "Possible patient matches": Section(_decline_matches),
    "Patient alerts to review": Section(_mark_as_done, Facts.posted_alerts),
    "Denied patient searches": Section(_mark_as_done, Facts.users_with_denied_searches),
    "Prescribers with no matching PMP search": Section(_mark_as_done, Facts.prescribers_who_did_not_search, _task_key),
    "Tickets awaiting the help desk": Section(_resolve_ticket, Facts.unresolved_tickets, _ticket_id),
    "Undeliverable email addresses": Section(_get_a_working_address, Facts.users_without_a_mailbox),
    "Pharmacies whose emails bounce": Section(_mark_as_done, Facts.pharmacies_without_a_mailbox),
}
"""By title. The ordinary month gives no cause for any other section."""
