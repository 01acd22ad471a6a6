"""The tests' wait for an idle site sees the work of the queues, the projection and the outbox."""

from datetime import timedelta

import pytest

from store.messaging import outbox
from tests.helpers.backlogs import let_a_file_wait
from tests.helpers.databases import change
from tests.helpers.idle import run_until_idle, until_idle
from tests.helpers.records import NOW, PROGRAMME, bring, record
from tests.helpers.site import Counted
from workers.factory import open_store
from workers.projection.projection import TreatmentsProjection
from workers.settings import load_settings

pytestmark = pytest.mark.concurrent


async def test_the_wait_names_unfinished_work_and_ends_with_it(store_url):
    async def is_idle(**options):
        await until_idle(Counted(store_url), seconds=0, **options)

    async def waits_for(work, **options):
        with pytest.raises(AssertionError, match=work):
            await is_idle(**options)

    async with open_store(load_settings(store=store_url)) as store:
        await is_idle()
        await waits_for("queues: messages in RabbitMQ", published=1)

        await bring(store, record("1", filled_on=NOW.date()))
        await waits_for("projection: unread messages")
        await run_until_idle(TreatmentsProjection(store, PROGRAMME, lambda: NOW, "one"))
        await change(store, "DELETE FROM outbox")
        await is_idle(published=1)

        email = outbox.OutgoingMessage("mail", "ticket.opened", "bo@example.org", {})
        await store.write(lambda tx: outbox.stage_all(tx, [email], NOW))
        await waits_for("outbox: ticket.opened is due", due_by=NOW)
        await is_idle(due_by=NOW - timedelta(seconds=1))
        await is_idle(apart_from={"outbox"})

        await let_a_file_wait(store)
        await waits_for("queues: the backlog", apart_from={"outbox"})
