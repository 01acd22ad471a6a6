"""A database is lost. Last night's backup and the journal bring everything back, and nothing is sent twice."""

import json
import shutil
import socket
from datetime import timedelta
from pathlib import Path

from frontends.local.rabbitmq import Broker
from messages.session import SessionChecked
from store.accounts import sessions
from tests.fault.load import each_once, publish, tickets
from tests.helpers.databases import rows
from tests.helpers.site import site_on
from workers import factory
from workers.broker.declare import changes, declare
from workers.broker.topology import JOURNAL, plan_topology
from workers.client import Publisher
from workers.recovery.change_records import ChangeRecordWriter
from workers.recovery.journal_publisher import JournalPublisher


async def test_a_lost_database_is_restored_and_recovered(rabbitmq: Broker, amqp_url: str, tmp_path: Path) -> None:
    """Load, backup, more load, loss, restore, recover: the proof finds nothing wrong."""
    site, load = site_on(rabbitmq, amqp_url, tmp_path), tickets(60)
    management = factory.build_management_client(site.settings())
    await declare(site.amqp_url, management, plan_topology(), journal=True)
    assert await changes(management, plan_topology()) == ()
    backup, database = tmp_path / "night.db", Path(site.store)
    try:
        everything = await site.start()
        await publish(site.amqp_url, load[:30])
        await each_once(site, load[:30])
        session = sessions.Session(
            "0" * 64, "link", "", "bo@example.org", factory.now(), factory.now() + timedelta(hours=1)
        )
        async with factory.open_store(site.settings()) as store:
            await store.write(lambda tx: sessions.insert(tx, session))
        assert (await site.pmp("backup", str(backup)))[0] == 0
        async with Publisher(site.amqp_url, app_id="portal") as portal:  # the journal gets it, and the inbox does not
            assert (await portal.ask(SessionChecked(session=session.session_hash))).status == "accepted"
        assert backup.stat().st_mode & 0o777 == 0o600
        await publish(site.amqp_url, load[30:])
        await each_once(site, load)
        opened = site.counted.rows("SELECT number, opened_at FROM tickets ORDER BY number")
        assert await site.stop(everything) == 0
        for file in tmp_path.glob("pmp.db*"):
            file.unlink()

        shutil.copy(backup, database)
        assert (await site.pmp("run"))[0] == 78, "a process that starts too early would hide the lost work"
        code, told = await site.pmp("recover", "--json")
        found = json.loads(told)
        assert (code, found["read"], found["new"]) == (0, 60, 30)
        assert found["findings"] == []
        assert site.counted.rows("SELECT holder FROM sessions") == []
        code, told = await site.pmp("prove", "--json")
        assert (code, json.loads(told)["faults"]) == (0, 0), told

        mails = len(list((tmp_path / "mail").iterdir()))
        await site.start("worker", "relay")  # The scheduler could add today's daily email.
        await publish(site.amqp_url, load[:1])
        await each_once(site, load)
        again = site.counted.rows("SELECT number, opened_at FROM tickets ORDER BY number")
        assert [number for number, _ in again] == [number for number, _ in opened]
        assert again[-1][1] <= opened[-1][1], "a ticket keeps the time when it was sent"
        assert len(list((tmp_path / "mail").iterdir())) == mails
    finally:
        await site.stop_all()


async def test_a_journal_that_is_missing_or_begins_too_late_is_a_fault(
    rabbitmq: Broker, amqp_url: str, tmp_path: Path
) -> None:
    """The journal is deleted after the backup, and later declared again. Neither time may the recovery end with 0."""
    site, load = site_on(rabbitmq, amqp_url, tmp_path), tickets(4)
    management = factory.build_management_client(site.settings())
    await declare(site.amqp_url, management, plan_topology(), journal=True)
    backup, database = tmp_path / "night.db", Path(site.store)

    async def recovered(name: str) -> tuple[int, list[str]]:
        site.store = str(shutil.copy(backup, tmp_path / name))
        code, told = await site.pmp("recover", "--json")
        site.store = str(database)
        return code, [one["code"] for one in json.loads(told)["findings"]]

    try:
        first = await site.start("worker")
        await publish(site.amqp_url, load[:1])
        await each_once(site, load[:1])
        assert (await site.pmp("backup", str(backup)))[0] == 0
        for number in (2, 3):  # the database keeps its newest note, and would publish it again
            await publish(site.amqp_url, load[number - 1 : number])
            await each_once(site, load[:number])
        assert await site.stop(first) == 0
        await management.ask("DELETE", f"queues/{management.vhost}/{JOURNAL}")

        assert await recovered("without.db") == (1, ["no_journal"])

        await declare(site.amqp_url, management, plan_topology(), journal=True)
        second = await site.start("worker")
        await publish(site.amqp_url, load[3:])
        await each_once(site, load)
        assert await site.stop(second) == 0

        code, findings = await recovered("late.db")
        assert (code, "gap" in findings) == (1, True)

        site.store = str(tmp_path / "late.db")
        code, told = await site.pmp("recover", "--checked", "Repeated by hand", "--json")
        assert (code, json.loads(told)) == (0, {"checked": len(findings)})
    finally:
        await site.stop_all()


async def test_a_command_publishes_its_own_note_or_warns(rabbitmq, amqp_url, tmp_path, capfd):
    """No process runs. A command on a restored backup must not hide the real database's notes."""
    site = site_on(rabbitmq, amqp_url, tmp_path)
    await declare(site.amqp_url, factory.build_management_client(site.settings()), plan_topology(), journal=True)
    async with factory.open_store(site.settings()) as store:
        notes = JournalPublisher(amqp_url)
        await ChangeRecordWriter(store, site.settings().private_keys(), factory.now, notes.send).flush()
        await notes.close()
        await store.backup(tmp_path / "night.db")

    async def warning_of_pause(part):
        assert (await site.pmp("pause", part, "--why", "A test."))[0] == 0
        return capfd.readouterr().err

    assert "warning" not in await warning_of_pause("mail")
    site.store = str(shutil.copy(tmp_path / "night.db", tmp_path / "too-early.db"))
    assert "If this is a restored backup" in await warning_of_pause("publish")

    site.store = str(tmp_path / "night.db")
    code, told = await site.pmp("recover", "--json")
    assert (code, json.loads(told)["findings"]) == (0, [])
    async with factory.open_store(site.settings()) as store:
        assert await rows(store, "SELECT part FROM paused") == [("mail",)]

    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        site.amqp_url = f"amqp://pmp:secret@127.0.0.1:{closed.getsockname()[1]}/"
        warning = await warning_of_pause("publish")
    assert "NOT in the journal" in warning
    assert "repeat this command after the recovery" in warning
