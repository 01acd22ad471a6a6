"""Check that the emails of a story are true when they arrive, and that their readers can do what they ask."""

import re
from collections.abc import Iterator
from functools import cache

from starlette.routing import compile_path

from frontends.portal.routing import Page, all_pages
from tests.access import exceptions
from tests.access.cast import ADMINISTRATORS, Account
from tests.access.mail_server import Email
from tests.access.story import Story, Subjects

_STATES_BY_TEMPLATE = {
    "account.deactivated": "deactivated",
    "account.reinstated": "active",
    "account.revoked": "revoked",
    "account.suspended": "suspended by an administrator",
    "credential.lapsed": "suspended for a credential",
    "registration.approved": "active",
}
_PROMISED_RETURN = "You will be able to sign in again on"
_NO_ACTION = re.compile(r"(?:No|and no) (?:further )?action is needed")
"""This leaves out conditions such as "If you made this change, no action is needed"."""
_PAGES_FOR_ONE_TIME_LINKS = ("/tickets", "/reports")


async def check_last_emails(story: Story, subjects: Subjects) -> list[str]:
    """Once no email to a person is delayed, the last one about access must agree with the person's access."""
    problems = []
    for account in story.cast.accounts:
        if account not in subjects or not account.exists:
            continue
        own_accounts = [one for one in (account, *story.cast.list_namesakes(account)) if one.exists]
        addresses = {address for one in own_accounts for address in one.addresses}
        if not addresses.isdisjoint(story.site.mail_server.late_addresses):
            continue
        email = _find_last_access_email(story, addresses)
        if not any(_agrees(email, one) for one in own_accounts):
            truth = " and ".join(account.restrictions) or f"{account} is active"
            problems.append(f"{account}'s last news is {email or 'no email'}, although {truth}.")
    return problems


def _find_last_access_email(story: Story, addresses: set[str]) -> Email | None:
    """Return the last email in a mailbox. Of a person's several mailboxes, the one with the newest such email counts."""
    emails = (email for email in story.site.mail_server.emails if email.template in _STATES_BY_TEMPLATE)
    last_by_address = {email.recipient: email for email in emails if email.recipient in addresses}
    return max(last_by_address.values(), key=lambda email: email.queued_at, default=None)


def _agrees(email: Email | None, account: Account) -> bool:
    if email is None:
        return account.is_active
    if _PROMISED_RETURN in email.text and account.invalid_credentials:
        return False
    standing = account.standing.value.state
    is_true_by_state = {
        "active": account.is_active,
        "deactivated": standing == "deactivated",
        "revoked": standing == "revoked",
        "suspended by an administrator": standing == "suspended",
        "suspended for a credential": account.is_open and bool(account.invalid_credentials),
    }
    return is_true_by_state[_STATES_BY_TEMPLATE[email.template]]


async def check_links(story: Story, _: Subjects) -> list[str]:
    """The reader of each new email must be able to open the pages that it links to, and the complaints that it names."""
    problems = []
    for email in _list_current_emails(story):
        paths = [path for path in dict.fromkeys(email.links) if not await _can_open(story, email, path)]
        paths += await _list_hidden_complaints(story, email)
        problems += [f"The reader of {email} cannot open {path}." for path in paths]
    return problems


def _list_current_emails(story: Story) -> Iterator[Email]:
    """Yield the new emails, except those whose reader's situation was changed by a later decision."""
    for email in story.list_new_emails():
        readers = set(story.cast.list_holders(email.recipient))
        letters = [one for one in story.letters.values() if one.decided_at and one.decided_at >= email.queued_at]
        if [letter.decided_at for letter in letters].count(email.queued_at) == 1:  # That one has caused the email.
            letters = [letter for letter in letters if letter.decided_at > email.queued_at]
        if not any(letter.decisions and letter.concerns & readers for letter in letters):
            yield email


async def _can_open(story: Story, email: Email, path: str) -> bool:
    page = _find_page(path)
    if path == "/sign-in":
        return _can_sign_in(story, email) or _is_corrected_by_next_job(story, email)
    if "anyone" in page.audience:
        return True
    if page.is_for_staff:
        return (
            email.recipient in ADMINISTRATORS
        )  # The settings name them. They have no accounts, so they have no sessions.
    holders = [("link", "")] if path.startswith(_PAGES_FOR_ONE_TIME_LINKS) else []
    holders += [("account" if one.exists else "applicant", one.account_id) for one in _list_users(story, email)]
    for holder, holder_id in holders:
        if page.admits(await story.site.describe_user(holder, holder_id, email.recipient)):
            return True
    if exceptions.is_needed_while_suspended(email.template):
        return any(user.is_open and not user.is_active for user in _list_users(story, email))
    return exceptions.is_for_barred_contact(email.template) and await _is_contact_in_question(story, email.recipient)


@cache
def _find_page(path: str) -> Page:
    bare_path = re.split(r"[?#]", path)[0]
    return next(page for page in all_pages() if compile_path(page.path)[0].match(bare_path))


def _list_users(story: Story, email: Email) -> list[Account]:
    return [one for one in story.cast.accounts if one.address.value == email.recipient and one.stage.value != "unknown"]


def _can_sign_in(story: Story, email: Email) -> bool:
    for user in _list_users(story, email):
        password = user.password.value
        has_password = password is not None and not exceptions.has_password_expired(password.set_on, story.site.today)
        if user.is_active and (has_password or exceptions.may_assume_password(email.template)):
            return True
    return False


def _is_corrected_by_next_job(story: Story, email: Email) -> bool:
    """Return whether one job has ended a suspension, and the next has begun another."""
    is_reinstatement = story.have_jobs_just_run and email.template == "account.reinstated"
    return is_reinstatement and _find_last_access_email(story, {email.recipient}) != email


async def _is_contact_in_question(story: Story, address: str) -> bool:
    listed_numbers = await story.site.list_tasks(exceptions.CONTACT_TASKS)
    return any(one.dea in listed_numbers for one in story.cast.pharmacies.values() if one.contact.value == address)


async def _list_hidden_complaints(story: Story, email: Email) -> list[str]:
    hidden = []
    for reference in story.cast.complaints:
        if reference in email.text:
            rows = await story.site.read_list("conduct_cases", administrator=email.recipient, only=reference)
            hidden += [] if any(row.get("reference") == reference for row in rows) else [f"the complaint {reference}"]
    return hidden


async def check_assurances(story: Story, _: Subjects) -> list[str]:
    """Someone who is told that no action is needed must have nothing to do about the same thing."""
    problems = []
    for email in _list_current_emails(story):
        if not _NO_ACTION.search(email.text):
            continue
        tasks = [task for user in _list_users(story, email) for task in _list_own_tasks(user, email)]
        if email.template == "administrators.digest" and "No action is needed today" in email.text:
            tasks += [f"handle {reference}" for reference in sorted(await story.site.list_open_tasks(email.recipient))]
        problems += [f"No action is needed, says {email}, but its reader must {task}." for task in tasks]
    return problems


def _list_own_tasks(user: Account, email: Email) -> Iterator[str]:
    """Yield what the user must do about the email's subject."""
    subject = email.template.partition(".")[0]
    has_supervisor = any(supervisor.is_active for supervisor in user.list_supervisors("asked", "approved"))
    if subject == "delegate" and user.work == "delegate" and user.is_active and not has_supervisor:
        yield "add a supervisor"
    if subject == "registration" and user.is_applicant and user.has_question.value:
        yield "answer a question"
    if (
        subject == "ticket"
        and user.ticket
        and user.ticket.number in email.text
        and user.ticket.turn.value == "requester"
    ):
        yield "answer the help desk"
