"""Queues that do not move and disks that are full, and the ordinary days that look like them."""

import json
import resource
from datetime import timedelta
from functools import partial

import aio_pika
import asyncpg

from handlers.program.policy import Policy
from store.operations import digest_sections
from tests.fault.load import each_once, publish, tickets
from tests.fault.mishaps.clock import FILE_BYTES_MAX
from tests.fault.mishaps.stage import Alert, Calm, Mishap, nothing, remove_database, running, stop_and_restore
from tests.helpers.site import AUDIT_KEYS, until
from tests.releases.stores import copies
from workers import factory
from workers.broker.declare import declare
from workers.broker.topology import FILES, plan_topology
from workers.settings import load_settings

_LOAD = tickets(4)
_SMALL_BYTES = 60_000
"""Logs fit, but neither a commit nor the probe of a disk."""


def _limit_files(stage, size):
    stage.site.more[FILE_BYTES_MAX] = str(size)
    for process in stage.site.processes:
        if process.returncode is None:
            resource.prlimit(process.pid, resource.RLIMIT_FSIZE, (size, resource.RLIM_INFINITY))


async def _send_and_see_it_wait(stage):
    await publish(stage.site.amqp_url, _LOAD)
    await until(lambda: "store_away" in stage.said(stage.site.processes[0]), "the worker keeps its batch")


async def _fill_disk(stage):
    _limit_files(stage, _SMALL_BYTES)
    await publish(stage.site.amqp_url, _LOAD)


async def _free_disk(stage):
    _limit_files(stage, resource.RLIM_INFINITY)
    await each_once(stage.site, _LOAD)


async def _send_daily_email(stage, stored_findings, days_ago):
    """Send an earlier day's email, because the scheduler may have sent today's."""
    await stage.later()  # A scheduler that is still writing today's would overwrite the findings.
    today = Policy().local_date(stage.now())
    async with factory.open_store(load_settings(store=str(stage.site.store))) as store:
        await store.write(
            lambda tx: digest_sections.save(tx, digest_sections.FINDINGS_POSITION, today, stored_findings)
        )
    code, _, errors = await stage.pmp("sweep", "administrators_digest", "--on", str(today - timedelta(days=days_ago)))
    assert code == 0, errors


async def _in_postgres(stage, script):
    connection = await asyncpg.connect(stage.site.store)
    try:
        await connection.execute(script)
    finally:
        await connection.close()


def _no_space_in(*tables):
    """Let PostgreSQL refuse new rows, as it does where a table would need a new page."""

    async def cause(stage):
        script = "CREATE FUNCTION no_space() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RAISE disk_full; END';"
        for table in tables:
            script += f"CREATE TRIGGER no_space BEFORE INSERT ON {table} EXECUTE FUNCTION no_space();"
        await _in_postgres(stage, script)
        await _send_and_see_it_wait(stage)

    return cause


async def _give_postgres_space(stage):
    await _in_postgres(stage, "DROP FUNCTION no_space CASCADE")
    await each_once(stage.site, _LOAD)


async def _running_with_a_short_drain(stage):
    stage.site.more["PMP_DRAIN_SECONDS"] = "1"
    await running(stage)


async def _give_one_process_a_new_audit_key(stage):
    stage.site.more["PMP_AUDIT_KEYS"] = json.dumps({"a2": "a made-up second key of the audit trail"} | AUDIT_KEYS)
    await stage.start("relay")
    await _send_and_see_it_wait(stage)


async def _restart_all(stage):
    await stage.stop()
    await stage.start("run")
    await each_once(stage.site, _LOAD)


async def _let_a_script_read_the_files(stage):
    async def keep(_):
        pass

    connection = stage.kept["script"] = await aio_pika.connect(stage.site.amqp_url)
    stage.stack.push_async_callback(connection.close)
    await (await (await connection.channel()).get_queue(FILES)).consume(keep)
    await running(stage)


async def _pause_with_messages(stage):
    assert (await stage.pmp("pause", "pmp.ticket", "--why", "A test."))[0] == 0
    await stage.later()
    await publish(stage.site.amqp_url, _LOAD)


async def _add_a_worker(stage):
    await stage.start("worker")


async def _recover(stage):
    site, backup = stage.site, stage.site.folder / "night.db"
    await declare(site.amqp_url, factory.build_management_client(site.settings()), plan_topology(), journal=True)
    await running(stage)
    await publish(site.amqp_url, _LOAD[:2])
    await each_once(site, _LOAD[:2])
    assert (await stage.pmp("backup", backup))[0] == 0
    await publish(site.amqp_url, _LOAD[2:])
    await each_once(site, _LOAD)
    await stop_and_restore(stage, backup)
    code, *said = await stage.pmp("recover")
    assert code == 0, said
    await stage.start("run")
    await each_once(site, _LOAD)


async def _upgrade(stage):
    remove_database(stage.site)
    await copies.restore("format5", stage.site.store)
    given = json.loads((copies.HERE / "settings.json").read_text())
    stage.site.more |= {"PMP_SEALING_KEYS": json.dumps(given["sealing_keys"]), "PMP_AUDIT_KEY": given["audit_key"]}
    for command in (["migrate"], ["clock", "--why", "The site has been stopped since that release"]):
        code, _, errors = await stage.pmp(*command)
        assert code == 0, errors
    await stage.start("run")


_LEFT_BY_THE_STORY = frozenset({"failures", "mail_held", "drugs_stale"})

MISHAPS = (
    Mishap("the database's disk is full", _fill_disk, Alert("disk_full", "database is full"), _free_disk),
    Mishap(
        "the disk of mail folder and temporary files is full",
        _fill_disk,
        Alert("disk_full", "(?s)(?=.*mail folder is full)(?=.*temporary files is full)"),
        _free_disk,
        engines=("postgres",),
    ),
    Mishap(
        "PostgreSQL has no space for a message",
        _no_space_in("inbox"),
        Alert("disk_full", "PostgreSQL.* has no space"),
        _give_postgres_space,
        engines=("postgres",),
    ),
    Mishap(
        "PostgreSQL has no space even for an alert",
        _no_space_in("inbox", "troubles"),
        Alert("disk_full", "PostgreSQL.* has no space"),
        _give_postgres_space,
        engines=("postgres",),
    ),
    Mishap(
        "a worker is left out when the audit key changes",
        _give_one_process_a_new_audit_key,
        Alert("queue_stalled", "pmp.ticket .* key 'a2'", also=frozenset({"key_unusable"})),
        _restart_all,
        before=_running_with_a_short_drain,
    ),
    Mishap(
        "a script that looked into the queue of files still runs",
        _let_a_script_read_the_files,
        Alert("queue_stalled", "pmp.files .* not a running worker"),
        lambda stage: stage.kept["script"].close(),
        before=nothing,
    ),
    Mishap(
        "a section of the daily email has damaged data",
        partial(_send_daily_email, stored_findings="[", days_ago=1),
        Alert("section_unavailable", "Unusual search activity.* JSONDecodeError at findings.py"),
        partial(_send_daily_email, stored_findings="[]", days_ago=2),
    ),
    Mishap("a paused queue has messages", _pause_with_messages, Calm()),
    Mishap("two workers share the queues", _add_a_worker, Calm()),
    Mishap("a recovery", _recover, Calm(), before=nothing),
    Mishap("an upgrade from 0.4.0", _upgrade, Calm(_LEFT_BY_THE_STORY), before=nothing),
)
