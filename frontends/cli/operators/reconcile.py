"""`pmp reconcile`: check that every received message is in exactly one place."""

from collections.abc import Sequence

from frontends.cli.app import (
    EXIT_FAILURE,
    EXIT_OK,
    AsJson,
    exit_code,
    load_site_settings,
    open_existing_store,
)
from frontends.cli.operators.status import read_queue_depths
from frontends.cli.output import (
    print_json,
    print_line,
    print_wrapped,
    progress_bar,
)
from frontends.command_support.terminal import print_stderr
from handlers.program.dates import format_count
from store.operations import overview
from store.operations.overview import Reconciliation
from store.recovery import coverage
from workers.broker.queue_depths import Depth


async def reconcile(*, json: AsJson = False) -> int:
    """Check that no received message was lost or processed twice, and that its changes are still in the database.

    This compares the inbox, deferred messages, dead letters, outbox and audit trail. To check the audit trail itself,
    run `pmp audit verify`. To check that RabbitMQ delivers every message to a worker, run `pmp doctor`.

    Exit code 1: a problem was found.
    """
    settings = load_site_settings()
    async with open_existing_store(settings) as store:
        with progress_bar("Checking every message", quiet=json):
            reconciliation = await store.read(lambda tx: overview.reconcile(tx, settings.keys_of_audit()))
        has_journal = (await store.read(coverage.read)).has_journal
    queues, error = await read_queue_depths(settings, has_journal=has_journal)
    is_clean = reconciliation.is_clean and not any(queue.hidden for queue in queues)
    if json:
        print_json(_build_reconciliation_json(reconciliation, queues, is_clean=is_clean and error is None))
    else:
        print_reconciliation(reconciliation, queues, is_clean=is_clean)
    if not is_clean:
        return EXIT_FAILURE
    return EXIT_OK if error is None else exit_code(error)


def _build_reconciliation_json(
    reconciliation: Reconciliation, queues: Sequence[Depth], *, is_clean: bool
) -> dict[str, object]:
    return {
        "clean": is_clean,
        "taken": reconciliation.taken,
        "inbox": dict(reconciliation.inbox),
        "retired": reconciliation.retired,
        "deferred": reconciliation.deferred,
        "backlog": reconciliation.backlog,
        "open_dead_letters": reconciliation.open_dead_letters,
        "offences": reconciliation.offences,
        "queues": [
            {"name": queue.name, "depth": queue.depth, "consumers": queue.consumers, "hidden": queue.hidden}
            for queue in queues
        ],
    }


def print_reconciliation(reconciliation: Reconciliation, queues: Sequence[Depth], *, is_clean: bool) -> None:
    """Print where the messages are, each inconsistency, and the overall result."""
    _print_message_counts(reconciliation, queues)
    _print_inconsistencies(reconciliation, queues)
    if not is_clean:
        print_line("Problems were found. See the details above.")
    elif queues:
        print_wrapped("OK: no message that a worker received was lost or processed twice.")
        print_wrapped("Not checked: whether every message reaches a worker. `pmp doctor` checks the routing.")
    else:
        print_line("OK in the database. The queues were not checked.")


def _print_message_counts(counts: Reconciliation, queues: Sequence[Depth]) -> None:
    states = [f"{count:,} {state}" for state, count in counts.inbox.items()]
    if counts.retired:
        states.append(f"{counts.retired:,} completed and deleted after the retention period")
    print_wrapped(f"{format_count(counts.taken, 'message')} received: {', '.join(states) or 'none'}.")
    print_line(f"Deferred: {counts.inbox.get('waiting', 0):,}. Scheduled retries: {counts.deferred:,}.")
    print_line(f"Failed: {counts.inbox.get('dead', 0):,}. Open dead letters: {counts.open_dead_letters:,}.")
    if counts.backlog:
        print_line(f"In the backlog, not processed yet: {counts.backlog:,}.")
    if queues:
        print_line(f"Still in queues: {sum(queue.depth or 0 for queue in queues):,}.")


def _print_inconsistencies(reconciliation: Reconciliation, queues: Sequence[Depth]) -> None:
    for violation in reconciliation.offences:
        examples = violation.places  # the first few messages or rows that have this problem
        for example in examples:
            print_wrapped(f"FAILED: {example} {violation.text}.")
        if violation.count > len(examples):
            print_line(f"FAILED: … and {violation.count - len(examples):,} more.")
    for queue in queues:
        if queue.hidden:
            stuck = format_count(queue.hidden, "message")
            print_wrapped(
                f"FAILED: {queue.name} contains {stuck} that RabbitMQ cannot move. Run `pmp doctor` for details."
            )
    if any(queue.hidden is None and queue.depth is not None for queue in queues):
        print_stderr(
            "Not checked: dead letters that RabbitMQ cannot move. The management API did not return any counts."
        )
