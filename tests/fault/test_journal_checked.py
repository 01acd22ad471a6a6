"""The check of the journal, on a broker that can lose power."""

from dataclasses import dataclass
from datetime import timedelta
from unittest.mock import AsyncMock

import pytest
from aio_pika import Message
from tenacity import stop_after_attempt

from handlers.operations.recoverability import find_worst_risk
from messages.errors import BrokerAway
from store.operations import failures
from store.operations.intake import format_intake_key
from store.recovery import coverage
from tests.helpers.databases import change
from tests.helpers.journal import age_journal, cut_power, declare_journal, delete_journal, journal_sizes
from tests.helpers.servers import local_rabbitmq
from tests.helpers.site import SubprocessSite
from workers import factory
from workers.broker.connection import connected
from workers.broker.topology import JOURNAL, JOURNAL_ARGUMENTS
from workers.consumer.queue_consumer import ConsumerSettings, QueueConsumer
from workers.infrastructure.retry import retrying
from workers.infrastructure.service_loop import FailureTracker
from workers.recovery.change_records import ChangeRecordWriter
from workers.recovery.journal_check import JournalCheck
from workers.recovery.journal_checkpoints import JournalCheckpoints, open_checkpoints
from workers.recovery.journal_publisher import JournalPublisher


@pytest.fixture(scope="module")
def rabbitmq(say):
    with local_rabbitmq(say) as broker:
        yield broker


@dataclass
class Checked:
    site: SubprocessSite
    notes: ChangeRecordWriter
    check: JournalCheck
    changes: int = 0

    async def work(self):
        self.changes += 1
        await change(self.notes.store, f"INSERT INTO alarms VALUES ('{self.changes}', '')")
        await self.notes.flush()

    async def back_up(self):
        assert (await self.site.pmp("backup", str(self.site.folder / f"{self.changes}.db")))[0] == 0

    async def risk(self):
        await self.check.run_once()
        found = find_worst_risk(await self.notes.store.read(coverage.read), factory.now())
        return found and found.name

    async def failing(self):
        await self.check.run_once()
        since = factory.now() - timedelta(hours=1)
        return [found.part for found in await self.notes.store.read(lambda tx: failures.list_current(tx, after=since))]


@pytest.fixture
async def checked(file_site):
    sender = JournalPublisher(file_site.amqp_url)
    async with factory.open_store(file_site.settings()) as store:
        notes = ChangeRecordWriter(store, file_site.settings().private_keys(), factory.now, sender.send)
        check = JournalCheck(file_site.amqp_url, notes, FailureTracker(store, factory.now, "app1"))
        yield Checked(file_site, notes, check)
        await check.close()
    await sender.close()


async def begin(checked):
    await checked.work()
    assert await checked.risk() is None
    await checked.back_up()
    await checked.work()
    assert await checked.risk() is None


@pytest.mark.parametrize("is_mark_lost", [False, True])
async def test_a_power_cut_is_found_also_behind_later_notes(checked, rabbitmq, is_mark_lost):
    await declare_journal(checked.site)
    await begin(checked)
    sizes = journal_sizes(rabbitmq.node)
    for _ in range(3):
        await checked.work()
    if is_mark_lost:
        assert await checked.risk() is None
    cut_power(rabbitmq.node, sizes)
    await until_confirmed(checked.site)
    for _ in range(8):
        await checked.work()
    if is_mark_lost:
        code, said = await checked.site.pmp("prove")
        assert (code, "is missing change records" in said) == (1, True)
    assert await checked.risk() == "journal_incomplete"
    await checked.back_up()
    await checked.work()
    assert await checked.risk() is None
    assert (await checked.site.pmp("prove"))[0] == 0


@pytest.mark.release
async def test_a_new_journal_that_is_shorter_than_the_old_one_is_found_at_once(checked):
    await declare_journal(checked.site)
    await age_journal(checked.site)
    await begin(checked)
    old_state = await checked.notes.store.read(coverage.read)
    await delete_journal(checked.site)
    await declare_journal(checked.site)
    code, said = await checked.site.pmp("prove")
    assert (code, "is missing change records" in said) == (1, True)
    assert (await checked.risk(), await checked.failing()) == ("journal_incomplete", [])
    # A backup that began before the check stores an offset of the old journal.
    await checked.notes.store.write(lambda tx: coverage.record_backup(tx, old_state, factory.now()))
    await checked.work()
    assert (await checked.risk(), await checked.failing()) == (None, [])


async def until_confirmed(site):
    """A stream needs a moment after the broker's start."""

    async def ask():
        async with connected(site.amqp_url, 10) as connection:
            await JournalCheckpoints(connection).has_dropped(0)

    await retrying(BrokerAway, stop=stop_after_attempt(10))(ask)


async def test_a_whole_journal_is_no_risk_after_a_new_connection(checked):
    await declare_journal(checked.site)
    await begin(checked)
    for _ in range(3):
        await checked.work()
    await checked.check.close()
    assert (await checked.risk(), await checked.failing()) == (None, [])
    code, _ = await checked.site.pmp("backup", "--give-up-journal")
    assert code == 2, "the journal still exists"


@pytest.mark.release
async def test_a_journal_that_drops_what_followed_the_backup_asks_for_a_new_one(checked):
    small = {**JOURNAL_ARGUMENTS, "x-max-length-bytes": 30_000, "x-stream-max-segment-size-bytes": 10_000}
    async with connected(checked.site.amqp_url, 10) as connection, connection.channel() as channel:
        await channel.declare_queue(JOURNAL, durable=True, arguments=small)
        await begin(checked)
        for _ in range(50):  # RabbitMQ drops segments in the background
            await checked.work()
            if found := await checked.risk():
                break
            await channel.default_exchange.publish(Message(bytes(4_000)), JOURNAL)
    assert found == "backup_too_old"
    await checked.back_up()
    await checked.work()
    assert await checked.risk() is None


async def test_a_journal_that_confirms_nothing_is_blamed_unless_the_whole_broker_is_blocked(checked, monkeypatch):
    async def refuse(_):
        raise BrokerAway("no confirm")

    await declare_journal(checked.site)
    await begin(checked)
    monkeypatch.setattr(JournalCheckpoints, "publish", refuse)
    assert await checked.failing() == ["journal_unconfirmed on app1"]
    await checked.check.failures.report(format_intake_key("broker", "app1"), "An alarm")
    assert await checked.failing() == [format_intake_key("broker", "app1")]
    await checked.check.failures.report(format_intake_key("broker", "app1"), None)
    assert await checked.failing() == await checked.failing() == ["journal_unconfirmed on app1"]
    await checked.check.failures.report(format_intake_key("broker", "app1"), "An alarm")
    assert "journal_unconfirmed on app1" in await checked.failing()
    await checked.check.failures.report(format_intake_key("broker", "app1"), None)
    monkeypatch.undo()
    assert await checked.failing() == []


@pytest.mark.release
async def test_a_command_ends_and_names_the_refusal_that_repeats(checked):
    settings = ConsumerSettings(JOURNAL, reconnect_seconds=0, refusals_max=3)
    with pytest.raises(BrokerAway, match="3 times in a row: NOT_FOUND"):
        await QueueConsumer(checked.site.amqp_url, settings, None, checked.check.failures).run()


@pytest.mark.release
@pytest.mark.parametrize("is_lost", [False, True])
async def test_a_record_with_an_unknown_key_stands_only_for_itself(checked, monkeypatch, is_lost):
    await declare_journal(checked.site)
    await checked.work()
    assert await checked.risk() is None
    mark = (await checked.notes.store.read(coverage.read)).mark
    with monkeypatch.context() as journal:
        if is_lost:
            journal.setattr(checked.notes, "send", AsyncMock(return_value=True))
        await checked.work()
    await checked.work()
    async with open_checkpoints(checked.site.amqp_url) as checkpoints:
        lost_number = await checkpoints.find_newest_lost_record(mark, mark.note_no + 1, keys={})
    assert lost_number == (mark.note_no + 1 if is_lost else 0)
