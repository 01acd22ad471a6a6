"""A process starts without the site's database, or with another one."""

import shutil
from pathlib import Path

from tests.fault.load import each_once, publish, tickets
from tests.fault.mishaps.stage import Mishap, Refusal, nothing
from tests.helpers.databases import create_tables
from tests.helpers.looking import is_server
from tests.helpers.postgres import own_database
from workers import factory
from workers.broker.declare import declare
from workers.broker.queue_depths import depths
from workers.broker.topology import plan_topology

_MISSING = "belongs to the database .* missing or empty.*pmp topology claim"
_LOAD = tickets(2)


async def _stopped_with_a_waiting_message(stage):
    await stage.start("worker")
    await publish(stage.site.amqp_url, _LOAD[:1])
    await each_once(stage.site, _LOAD[:1])
    await stage.stop()
    await publish(stage.site.amqp_url, _LOAD[1:])


async def _lose_the_disk(stage):
    real = stage.site.store
    if is_server(real):
        empty = await stage.stack.enter_async_context(own_database(real, f"{real.rpartition('/')[2]}_empty"))
    else:
        empty = str(stage.site.folder / "unmounted.db")
    stage.site.more["PMP_STORE"] = empty


async def _leave_zero_bytes(stage):
    await _lose_the_disk(stage)
    Path(stage.site.more["PMP_STORE"]).touch()


async def _migrate_without_the_disk(stage):
    await _lose_the_disk(stage)
    code, _, errors = await stage.pmp("migrate")
    assert (code, "No process will start" in errors) == (0, True)


async def _use_the_trial_database(stage):
    stage.site.more["PMP_STORE"] = str(create_tables(stage.site.folder / "trial.db"))


async def _bring_it_back(stage):
    assert sum(queue.depth for queue in await depths(stage.site.amqp_url, None)) == 1
    del stage.site.more["PMP_STORE"]


async def _only_a_waiting_message(stage):
    await publish(stage.site.amqp_url, _LOAD[:1])


async def _claim(stage):
    assert (await stage.pmp("topology", "claim", "--why", "A new site"))[0] == 0


async def _restore_a_backup_from_before_the_journal(stage):
    site, backup = stage.site, stage.site.folder / "night.db"
    await _claim(stage)
    assert (await stage.pmp("backup", str(backup)))[0] == 0
    await declare(site.amqp_url, factory.build_management_client(site.settings()), plan_topology(), journal=True)
    await stage.start("worker")
    await publish(site.amqp_url, _LOAD)
    await each_once(site, _LOAD)
    await stage.stop()
    site.store = str(shutil.copy(backup, site.folder / "restored.db"))


async def _recover(stage):
    assert (await stage.pmp("recover"))[0] == 1
    assert len(stage.site.counted.tickets()) == len(_LOAD)


def _refused(name, cause, words, says=_MISSING, repair=_bring_it_back, before=_stopped_with_a_waiting_message, **more):
    return Mishap(name, cause, Refusal(says, (words,)), repair=repair, before=before, **more)


MISHAPS = (
    _refused("the disk of the database is not mounted", _lose_the_disk, "run", engines=("sqlite", "postgres")),
    _refused("the database has zero bytes", _leave_zero_bytes, "scheduler"),
    _refused("a relay starts on an unused database", _use_the_trial_database, "relay"),
    _refused(
        "the upgrade migrates without the disk",
        _migrate_without_the_disk,
        "worker",
        "queued messages",
        before=_only_a_waiting_message,
    ),
    _refused(
        "messages wait before the first start",
        _lose_the_disk,
        "worker",
        "queued messages",
        _claim,
        _only_a_waiting_message,
    ),
    _refused(
        "a backup from before the journal is not recovered",
        _restore_a_backup_from_before_the_journal,
        "worker",
        "pmp recover",
        _recover,
        nothing,
    ),
)
