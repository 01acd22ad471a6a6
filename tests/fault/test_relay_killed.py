"""A relay killed after the mail server's 250 and before its mark forgets no mail: sent again as the same mail, or held.

Of all the mails of its turn only those under way are in doubt, one a connection at most.
"""

import signal
from typing import Any

import pytest

from notifier.catalog import load_catalog
from store.messaging import outbox
from store.messaging.outbox import OutgoingMessage
from tests.fault.load import accounted
from tests.helpers.mail_sink import MailSink
from tests.helpers.site import SubprocessSite, until
from workers import factory

MAILS, TAKEN = 10, 3


async def stage(site: SubprocessSite, notice: str, number: int = MAILS) -> None:
    """Stage so many mails of this notice, each to another address."""
    facts: Any = next(template.sample for template in load_catalog() if template.name == notice)
    mails = [
        OutgoingMessage("mail", notice, f"robin{n}@example.org", facts, key=f"{notice}/{n}") for n in range(number)
    ]
    async with factory.open_store(site.settings()) as store:
        await store.migrate()
        await store.write(lambda tx: outbox.stage_all(tx, mails, factory.now()))


def states(site: SubprocessSite) -> dict[str, int]:
    return dict(site.counted.rows("SELECT state, count(*) FROM outbox GROUP BY state"))


@pytest.mark.parametrize(("notice", "unmarked"), [("ticket.opened", "sent"), ("account.deactivated", "held")])
async def test_a_relay_killed_before_its_mark_forgets_no_mail(site: SubprocessSite, notice: str, unmarked: str) -> None:
    """The third was taken and not marked: its fate is unknown to the next relay, which does what its template says."""
    async with MailSink() as sink:
        site.more = {
            "PMP_TRANSPORT": "smtp", "PMP_SMTP_HOST": sink.host, "PMP_SMTP_PORT": str(sink.port),
            "PMP_SMTP_CONNECTIONS": "1", "PMP_LEASE_SECONDS": "2",
        }  # fmt: skip
        await stage(site, notice)
        relay = await site.launch("relay", struck=f"SIGKILL:mail_taken:{TAKEN}")
        assert await site.ended(relay) == -signal.SIGKILL
        assert states(site) == {"sent": TAKEN - 1, "handed_over": 1, "claimed": MAILS - TAKEN}
        received = [mail.message_id for mail in sink.mails]
        assert len(received) == TAKEN
        await site.start("relay")
        expected = {"sent": MAILS} if unmarked == "sent" else {"sent": MAILS - 1, "held": 1}
        await until(lambda: states(site) == expected, "every mail has its end")
        await accounted(site, 0)
        arrived = [mail.message_id for mail in sink.mails]
        again = received[-1:] if unmarked == "sent" else []
        assert sorted(arrived) == sorted([*set(arrived), *again])
        assert len(set(arrived)) == MAILS


@pytest.mark.release_except("postgres-40")
@pytest.mark.parametrize("received", [1, 40, 113])
async def test_a_relay_killed_in_mid_turn_doubles_what_was_under_way_alone(site: SubprocessSite, received: int) -> None:
    """Of hundreds of mails of one turn, over six connections: at most six arrive twice, under their old ids."""
    mails, connections = 200, 6
    async with MailSink() as sink:
        site.more = {
            "PMP_TRANSPORT": "smtp", "PMP_SMTP_HOST": sink.host, "PMP_SMTP_PORT": str(sink.port),
            "PMP_SMTP_CONNECTIONS": str(connections), "PMP_LEASE_SECONDS": "2",
        }  # fmt: skip
        await stage(site, "ticket.opened", mails)
        relay = await site.launch("relay", struck=f"SIGKILL:mail_taken:{received}")
        assert await site.ended(relay) == -signal.SIGKILL
        assert states(site).get("handed_over", 0) <= connections
        await site.start("relay")
        await until(lambda: states(site) == {"sent": mails}, "every mail has its end")
        arrived = [mail.message_id for mail in sink.mails]
        assert len(set(arrived)) == mails
        assert len(arrived) - mails <= connections
        await accounted(site, 0)
