"""Time passes, and delayed messages arrive."""

from collections.abc import Callable
from datetime import date, timedelta
from typing import Any

from messages.account import AccountChangeWithdrawn
from messages.delegate import DelegateUnlinked
from messages.registration import RegistrationWithdrawn
from tests.access import exceptions
from tests.access.cast import Account
from tests.access.checks import run_checks
from tests.access.steps.step import always, step
from tests.access.story import Letter, Story
from tests.access.values import Decided
from tests.simulation.story.script import FIRST_DAY, moment


@step(when=always)
async def pause(story: Story, account: Account) -> None:
    """Let only the retries happen. This comes first, because a failed story shrinks toward the first step."""


@step(when=always, weight=3)
async def pass_days(story: Story, account: Account) -> None:
    await _begin_later_day(story, story.choose(1, 1, 2, 4, 8, 8, 31))


@step(when=lambda _, account: account.stage.value != "unknown", weight=2)
async def delay_emails(story: Story, account: Account) -> None:
    minutes = story.choose(3, 3, 8)
    story.tell(f"For {minutes} minutes, the mail server delays the emails to {account.address.value}.")
    story.site.mail_server.delay(account.address.value, timedelta(minutes=minutes))


@step(when=lambda _, account: account.work == "supervisor")
async def change_roles_file(story: Story, account: Account) -> None:
    """The workers restart at night with another file, and access follows it from that morning's jobs on."""
    await _begin_later_day(story, 1, restart=lambda: _switch_roles_file(story))


def _switch_roles_file(story: Story) -> None:
    file = story.cast.roles_file
    if story.choose(True, False):
        file.requires_csp = not file.requires_csp
    else:
        file.allows_delegates = not file.allows_delegates
    credentials = ["csp", "dea", "license"] if file.requires_csp else ["dea", "license"]
    delegates = f"delegates = {str(file.allows_delegates).lower()}"
    story.tell(f"The roles file now says of prescribers: credentials = {credentials}, {delegates}.")
    story.site.use_roles_file(
        f"[profile.prescriber]\ncredentials = {credentials}\n{delegates}\n[profile.prescriber_without_dea]\n{delegates}\n"
    )


async def _begin_later_day(story: Story, days: int, restart: Callable[[], None] = lambda: None) -> None:
    """Move on to a later morning. The jobs run once, and catch up as they do after a downtime."""
    site = story.site
    await story.read_replies()
    story.tell(f"{days} days pass." if days > 1 else "A day passes.")
    morning = moment((site.today - FIRST_DAY).days + days, "09:00")
    for account in story.cast.accounts:
        await _withdraw_expiring_requests(story, account, morning.date())
    await site.empty_outbox()
    await run_checks(story, story.touched)
    site.clock.now = morning
    restart()
    await site.run_jobs()
    story.cast.update(site.today)
    story.cast.end_requests_of_closed_accounts()
    story.touched |= story.leads
    story.have_jobs_just_run = True


async def _withdraw_expiring_requests(story: Story, account: Account, day: date) -> None:
    """Withdraw what may expire by this day, because the exact date depends on the reminders that were sent."""

    def is_expiring(request: Decided[Any]) -> bool:
        return exceptions.may_have_expired(story.site.programme.policy.local_date(request.received_at), day)

    site, change = story.site, account.change.value
    if account.is_applicant and exceptions.may_have_expired(account.applied_on, day):
        story.subjects.add(account)
        message = site.write(RegistrationWithdrawn, registration_id=account.account_id)
        await story.send("", message, {account.stage: "ended"}, is_prompt=True)
    if (
        change
        and story.cast.list_missing_approvals(account)
        and account.role in change.decisions
        and is_expiring(account.change)
    ):
        message = site.write(AccountChangeWithdrawn, account_id=account.account_id, change_id=change.change_id)
        await story.send("", message, {account.change: None}, is_prompt=True)
    for supervisor in account.list_supervisors("asked") if account.is_open else ():
        if is_expiring(link := account.links[supervisor]):
            people = {"delegate": account.address.value, "supervisor": supervisor.address.value}
            await story.send("", site.write(DelegateUnlinked, **people, by="delegate"), {link: "none"}, is_prompt=True)


@step(when=lambda story, _: story.list_letters("held up", "dead"), weight=4)
async def catch_up(story: Story, account: Account) -> None:
    await finish_delivery(story, story.choose(*story.list_letters("held up", "dead")))


async def finish_delivery(story: Story, letter: Letter) -> None:
    """Let a message that was held up arrive, or replay a dead letter."""
    if letter.state == "held up":
        story.tell(f"{letter.envelope.message_id} arrives.")
        await story.deliver(letter)
    else:
        story.tell(f"An operator replays {letter.envelope.message_id}.")
        await story.site.replay(letter.envelope)
        letter.state = "underway"
    await story.read_replies()
