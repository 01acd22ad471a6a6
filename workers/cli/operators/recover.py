"""`pmp recover`: restore what happened after the backup, and say what could not be restored."""

from __future__ import annotations

from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime
from typing import Annotated

from cyclopts import Parameter

from store.accounts import sessions
from store.contract import Store, Transaction
from store.engines import age
from store.messaging import outbox
from store.operations import paused, unprocessed
from store.operations.audit import record_act
from store.recovery import identity, journal
from store.recovery.journal import Finding
from workers.backlog.sender_batches import Turns
from workers.cli.app import AsJson, broker_url, existing_store, moment_of, site_settings, store_of_any_age
from workers.cli.output import counted, pointer, print_json, print_result, progress_bar, say, say_folded
from workers.consumer.deferred import DeferredProcessor
from workers.consumer.processor import Processor
from workers.consumer.quarantine import Quarantine
from workers.factory import now, operator_of, use_patient_secret
from workers.recovery.journal import Replay, Survey
from workers.recovery.ownership import refuse_other_host
from workers.recovery.recovery_chain import Chain
from workers.scheduler.scheduler import Scheduler
from workers.settings import Settings
from workers.startup.process import processor_of

_PAUSED_FOR = "pmp recover"
_NO_JOURNAL = Finding(
    "no_journal", "There is no journal. Messages that came after the backup are lost, unless their senders repeat them."
)


async def recover(
    *,
    since: Annotated[
        str,
        Parameter(help="Read the journal from this day or moment on. Default: all of it, which is safe, but slower."),
    ] = "",
    checked: Annotated[
        str, Parameter(help="Recover nothing. End the alert about an incomplete recovery, and store this reason.")
    ] = "",
    json: AsJson = False,
) -> int:
    """Restore what happened after the backup. Run this before you start anything else.

    RabbitMQ has kept the changed rows in the journal (`pmp topology declare --journal`). Where they are missing, the
    messages are processed again. E-mails that may have been sent before the loss are held until you decide.

    Exit code 1: something could not be restored. It is listed, and the operators get an alert.
    """
    settings = site_settings()
    if checked:
        return await _end_alert(settings, checked, json=json)
    url = broker_url(settings)
    begins_at = moment_of(since, settings.programme.zone, option="--since") if since else None
    async with store_of_any_age(settings) as store:
        await store.read(age.refuse_newer_store)
        await refuse_other_host(store, url)
        if begins_at is None and (began_at := (await store.read(identity.get)).began_at):
            begins_at = min(began_at, now())
        with ThreadPoolExecutor(1) as threads, progress_bar("Reading the journal", quiet=json):
            processor = processor_of(settings, store, threads)
            with await Chain.after(store, settings.private_keys()) as chain:  # nothing may write before the notes
                survey = Survey(processor, chain)
                has_journal = await survey.run(url, settings.machine, begins_at)
                findings = await chain.restore() if has_journal else [_NO_JOURNAL]
            in_queues = 0 if findings else await survey.without_outcome()
            if in_queues and (lost := await survey.lost()):
                text = f"Messages that the journal has, but neither the database nor a queue: {lost:,}."
                findings.append(Finding("unnoted_messages", text))
            await store.migrate()  # the backup may be older than the last upgrade
            await _store_findings(store, findings)
            if findings or await _was_cut_off(store):
                held, in_queues = await _decide_again(settings, processor, begins_at), 0
            else:
                held = await store.write(outbox.hold_mails)
        await store.write(sessions.end_all)  # the backup may have some that ended later
        findings = await store.read(journal.open_findings)  # also those of a run that was interrupted
    if json:
        print_json(
            {"journal": has_journal, "read": survey.read, "new": len(survey.new), "held_mails": held}
            | {"notes": chain.restored, "waiting": in_queues, "findings": findings}
        )
        return int(bool(findings))
    if has_journal:
        say(f"{counted(survey.read, 'message')} in the journal. {len(survey.new):,} were missing in the database.")
        say(f"{counted(chain.restored, 'note')} restored. Messages that still wait in their queues: {in_queues:,}.")
    say(f"Held e-mails: {held:,}. They may have been sent before the loss. See `pmp outbox list --state held`.")
    if not findings:
        pointer("`pmp prove` checks everything. Then start the processes.")
        return 0
    say("INCOMPLETE: access that was withdrawn after the backup may work again. Keep the portals closed.")
    for one in findings:
        say_folded(f"- {one.text}")
    pointer("Repeat what is missing. Then `pmp recover --checked REASON` ends the alert.")
    return 1


async def _was_cut_off(store: Store) -> bool:
    return any((one.part, one.why) == ("mail", _PAUSED_FOR) for one in await store.read(paused.pauses))


async def _decide_again(settings: Settings, processor: Processor, begins_at: datetime | None) -> int:
    """Process the backlog, the messages that no note has restored, and today's sweeps. Hold and count all e-mails."""
    store, operator = processor.store, operator_of(settings)
    await use_patient_secret(store)
    pauses = await store.read(paused.pauses)
    was_cut_off = await _was_cut_off(store)
    await store.write(lambda tx: paused.pause(tx, "mail", operator=operator, why=_PAUSED_FOR, now=now()))
    await _finish_backlog(processor)
    replay = Replay(processor, broker_url(settings), settings.machine, is_careful=was_cut_off)
    await replay.run(begins_at)
    waiting = DeferredProcessor(processor, settings.lease_seconds)
    while await waiting.run_once():  # what they waited for has arrived
        pass
    await _store_findings(store, await replay.findings())
    # No worker has read the queues since the backup. A sweep that waited for that would send its e-mails a second time.
    await Scheduler(store, processor.programme, now, settings.machine).run_due(waits_for_reports=False)
    held = await store.write(outbox.hold_mails)
    if all(one.part != "mail" or one.why == _PAUSED_FOR for one in pauses):
        await store.write(lambda tx: paused.resume(tx, "mail", operator=operator, why=_PAUSED_FOR, now=now()))
    return held


async def _finish_backlog(processor: Processor) -> None:
    """Process the stored reports as of their time of receipt. They came before their senders' other messages."""
    for queue in sorted({one.queue for one in await processor.store.read(unprocessed.senders)}):
        turns = Turns(Quarantine(processor), queue, messages_max=1)
        while await turns.run_once():
            pass


async def _store_findings(store: Store, findings: Sequence[Finding]) -> None:
    async def unit(tx: Transaction) -> None:
        for one in findings:
            await journal.add_finding(tx, one, now())

    await store.write(unit)


async def _end_alert(settings: Settings, why: str, *, json: bool) -> int:
    async def unit(tx: Transaction) -> int:
        number = await journal.check_findings(tx, now())
        if number:
            await record_act(tx, "recovery checked", "recovery", operator=operator_of(settings), why=why, now=now())
        return number

    async with existing_store(settings) as store:
        number = await store.write(unit)
    print_result({"checked": number}, f"{counted(number, 'finding')} checked.", json=json)
    return 0
