"""With two workers, a renewal in a paused queue keeps its holder's access, and a missing one ends access after the pause."""

from dataclasses import replace
from datetime import date, timedelta

from handlers.sweeps import sweeps
from messages.credential import CredentialChanged
from messages.import_ import ImportAccounts, ImportedAccount
from store.contract import format_db_timestamp
from tests.helpers.databases import change
from tests.helpers.site import until
from tests.helpers.vendor import account
from tests.unit.handlers.bench import example_programme
from workers.client import Publisher
from workers.factory import now, open_store
from workers.scheduler.scheduler import Scheduler

SUSPENDED = "SELECT account_id FROM accounts WHERE state = 'suspended'"
LENGTH = "SELECT message_count FROM queue_samples WHERE queue = 'pmp.credential'"


def renew(name, year):
    return CredentialChanged(credential="csp", number=f"CSP.{name}", status="active", expires_on=date(year, 1, 1))


async def test_the_suspension_waits_for_the_queue(site):
    programme = replace(example_programme(), audit_keys=site.settings().keys_of_audit())
    today = programme.policy.local_date(now())
    first = await site.start("worker")
    async with Publisher(site.amqp_url, app_id="licensing") as office, open_store(site.settings()) as store:
        dentists = tuple(ImportedAccount.model_validate(account(name), strict=False) for name in ("ANA", "KIM"))
        for message in (ImportAccounts(rows=dentists), renew("ANA", today.year + 2), renew("KIM", today.year + 2)):
            await office.publish(message)
        await until(lambda: site.counted.states() == {"done": 3}, "both have an account")
        await site.stop(first)
        await site.pmp("pause", "pmp.credential", "--why", "Maintenance.")
        await office.publish(renew("KIM", today.year + 3))
        # The pause began the day before yesterday, and both registrations have lapsed since.
        await change(store, f"UPDATE paused SET since_at = '{format_db_timestamp(now() - timedelta(days=2))}'")
        await change(store, "DELETE FROM queue_samples")
        await change(store, f"UPDATE credentials SET lapses_on = '{today}' WHERE credential = 'csp'")
        for _ in range(2):
            await site.start("worker")
        await until(lambda: site.counted.rows(LENGTH) == [(1,)], "the paused queue is sampled")

        scheduler = Scheduler(store, programme, now, "scheduler")
        await scheduler.run_sweep(sweeps()["credential_expiry"], today, waits=True)
        assert site.counted.rows(SUSPENDED) == []
        assert "credential_expiry postpones suspensions" in " ".join((await site.pmp("status"))[1].split())

        resumed_at = format_db_timestamp(now())
        await site.pmp("resume", "pmp.credential", "--why", "It is over.")
        await scheduler.run_sweep(sweeps()["credential_expiry"], today, waits=True)
        assert ("KIM",) not in site.counted.rows(SUSPENDED)
        await until(
            lambda: site.counted.rows(f"{LENGTH} AND watermark > ?", resumed_at) == [(0,)], "the queue has caught up"
        )
        await scheduler.run_sweep(sweeps()["credential_expiry"], today, waits=True)
        assert site.counted.rows(SUSPENDED) == [("ANA",)]
