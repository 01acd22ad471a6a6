"""The mail server loses its list of users twice, and an operator repairs it and retries the waiting emails."""

from functools import partial

from messages.mail import MailBounced
from notifier.transport import Refused
from store.messaging import outbox
from store.messaging.outbox import OutgoingMessage
from store.operations.audit import Operator
from tests.correction.site import InProcessSite
from tests.correction.story import Story
from tests.helpers.mail_site import FACTS

_OUTAGE_DAYS = (1, 9)


async def _queue_emails(site: InProcessSite, addresses: list[str]) -> None:
    emails = [OutgoingMessage("mail", "ticket.opened", address, FACTS) for address in addresses]
    await site.store.write(lambda tx: outbox.stage_all(tx, emails, site.clock.now))


async def _deliver(site: InProcessSite) -> None:
    while await site._mail.run_once():
        pass


async def _reject_all(site: InProcessSite) -> None:
    site._mail.transport.failure = Refused(550, "5.1.1 User unknown")
    await _deliver(site)
    site._mail.transport.failure = None


async def _bounce_all(site: InProcessSite) -> None:
    sent_before = len(site.emails)
    await _deliver(site)
    for _, mail in site.emails[sent_before:]:
        await site.send(MailBounced(address=mail.recipient, permanence="permanent", status="5.1.1"))


async def _retry_waiting_emails(site: InProcessSite) -> None:
    now = site.clock.now
    waiting = await site.store.read(lambda tx: outbox.awaiting_attempt(tx, now))
    await site.store.write(
        lambda tx: outbox.make_due_now(tx, waiting, operator=Operator("ana"), reason="The server works.", now=now)
    )
    await _deliver(site)


def _lose_users(story: Story, fail_all) -> None:
    addresses = [user.email for user in (*story.prescribers, story.delegate, story.pharmacist)]
    for day in _OUTAGE_DAYS:
        story.do(day, "10:00", partial(_queue_emails, addresses=addresses))
        story.do(day, "10:00", _deliver, "clean")
        story.do(day, "10:00", fail_all, "faulty")
        story.expect_symptom(day, "operator alerts", r"\[bounces_for_site\]")
        story.do(day, "11:30", _retry_waiting_emails)


MISTAKES = {
    "mail server rejects everybody": partial(_lose_users, fail_all=_reject_all),
    "mail server bounces everything": partial(_lose_users, fail_all=_bounce_all),
}
