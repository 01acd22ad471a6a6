"""`pmp prove` and `pmp backup`: show that the database is right, and copy it."""

from __future__ import annotations

import asyncio
from pathlib import Path
from typing import Annotated

from cyclopts import Parameter

from handlers.operations import recoverability
from messages.errors import BrokerAway, Misconfigured, Permanent, PmpError
from store.contract import Store, Transaction, is_postgres
from store.engines.sqlite import SqliteStore
from store.operations import audit, integrity_checks, overview
from store.operations.audit import Head, Verified
from store.operations.integrity_checks import Proof
from store.recovery import coverage
from workers.cli.app import (
    AT_FAULT,
    GOOD,
    AsJson,
    WrongUse,
    broker_url,
    existing_store,
    exit_code,
    site_settings,
    store_of_any_age,
)
from workers.cli.operators.status import queues_of, show_reconciliation
from workers.cli.output import counted, hint, print_json, progress_bar, say, say_folded
from workers.command_support.files import refuse_unwritable
from workers.factory import now
from workers.operator_tools import key_uses
from workers.settings import Settings

_DEAD_LETTERS_MOVE_SECONDS = 15.0
"""RabbitMQ moves them in a moment, but its counts can be five seconds old."""
_POSTGRES = """PostgreSQL has its own tools, and they copy while everything runs:
  pg_dump --format=custom --file FILE postgresql://USER@HOST/DATABASE
For large databases use pgBackRest. It can also restore any moment.
If an alert asked for the backup, end it with `pmp backup --taken`."""
_DOCUMENTS = (
    "Applicants' documents are not in the database. If you run the portal, copy its folder next (PMP_PORTAL_DOCUMENTS)."
)


async def prove(*, json: AsJson = False) -> int:
    """Prove that every message is in exactly one place, with its effects, and that the audit trail is intact.

    This does the work of `pmp reconcile` and `pmp audit verify`. It also checks that the trail still has the end that the last
    proof saw, that no needed key is missing or wrong, that every stored report and second factor opens, and that the journal
    has lost nothing.
    The result is stored, and `pmp status` shows it. The scheduler does this every night.

    Exit code 1: something is wrong.
    """
    settings = site_settings()
    keys = settings.keys_of_audit()

    async def verify(tx: Transaction) -> tuple[Verified, list[Head]]:
        last = await integrity_checks.last(tx)
        pages = [page async for page in audit.verify(tx, keys=keys, expected=last.heads if last else ())]
        return pages[-1], await audit.heads(tx)

    async with existing_store(settings) as store:
        with progress_bar("Checking every message", quiet=json):
            found = await store.read(lambda tx: overview.reconcile(tx, keys))
        with progress_bar("Checking the audit trail", quiet=json):
            trail, heads = await store.read(verify)
        with progress_bar("Checking the keys", quiet=json):
            key_faults = await store.read(lambda tx: key_uses.faults(tx, settings, now()))
        queues, error = await queues_of(settings)
        if any(queue.hidden for queue in queues):  # a dead letter may be on its way
            await asyncio.sleep(_DEAD_LETTERS_MOVE_SECONDS)
            queues, error = await queues_of(settings)
        hidden = sum(queue.hidden or 0 for queue in queues)
        faults = sum(one.count for one in found.offences) or int(not found.sums_agree)
        proof = Proof(now(), faults + hidden + len(trail.breaks) + len(key_faults), heads)
        await store.write(lambda tx: integrity_checks.record(tx, proof))
        gap, journal_error = await _journal_gap(settings, store, can_ask=bool(queues))
    faults = proof.faults + bool(gap)  # the gap has its own alert, which ends with the next backup
    if json:
        is_counted = bool(queues) and all(queue.hidden is not None for queue in queues if queue.depth is not None)
        print_json(
            {"clean": not faults, "faults": faults, "messages": found.taken, "offences": found.offences}
            | {"hidden": hidden if hidden or is_counted else None}
            | {"audit_entries": trail.rows, "audit_breaks": trail.breaks, "key_faults": key_faults, "journal_gap": gap}
            | {"lost_keys": settings.lost_keys}
        )
    else:
        show_reconciliation(found, queues, is_clean=found.is_clean and not hidden)
        _show_trail(trail)
        for sentence in key_faults:
            say_folded(f"WRONG: {sentence}")
        if gap:
            say_folded(f"WRONG: {gap}")
        if settings.lost_keys:
            say_folded(f"Not checked: the data of {', '.join(settings.lost_keys)} (PMP_LOST_KEYS).")
        if faults or journal_error:
            say(f"NOT PROVED: {counted(faults, 'fault') if faults else 'the journal was not checked'}.")
        else:
            say("Proved: nothing is wrong.")
    if faults:
        return AT_FAULT
    error = error or journal_error
    return GOOD if error is None else exit_code(error)


async def _journal_gap(settings: Settings, store: Store, *, can_ask: bool) -> tuple[str | None, PmpError | None]:
    """Return what the journal lacks, and the error that kept it from being checked now."""
    from workers.recovery.journal_check import check_journal  # noqa: PLC0415 - it loads slowly

    error, is_deleted = None, False
    try:
        is_deleted = can_ask and not await check_journal(store, broker_url(settings), settings.private_keys())
    except (BrokerAway, Misconfigured) as refusal:
        hint(f"The journal was not checked: {refusal}")
        error = refusal
    risk = recoverability.DELETED if is_deleted else recoverability.risk(await store.read(coverage.read), now())
    return f"{risk.text}. {risk.detail}" if risk and risk.name == "journal_incomplete" else None, error


def _show_trail(trail: Verified) -> None:
    for one in trail.breaks:
        say_folded(f"WRONG: audit trail, chain {one.chain}, entry {one.place}: {one.what}.")
    if not trail.breaks:
        say(f"OK: {counted(trail.rows, 'entry', 'entries')} of the audit trail checked.")


async def backup(
    file: Annotated[Path | None, Parameter(help="A new file. It contains patient data.")] = None,
    /,
    *,
    taken: Annotated[
        bool, Parameter(negative="", help="Copy nothing. Record that another tool has just made a backup.")
    ] = False,
    give_up_journal: Annotated[
        bool, Parameter(negative="", help="Copy nothing. Record that the journal was deleted on purpose.")
    ] = False,
) -> None:
    """Copy the SQLite database to a new file. Everything can run meanwhile.

    The database may be from any release, so you can copy it before `pmp migrate`.
    For PostgreSQL, this names the command to use instead.
    The portal's documents (PMP_PORTAL_DOCUMENTS) are not in the database, and need their own backup.
    """
    if [file is not None, taken, give_up_journal].count(True) != 1:
        raise WrongUse("Give exactly one of FILE, --taken and --give-up-journal.")
    settings = site_settings()
    if file is not None:
        await _copy(settings, file)
    elif taken:
        async with existing_store(settings) as store:
            before = await store.read(coverage.read)
            await store.write(lambda tx: coverage.record_backup(tx, before, now()))
        say("Recorded: a backup has everything up to now.")
    else:
        await _give_up_journal(settings)


async def _give_up_journal(settings: Settings) -> None:
    from workers.recovery.journal_publisher import JournalNotes  # noqa: PLC0415 - it loads slowly

    async with existing_store(settings) as store:
        notes = JournalNotes(broker_url(settings))
        try:
            if await notes.send(b""):
                raise WrongUse("The journal still exists. First delete the queue pmp.journal in RabbitMQ.")
        finally:
            await notes.close()
        await store.write(coverage.give_up)
    say("This site has no journal now. If its database is lost, so is everything after the last backup.")


async def _copy(settings: Settings, file: Path) -> None:
    if is_postgres(settings.store.get_secret_value()):
        raise WrongUse(f"{_POSTGRES}\n{_DOCUMENTS}")
    try:
        refuse_unwritable(file, must_be_new=True)
    except Permanent as error:  # Backup scripts know this as exit code 78.
        raise Misconfigured(error.text) from None
    async with store_of_any_age(settings) as store:
        assert isinstance(store, SqliteStore)
        before, began_at = await store.read(coverage.read_if_kept), now()
        with progress_bar("Copying the database"):
            await store.backup(file)
        try:
            if before is not None and before.head.format:
                await store.write(lambda tx: coverage.record_backup(tx, before, began_at))
        except PmpError as error:  # the copy of a full or damaged database is worth the most
            hint(f"warning: The copy is complete, but the database could not record it. {error}")
    size = (await asyncio.to_thread(file.stat)).st_size
    say(f"Copied to {file} ({size / 1e6:,.1f} MB). It contains patient data. Keep it encrypted.")
    say(_DOCUMENTS)
