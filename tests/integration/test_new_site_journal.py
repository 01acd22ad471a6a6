"""A new site gets a journal, and neither a policy nor an early migration can spoil a recovery from it."""

import pytest

from frontends.cli.services import tables
from messages.errors import Misconfigured
from store.statements import migrations
from tests.fault.load import publish, tickets
from tests.helpers.journal import declare_journal, delete_journal
from tests.helpers.site import site_on, until
from workers import factory
from workers.broker.declare import declare
from workers.broker.doctor import Examination, examine
from workers.broker.topology import JOURNAL, plan_topology
from workers.startup.process import open_process


@pytest.fixture
async def site(rabbitmq, amqp_url, tmp_path):
    site = site_on(rabbitmq, amqp_url, tmp_path)
    yield site
    await site.stop_all()


async def creates_journal(site, *options):
    site.more["PMP_MANAGEMENT_URL"] = site.management_url
    code, told = await site.pmp("topology", "declare", *options)
    assert code == 0
    return f"create queue {JOURNAL}" in told


async def test_only_a_new_virtual_host_gets_a_journal_by_default(site):
    assert not await creates_journal(site, "--no-journal", "--dry-run")
    assert await creates_journal(site)
    await delete_journal(site)
    assert not await creates_journal(site)
    assert await creates_journal(site, "--journal")


async def test_a_site_without_a_journal_expects_and_records_backups(site):
    await site.declared()
    await site.start("worker")
    await until(
        lambda: site.counted.number("SELECT count(watched_since) FROM journal_coverage"), "backups are expected"
    )
    assert (await site.pmp("backup", str(site.folder / "night.db")))[0] == 0
    assert site.counted.number("SELECT count(backup_at) FROM journal_coverage") == 1


@pytest.mark.long
async def test_the_journal_keeps_its_retention_or_the_doctor_names_the_policy(site):
    management, plan = factory.build_management_client(site.settings()), plan_topology(["mail"])

    async def list_findings(path, priority, definition):
        body = {"pattern": "journal", "apply-to": "queues", "priority": priority, "definition": definition}
        await management.ask("PUT", f"{path}/{management.vhost}/stranger", body=body)
        findings = await examine(plan, site.amqp_url, management, Examination(body_bytes_max=0))
        return [finding.sentence for finding in findings if finding.id == "journal.retention"]

    await declare(site.amqp_url, management, plan, journal=True)
    assert await list_findings("policies", 0, {"max-length-bytes": 50 * 1024**2}) == []
    (too_short,) = await list_findings("policies", 999, {"max-age": "12h", "max-length-bytes": 2**40})
    assert f"The policy stranger sets max-age of {JOURNAL} to 12h" in too_short
    assert await list_findings("policies", 999, {"max-age": "1M"}) == []
    (too_small,) = await list_findings("operator-policies", 0, {"max-length-bytes": 1000})
    assert f"The policy stranger sets max-length-bytes of {JOURNAL} to 1000" in too_small


@pytest.mark.long
async def test_a_restored_backup_is_not_migrated_before_its_recovery(site, monkeypatch):
    load, backup = tickets(2), site.folder / "night.db"
    await declare_journal(site)
    worker = await site.start("worker")
    await publish(site.amqp_url, load[:1])
    await until(site.counted.tickets, "the first ticket is stored")
    assert (await site.pmp("backup", str(backup)))[0] == 0
    await publish(site.amqp_url, load[1:])
    await until(lambda: len(site.counted.tickets()) == 2, "the second ticket is stored")
    assert await site.stop(worker) == 0
    later_release = [*migrations("sqlite"), ("9999_later", "CREATE TABLE later (name TEXT)")]
    for module in ("store.engines.sqlite", "store.engines.age", "workers.startup.process"):
        monkeypatch.setattr(f"{module}.migrations", lambda _: later_release)
    monkeypatch.setattr(tables, "load_site_settings", site.settings)
    count_later_tables = "SELECT count(*) FROM sqlite_master WHERE name = 'later'"

    await tables.migrate(json=True)
    assert site.counted.number(count_later_tables) == 1, "an ordinary upgrade goes ahead"

    site.store = str(backup)
    with pytest.raises(Misconfigured, match="Run `pmp recover` first"):
        await tables.migrate(json=True)
    with pytest.raises(Misconfigured, match="Run `pmp recover` first"):
        async with open_process(site.settings()):
            pass
    assert site.counted.number(count_later_tables) == 0
