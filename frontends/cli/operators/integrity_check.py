"""`pmp prove`: check the integrity of the database, the queues and the journal.

Reconciliation checks that every received message is in exactly one place.
"""

import asyncio
from collections.abc import Sequence
from dataclasses import replace
from typing import Annotated

from cyclopts import Parameter

from frontends.cli.app import (
    EXIT_FAILURE,
    EXIT_OK,
    AsJson,
    exit_code,
    load_site_settings,
    open_existing_store,
    require_broker_url,
)
from frontends.cli.bulk_actions import build_decision
from frontends.cli.operators._integrity_results import (
    CheckResults,
    DataChecks,
    JournalChecks,
    TrailCheck,
    build_json,
    print_results,
)
from frontends.cli.operators.status import read_queue_depths
from frontends.cli.output import print_json, progress_bar
from frontends.command_support.terminal import print_stderr
from handlers.operations import recoverability
from handlers.reviews.index_check import check_index
from messages.errors import BrokerAway, Misconfigured, PmpError
from store.contract import Store, Transaction
from store.engines.server import identify_server, require_server
from store.operations import audit, integrity_checks, overview
from store.operations.integrity_checks import IntegrityResult
from store.recovery import comparison, coverage
from workers.broker.queue_depths import Depth
from workers.factory import now
from workers.operator_tools.key_verification import verify_encrypted_data
from workers.operator_tools.operator_actions import Decision
from workers.settings import Settings

_DEAD_LETTERS_MOVE_SECONDS = 15.0
"""RabbitMQ moves them in a moment, but its counts can be five seconds old."""


async def prove(
    *,
    checked: Annotated[
        str,
        Parameter(help="Accept that entries were removed from the end of the audit trail, and record this reason."),
    ] = "",
    json: AsJson = False,
) -> int:
    """Run a full integrity check of the messages, audit trail, patient index, keys and journal.

    The command runs `pmp reconcile` and `pmp audit verify`, and looks for audit entries removed since the last check.
    It checks that the search index has every active fill and no voided one. It tests the required keys, and decrypts
    every stored report and MFA secret. The journal must be complete, and the database must have all of its commits.

    The scheduler runs this check every night, and `pmp status` shows the latest result.

    Exit code 1: a problem was found. Exit code 69 or 78: the queues or the journal could not be checked.
    """
    settings = load_site_settings()
    acceptance = build_decision(settings, checked) if checked else None
    async with open_existing_store(settings) as store:
        data = await _check_and_record(settings, store, acceptance, quiet=json)
        journal = await _check_journal(settings, store, is_broker_available=bool(data.queues))
    results = CheckResults(data, journal)
    if json:
        print_json(build_json(results, settings))
    else:
        print_results(results, settings)
    if results.problem_count:
        return EXIT_FAILURE
    return EXIT_OK if results.error is None else exit_code(results.error)


async def _check_and_record(
    settings: Settings, store: Store, acceptance: Decision | None, *, quiet: bool
) -> DataChecks:
    """Check the data, and store the result. ``acceptance`` is the decision to accept removed audit entries."""
    server = await store.read(identify_server)
    checks = await _check_data(settings, store, accepts_missing_heads=acceptance is not None, quiet=quiet)
    result = IntegrityResult(ended_at=now(), faults=checks.problem_count, heads=checks.trail.next_heads)

    async def record(tx: Transaction) -> None:
        await require_server(tx, server)  # The next check would miss the entries that only the old server had.
        await _record_result(tx, result, is_complete=checks.is_complete)
        if acceptance is not None and checks.trail.accepted_heads:
            await acceptance.record(tx, "audit break accepted", audit.format_heads(checks.trail.accepted_heads))

    await store.write(record)
    return checks


async def _check_data(settings: Settings, store: Store, *, accepts_missing_heads: bool, quiet: bool) -> DataChecks:
    with progress_bar("Checking every message", quiet=quiet):
        reconciliation = await store.read(lambda tx: overview.reconcile(tx, settings.keys_of_audit()))
    with progress_bar("Checking the audit trail", quiet=quiet):
        trail = await store.read(lambda tx: _verify_trail(tx, settings, accepts_missing=accepts_missing_heads))
    with progress_bar("Checking the patient index", quiet=quiet):
        index = await store.read(check_index)
    with progress_bar("Checking the keys", quiet=quiet):
        key_problems = await store.read(lambda tx: verify_encrypted_data(tx, settings, now()))
    queues, broker_error = await _read_settled_queues(settings, store)
    return DataChecks(
        reconciliation=reconciliation,
        trail=trail,
        index=index,
        key_problems=key_problems,
        queues=queues,
        broker_error=broker_error,
    )


async def _record_result(tx: Transaction, result: IntegrityResult, *, is_complete: bool) -> None:
    """Store the result. An incomplete check does not end the alert, because it may have skipped what the last one found."""
    if not (is_complete or result.faults) and (last_check := await integrity_checks.last(tx, result.ended_at)):
        result = replace(result, faults=last_check.faults)
    await integrity_checks.record(tx, result)


async def _verify_trail(tx: Transaction, settings: Settings, *, accepts_missing: bool) -> TrailCheck:
    """Verify the audit trail, including the heads that the last check expected or saw.

    A missing head stays expected until an operator accepts that, so that repeating the check hides no removal (rule 60).
    """
    last_check = await integrity_checks.last(tx, now())
    last_heads = last_check.heads if last_check else ()
    missing_heads = await audit.list_missing_heads(tx, last_heads)
    accepted_heads = missing_heads if accepts_missing else []
    expected_heads = [head for head in last_heads if head not in accepted_heads]
    trail = await audit.verify_to_end(tx, keys=settings.keys_of_audit(), expected=expected_heads)
    # If a new row has taken the place of a missing one, the later head in this list counts.
    next_heads = [*await audit.heads(tx), *(head for head in missing_heads if head not in accepted_heads)]
    return TrailCheck(trail, next_heads, accepted_heads)


async def _read_settled_queues(settings: Settings, store: Store) -> tuple[Sequence[Depth], PmpError | None]:
    """Read the queues' counts. If dead letters seem stuck, wait and read again, because they may be on their way."""
    has_journal = (await store.read(coverage.read)).has_journal
    queues, error = await read_queue_depths(settings, has_journal=has_journal)
    if not any(queue.hidden for queue in queues):
        return queues, error
    await asyncio.sleep(_DEAD_LETTERS_MOVE_SECONDS)
    return await read_queue_depths(settings)


async def _check_journal(settings: Settings, store: Store, *, is_broker_available: bool) -> JournalChecks:
    """Compare the journal with the database, which stores any loss. Return the losses that are known by then."""
    from workers.recovery.journal_check import check_journal  # noqa: PLC0415 - it loads slowly

    error = None
    has_journal = True
    if is_broker_available:
        try:
            has_journal = await check_journal(store, require_broker_url(settings), settings.private_keys())
        except (BrokerAway, Misconfigured) as failure:
            print_stderr(f"The journal was not checked: {failure}")
            error = failure
    gap = await _describe_journal_gap(store, is_deleted=not has_journal)
    return JournalChecks(gap=gap, lost_commits=await _describe_lost_commits(settings, store), error=error)


async def _describe_journal_gap(store: Store, *, is_deleted: bool) -> str | None:
    """Return what the journal lacks. Other risks to a recovery, such as an old backup, are not gaps."""
    risk = (
        recoverability.DELETED if is_deleted else recoverability.find_worst_risk(await store.read(coverage.read), now())
    )
    return f"{risk.text}. {risk.detail}" if risk and risk.name == "journal_incomplete" else None


async def _describe_lost_commits(settings: Settings, store: Store) -> str | None:
    """Return what the checks of the journal have found missing from the database."""
    first_lost = (await store.read(comparison.read)).first_lost
    if first_lost is None:
        return None
    risk = recoverability.describe_lost_commits(first_lost, settings.programme.zone)
    return f"{risk.text}. {risk.detail}"
