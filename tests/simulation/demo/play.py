"""Play the demo: publish the day's messages, kill a worker in the middle, advance the clock, and check the result."""

import asyncio
import time
from collections.abc import Sequence
from contextlib import AsyncExitStack
from dataclasses import dataclass, field, replace
from pathlib import Path

from frontends.local.private import Say
from frontends.local.site_broker import running_broker
from frontends.local.up import prepare_site
from messages.ticket import TicketAnswered
from notifier.folder import read_folder
from store.contract import Store, Transaction
from tests.helpers.databases import count_inbox
from tests.helpers.every_row import every_row
from tests.simulation.checks import Check
from tests.simulation.demo.day import DOCTORS_TICKET, FILES_AT, Day, tell_day
from tests.simulation.demo.history import ask_for_history
from tests.simulation.demo.main_job import MainJob
from tests.simulation.demo.processes import WorkerProcesses, worker_processes
from tests.simulation.demo.reminders import plan_reminder_days, send_reminders
from tests.simulation.demo.show import Result, show
from tests.simulation.judge import judge, mails_of
from tests.simulation.place import emptied, month_settings, own_vhost
from tests.simulation.play import Played
from tests.simulation.run import conservation
from tests.simulation.senders import Senders, senders_of
from tests.simulation.sent import SentMessage
from tests.simulation.stage import load_drugs
from tests.simulation.story.cast import Person
from tests.simulation.story.desk import STAFF
from tests.simulation.story.script import FIRST_DAY, Script, moment
from workers import factory
from workers.projection.projection import TreatmentsProjection
from workers.settings import Settings

FOLDER = Path(".local/demo")
SETTLE_SECONDS = 90.0
LOOK_SECONDS = 0.1
OPEN = frozenset({"due", "claimed", "handed_over", "unknown"})
"""States of outgoing messages that are still on their way."""
NOT_PLAYED = "rule 51"
"""Missed reviews are counted when the treatments are updated, which happens after the comparison with the model."""


async def run_demo(say: Say, settings: Settings, *, size: Day | None = None, folder: Path = FOLDER) -> int:
    """Play the day, and say what happens. Return 0 if all checks pass, else 1.

    Args:
        say: gets each line for people.
        settings: of any site. The database, the emails and the broker's virtual host are the demo's own.
        size: how much happens.
        folder: where the demo keeps its files. It is emptied first.
    """
    size = size or Day()
    await asyncio.to_thread(emptied, folder)
    say("This demo simulates one day in a state's prescription monitoring program, which tracks the")
    say("controlled drugs that pharmacies dispense. RabbitMQ carries messages to worker processes, which")
    say("update a database and send emails. All people are made up, and the emails only go to a folder.")
    say("")
    async with AsyncExitStack() as stack:
        placed = await stack.enter_async_context(running_broker(settings, say))
        own = await stack.enter_async_context(own_vhost(month_settings(placed, folder)))
        programme = own.programme.model_copy(update={"defer_seconds": 1})  # what waits is tried again soon
        site = await stack.enter_async_context(
            prepare_site(own.model_copy(update={"programme": programme}), say, local=folder)
        )
        store = await stack.enter_async_context(factory.open_store(site))
        senders = await stack.enter_async_context(senders_of(site, {}))
        processes = await stack.enter_async_context(worker_processes(site, folder))
        today = site.programme.local_date(factory.now())
        story_day = (today - FIRST_DAY).days - 1  # no time is in the future
        story = tell_day(size, story_day)
        demo = _Demo(store, senders, processes, say)
        await demo.play(story.script, files_at=(story_day, FILES_AT))
        result = await _result(site, store, demo)

        await load_drugs(store, factory.now())  # the model of this day knows no drugs
        await factory.use_patient_secret(store)
        await _update_treatments(site, store)
        await _answer_ticket(senders)
        history = await ask_for_history(senders.publishers, story, result.tables, folder, today)
        ended = Check("–", "worker processes that ended well", 2, () if await processes.stop() else ("one did not",))

        say("- The demo advances its clock, and runs the scheduled jobs that send reminders.")
        days = plan_reminder_days(site.programme)
        await _update_treatments(site, store)
        await send_reminders(site, store, today, days)
        job = await _load_main_job(site, story.doctor)
    result = replace(result, checks=[*result.checks, ended, *job.check()])
    show(say, result, job, history, days, folder)
    return 0 if result.is_clean else 1


async def _answer_ticket(senders: Senders) -> None:
    """Answer the doctor's ticket. This is not in the day's script, because its email leaves up to ten minutes later."""
    message = TicketAnswered(ticket_id=DOCTORS_TICKET, actor=STAFF, answer="The page works again.")
    await senders.publishers["portal"].ask(message)


async def _update_treatments(site: Settings, store: Store) -> None:
    """Group the new records into treatments, as the scheduler process of a running site does all the time."""
    projection = TreatmentsProjection(store, factory.build_programme(site), factory.now, "demo")
    while not await projection.is_done():
        await projection.run_once()


async def _load_main_job(site: Settings, doctor: Person) -> MainJob:
    tables = await every_row(site.store.get_secret_value())
    mails = await asyncio.to_thread(read_folder, site.mail_folder)
    return MainJob(doctor, tables, mails)


@dataclass(slots=True)
class _Demo:
    store: Store
    senders: Senders
    processes: WorkerProcesses
    say: Say
    played: Played = field(default_factory=Played)

    async def play(self, script: Script, *, files_at: tuple[int, str]) -> None:
        """Publish everything, moment by moment."""
        await asyncio.gather(self.processes.start("one"), self.processes.start("two"))
        self.say("- Two worker processes are running and reading messages from RabbitMQ.")
        self.say("- Users register, an administrator approves or rejects them, and some users open tickets.")
        for at, all_sent in script.in_order():
            if at != moment(*files_at):
                await self._say(all_sent)
                continue
            self.say("- Pharmacies submit files that list the prescriptions they have dispensed.")
            async with asyncio.TaskGroup() as tasks:
                tasks.create_task(self._say(all_sent))
                tasks.create_task(self._accident(self.senders.published + len(all_sent) // 5))
        self.say("- The workers have processed the day's messages and sent the emails.")

    async def _say(self, all_sent: Sequence[SentMessage]) -> None:
        """Publish messages and wait until they are handled. The model hears them too."""
        now = factory.now()
        for sent in all_sent:
            await self.senders.publish(sent, now)
            self.played.month.hear(replace(sent, at=now))
            self.played.sent.append(sent)
        self.played.month.turns(now)
        await self._until(self.senders.published, len(self.played.month.waiting))

    async def _accident(self, taken: int) -> None:
        """Kill a worker when so many messages are taken, and start it again."""
        await self._until(taken)
        await self.processes.kill("one")
        self.say("- To test crash recovery, the demo kills one worker in the middle of its work and restarts it.")
        await self.processes.start("one")

    async def _until(self, taken: int, waiting: int | None = None) -> None:
        """Wait until so many messages are taken; with ``waiting``, also until only so many wait and all emails left.

        After the deadline it returns: the checks at the end name what is missing.
        """
        deadline = time.monotonic() + SETTLE_SECONDS
        while time.monotonic() < deadline:
            self.processes.check()
            states, are_all_sent = await self.store.read(_progress)
            is_settled = waiting is None or (are_all_sent and states.get("waiting", 0) <= waiting)
            if sum(states.values()) >= taken and is_settled:
                return
            await asyncio.sleep(LOOK_SECONDS)


async def _progress(tx: Transaction) -> tuple[dict[str, int], bool]:
    states = await count_inbox(tx)
    return states, not any(row["state"] in OPEN for row in await tx.rows("overview.outbox", limit=1, now=""))


async def _result(site: Settings, store: Store, demo: _Demo) -> Result:
    tables = await every_row(site.store.get_secret_value())
    mails = await asyncio.to_thread(read_folder, site.mail_folder)
    sent = sum(row["state"] == "sent" for row in mails_of(tables))
    checks = [
        *(one for one in judge(tables, demo.played) if one.rule != NOT_PLAYED),
        await conservation(store, len(demo.played.sent), site.keys_of_audit()),
        Check(
            "rule 14", "emails in the folder, each once", sent, () if sent == len(mails) else (f"{len(mails)} found",)
        ),
    ]
    return Result(demo.played, tables, mails, checks)
