"""After an upgrade from 0.7.0, earlier bounces raise no alert, suppress no address and send no email again."""

from datetime import timedelta

import pytest

from store.contract import format_db_timestamp
from tests.helpers.databases import change
from tests.helpers.mail_site import MailSite
from tests.releases.stores.copies import upgraded

ADDRESS = "robin@closed.example"


@pytest.mark.long
async def test_earlier_bounces_and_rejections_have_no_effect(empty_store_url, tmp_path):
    async with upgraded("format8", empty_store_url, tmp_path) as old_site:
        site = MailSite(old_site.store, now=old_site.clock.now)
        await change(site.store, "UPDATE outbox SET state = 'discarded' WHERE channel = 'mail' AND state <> 'sent'")
        for days in range(1, 6):
            at = format_db_timestamp(site.now - timedelta(days=days))
            await change(
                site.store,
                "INSERT INTO bounce_history (address_key, act, status, acted_at, seq) "
                f"VALUES ('{ADDRESS}', 'transient', '4.4.7', '{at}', 0)",
            )
            await change(
                site.store,
                "INSERT INTO outbox (channel, name, destination, facts, state, attempts, created_at, due_at, settled_at, reply) "
                f"VALUES ('mail', 'ticket.opened', '{ADDRESS}', '{{}}', 'refused', 1, '{at}', '{at}', '{at}', "
                "'undeliverable: 552 5.2.2 Mailbox full')",
            )
        before = await site.suppressed(), await site.states(), set()
        await site.bounce("4.4.7", ADDRESS)
        await site.send()
        assert (await site.suppressed(), await site.states(), await site.alerts()) == before
