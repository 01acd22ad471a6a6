"""`pmp recover`: process the messages again that came after the backup."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from typing import Annotated

from cyclopts import Parameter

from store.contract import Transaction
from store.messaging import outbox
from store.operations import paused
from workers.bootstrap import processor_of
from workers.cli.app import AsJson, broker_url, moment_of, site_settings, store_of_any_age
from workers.cli.output import counted, pointer, print_json, progress_bar, say
from workers.consuming.deferred import DeferredProcessor
from workers.consuming.journal import Replay
from workers.factory import now, operator_of, use_patient_secret
from workers.scheduling.scheduler import Scheduler

_PAUSED_FOR = "pmp recover"


async def recover(
    *,
    since: Annotated[
        str,
        Parameter(help="Read the journal from this day or moment on. Default: all of it, which is safe, but slower."),
    ] = "",
    json: AsJson = False,
) -> None:
    """Process the messages again that arrived after the backup. Run this before you start anything else.

    RabbitMQ has kept these messages in the journal (`pmp topology declare --journal`). The inbox knows those that the backup
    has. Most e-mails were sent before the loss, so all of them are held until you decide.
    """
    settings = site_settings()
    url = broker_url(settings)
    begins_at = moment_of(since, settings.programme.zone, option="--since") if since else None
    operator = operator_of(settings)
    async with store_of_any_age(settings) as store:
        await store.migrate()  # the backup may be older than the last upgrade
        await use_patient_secret(store)
        pauses = await store.read(paused.pauses)
        was_cut_off = any((one.part, one.why) == ("mail", _PAUSED_FOR) for one in pauses)
        await store.write(lambda tx: paused.pause(tx, "mail", operator=operator, why=_PAUSED_FOR, now=now()))
        with ThreadPoolExecutor(1) as threads, progress_bar("Reading the journal", quiet=json):
            processor = processor_of(settings, store, threads)
            replay = Replay(processor, url, settings.machine, is_careful=was_cut_off)
            has_journal = await replay.run(begins_at)
            waiting = DeferredProcessor(processor, settings.lease_seconds)
            while await waiting.run_once():  # what they waited for has arrived
                pass
            await Scheduler(store, processor.programme, now, settings.machine).run_due()

        async def finish(tx: Transaction) -> int:
            held = await outbox.hold_mails(tx)
            if all(one.part != "mail" or one.why == _PAUSED_FOR for one in pauses):
                await paused.resume(tx, "mail", operator=operator, why=_PAUSED_FOR, now=now())
            return held

        held = await store.write(finish)
    if json:
        print_json({"journal": has_journal, "read": replay.read, "new": replay.new, "held_mails": held})
        return
    if has_journal:
        say(f"{counted(replay.read, 'message')} in the journal. {replay.new:,} were missing in the database.")
    else:
        say("There is no journal. Messages that came after the backup are lost, unless their senders repeat them.")
    say(f"Held e-mails: {held:,}. They may have been sent before the loss. See `pmp outbox list --state held`.")
    pointer("`pmp prove` checks everything. Then start the processes.")
