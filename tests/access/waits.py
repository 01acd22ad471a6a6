"""Check that whenever something has waited for eight days, somebody who can act has an open task or has been reminded."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta

from tests.access.cast import ADMINISTRATORS, Account, Cast
from tests.access.story import Story, Subjects

_PATIENCE = timedelta(days=8)
_FIRST_EMAILS = timedelta(hours=12)
"""The emails that come this soon announce a wait, and are no reminders."""


@dataclass(frozen=True, slots=True)
class _Wait:
    """Something that waits for a person. An administrator's task about it is always enough."""

    what: str
    reference: str
    """The ID under which the Dashboard would list it."""
    page: str | None
    """The page that such a task opens, if administrators can act."""
    step: object = None
    """The eight days begin again when this changes."""
    user: Account | None = None
    """The user who has the next step, if there is one."""
    reminders: Sequence[str] = ()
    """The templates that would remind that user."""
    asked_at: datetime | None = None
    """When that user was first asked, if the wait can pause. The email with which it resumes is a reminder."""


async def check_waits(story: Story, _: Subjects) -> list[str]:
    """Note when each wait and its present step began, and look for a task or a reminder once that is eight days ago."""
    now = story.site.clock.now
    waits = list(_list_waits(story.cast))
    keys = [key for wait in waits for key in (wait.what, wait)]
    story.waiting_since = {key: story.waiting_since.get(key, now) for key in keys}
    problems = []
    for wait in waits:
        days = story.site.today - story.site.programme.policy.local_date(story.waiting_since[wait])
        is_due = days >= _PATIENCE and story.have_jobs_just_run
        if is_due and not await _is_attended(story, wait, since=story.waiting_since[wait.what]):
            problems.append(f"{wait.what} has waited for {days.days} days without a task or a reminder.")
    return problems


async def _is_attended(story: Story, wait: _Wait, since: datetime) -> bool:
    addresses = wait.user.addresses if wait.user else ()
    earliest = max((wait.asked_at or since) + _FIRST_EMAILS, since - _FIRST_EMAILS)
    emails = (email for email in story.site.mail_server.emails if email.queued_at > earliest)
    if any(email.template in wait.reminders and email.recipient in addresses for email in emails):
        return True
    for administrator in ADMINISTRATORS:
        if wait.page and wait.reference in await story.site.list_open_tasks(administrator, page=wait.page):
            return True
    return False


def _list_waits(cast: Cast) -> Iterator[_Wait]:
    for account in cast.accounts:
        if account.is_applicant:
            yield _describe_registration(cast, account)
        if account.is_active:
            yield from _list_users_waits(cast, account)
        if account.is_applicant or account.is_active:
            yield from _list_link_requests(account)
        if account.ticket and account.ticket.turn.value == "help desk":
            yield _Wait(f"The ticket {account.ticket.number}", account.ticket.number, "admin_ticket")
    for reference, is_open in cast.complaints.items():
        if is_open:
            yield _Wait(f"The complaint {reference}", reference, "admin_conduct")


def _describe_registration(cast: Cast, applicant: Account) -> _Wait:
    verdict_no = applicant.photo_id.value and applicant.photo_id.value.is_accepted.no
    requests = (applicant.photo_id.no, verdict_no, applicant.has_question.no, *applicant.list_supervisors("asked"))
    step = (*cast.list_obstacles(applicant), *requests)
    what = f"{applicant}'s registration"
    return _Wait(what, applicant.account_id, "admin_registration", step, applicant, ("registration.reminder",))


def _list_users_waits(cast: Cast, user: Account) -> Iterator[_Wait]:
    if request := user.change.value:
        what = f"{user}'s request {request.change_id} for the {request.text}"
        step = tuple(cast.list_missing_approvals(user))
        yield _Wait(what, user.account_id, "admin_change", step, user, ("account.change_incomplete",))
    if user.work == "officer" and not user.is_trained.value:
        yield _Wait(f"{user}'s training", user.account_id, "admin_account")
    if inquiry := user.inquiry:
        what = f"{user}'s request {inquiry.request_id}"
        yield _Wait(what, inquiry.request_id, "admin_requests", inquiry.is_approved, user, ("history.decided",))


def _list_link_requests(delegate: Account) -> Iterator[_Wait]:
    """Yield the requests that a supervisor can decide. An applicant needs only one approval."""
    if delegate.is_applicant and delegate.list_supervisors("approved"):
        return
    for supervisor in delegate.list_supervisors("asked"):
        if supervisor.can_supervise:
            what = f"{delegate}'s request to work for {supervisor}"
            reminders = ("delegate.link_asked", "registration.supervisor_asked")
            link = delegate.links[supervisor]
            yield _Wait(what, delegate.account_id, None, link.no, supervisor, reminders, link.received_at)
