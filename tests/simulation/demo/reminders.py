"""Advance the demo's clock, so that the real scheduler and mail sender produce the two reminder emails (rules 33, 55).

Only those two scheduled jobs run. The others would add hundreds of emails about months in which no pharmacy reported.
"""

from dataclasses import dataclass
from datetime import date, datetime, time, timedelta
from functools import partial

from handlers.program.policy import Policy
from handlers.secrets.links import decrypt_links
from handlers.sweeps import sweeps
from notifier.folder import FolderTransport
from store.contract import Store
from store.messaging.recipients import RecipientRules
from tests.helpers.clock import Clock
from tests.simulation.demo.history import TREATMENT_DAYS
from workers import factory
from workers.relay.mail import MailSender
from workers.scheduler.scheduler import Scheduler
from workers.settings import Settings

TICKET_EMAIL_DELAY = timedelta(minutes=10)
"""The longest time that an email about a ticket waits, to be combined with emails about its next steps."""
PASSWORD_DAYS_LEFT = 5
"""The middle of the nine days of warnings, so that the demo also works if midnight passes while it runs."""


@dataclass(frozen=True, slots=True)
class ReminderDays:
    """The days to which the clock advances, in days from today."""

    review_due: int
    password_expiry: int


def plan_reminder_days(policy: Policy) -> ReminderDays:
    """Return the day on which the review of the demo's patient is due, and a day shortly before the passwords expire."""
    return ReminderDays(
        review_due=policy.review_days - TREATMENT_DAYS,
        password_expiry=policy.password_days - PASSWORD_DAYS_LEFT,
    )


async def send_reminders(site: Settings, store: Store, today: date, days: ReminderDays) -> None:
    """Send today's last emails. Then set the clock to noon on each of the two days, run that day's job, and send its emails."""
    programme = factory.build_programme(site)
    renderer = factory.build_renderer(site)
    clock = Clock(factory.now() + TICKET_EMAIL_DELAY)
    scheduler = Scheduler(store, programme, clock, site.machine)
    mail_sender = MailSender(
        store=store,
        renderer=renderer,
        transport=FolderTransport(site.mail_folder),
        clock=clock,
        leased_by=site.machine,
        lease_seconds=site.lease_seconds,
        rules=RecipientRules(site.programme.mails_per_recipient_hour, renderer.urgent),
        open_links=partial(decrypt_links, vault=programme.vault),
        policy=programme.policy,
    )
    await _send_due_emails(mail_sender)
    for job_name, days_ahead in (("review_due", days.review_due), ("password_expiry", days.password_expiry)):
        day = today + timedelta(days=days_ahead)
        clock.now = datetime.combine(day, time(12), tzinfo=programme.policy.zone)
        await scheduler.run_sweep(sweeps()[job_name], day)
        await _send_due_emails(mail_sender)


async def _send_due_emails(mail_sender: MailSender) -> None:
    while await mail_sender.run_once():
        pass
