"""`pmp status`, `pmp trace` and `pmp reconcile`: what needs a person, and what happened to a message."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import asdict
from datetime import datetime
from typing import Annotated

from cyclopts import Parameter

from handlers.operations import operator_alerts
from handlers.operations.operator_alerts import Need, Snapshot, at_most, shown_kind
from messages.errors import BrokerAway, Misconfigured, PmpError
from store.contract import Transaction
from store.operations import message_history, overview
from store.operations.flow import totals
from store.operations.message_attempts import WORDS, PastAttempt
from store.operations.overview import Cause, Reconciliation, Status, Stock
from store.reviews import projection_progress
from workers.broker import queue_depths
from workers.broker.queue_depths import Depth
from workers.cli.app import AT_FAULT, GOOD, AsJson, existing_store, exit_code, site_settings
from workers.cli.output import age, counted, hint, moment, print_json, print_table, progress_bar, say, say_folded
from workers.factory import management_of, now
from workers.operator_tools.write_probe import WriteProbe
from workers.settings import Settings

_STATES = {"dead": "failed", "claimed": "being sent", "handed_over": "being sent"}
"""Clearer words for some states."""
_THINGS = {"mail": "e-mail", "event": "event", "answer": "answer"}


async def status(
    *,
    everything: Annotated[
        bool, Parameter(name="--all", negative="", help="Also list empty queues and finished sweeps.")
    ] = False,
    json: AsJson = False,
) -> int:
    """Show whether everything runs, and what needs a person.

    Exit code 69: RabbitMQ does not answer. Exit code 78: it refuses the login. The rest is shown all the same.
    """
    settings = site_settings()
    at = now()

    async def unit(tx: Transaction) -> tuple[Snapshot, int | None, Stock | None]:
        found = await operator_alerts.look(tx, settings.programme, at)
        percent = (await projection_progress.progress(tx)).rebuild_percent
        return found, percent, await overview.stock(tx) if json else None

    async with existing_store(settings) as store:
        snapshot, rebuild_percent, stock = await store.read(unit)
        snapshot = await WriteProbe(store).complete(snapshot)
    queues, error = await queues_of(settings)
    found = [*_broker_needs(queues, error), *snapshot.needs]
    if stock is not None:
        shown = _status_json(snapshot.status, found, queues) | {"rebuild_percent": rebuild_percent}
        print_json(shown | _stock_json(stock, snapshot.status.causes))
    else:
        _show_needs(found, is_checked=bool(queues))
        _show_status(snapshot.status, queues, rebuild_percent, everything=everything)
    return GOOD if error is None else exit_code(error)


async def queues_of(settings: Settings) -> tuple[Sequence[Depth], PmpError | None]:
    """Return the queues, or none and the error. Print that error."""
    if not settings.amqp_url.get_secret_value():
        hint("The queues were not checked: no RabbitMQ is set (PMP_AMQP_URL).")
        return (), None
    try:
        return await queue_depths.depths(settings.amqp_url.get_secret_value(), management_of(settings)), None
    except (BrokerAway, Misconfigured) as error:
        hint(f"The queues were not checked: {error}")
        return (), error


def _broker_needs(queues: Sequence[Depth], error: PmpError | None) -> Iterator[Need]:
    """Yield what only RabbitMQ can tell."""
    if error is not None:
        text = "RabbitMQ cannot be reached, so no message arrives"
        yield Need("broker_away", "now", text, "Start it, or correct PMP_AMQP_URL.", "pmp doctor")
    if missing := [queue.name for queue in queues if queue.depth is None]:
        text = f"Queues are missing: {', '.join(missing)}"
        yield Need("queues_missing", "now", text, "Nobody can send these messages.", "pmp topology declare")


def _show_needs(found: Sequence[Need], *, is_checked: bool) -> None:
    """Print in one sentence whether everything runs and what needs a person, then each need with its command."""
    things = f"{counted(len(found), 'thing')} need{'s' if len(found) == 1 else ''} you"
    if any(need.urgency == "now" for need in found):
        say(f"Not everything runs, and {things}:")
    elif not is_checked:
        rest = f"{things}:" if found else "nothing else needs you."
        say(f"The queues were not checked; {rest}")
    else:
        say(f"Everything runs, but {things}:" if found else "Everything runs, and nothing needs you.")
    for need in found:
        say_folded(f"- {need.text}. {need.detail} → `{need.command}`", rest="  ")
    say()


def _show_status(snapshot: Status, queues: Sequence[Depth], rebuild_percent: int | None, *, everything: bool) -> None:
    at = snapshot.seen_at
    if snapshot.causes:
        _show_causes("Failed messages", snapshot.causes, at)
    if snapshot.waiting:
        _show_causes("Waiting messages", snapshot.waiting, at)
    if snapshot.backlog:
        lines = [(one.sender, one.queue, one.count, age(one.oldest_at, at)) for one in snapshot.backlog]
        print_table("Backlog: received, not processed yet", ["sender", "queue", "messages", "oldest"], lines)
        say()
    if rebuild_percent is not None:
        say(f"Patient data is being rebuilt: {rebuild_percent} % of the records are read.")
    handled = [f"{number:,} {_STATES.get(state, state)}" for state, number in totals(snapshot.passed).items()]
    say_folded(f"Last 24 hours: {', '.join(handled) or 'nothing was handled'}.")
    left = [
        f"{at_most(one.count)} {_THINGS[one.channel]} {_STATES.get(one.state, one.state)}" for one in snapshot.outbox
    ]
    say_folded(f"Not sent: {', '.join(left) or 'nothing'}.")
    shown = [queue for queue in queues if everything or queue.depth != 0]
    if queues and not shown:
        say(f"Queues: all {len(queues)} are empty.")
    elif shown:
        rows = [(one.name, "missing" if one.depth is None else one.depth, one.consumers) for one in shown]
        print_table("Queues", ["queue", "messages", "workers"], rows)
    if everything:
        sweeps = [(one.sweep, moment(one.for_date), f"{age(one.ran_at, at)} ago") for one in snapshot.sweeps]
        print_table("Sweeps", ["sweep", "last for", "ran"], sweeps)
        processes = [
            (one.machine, " ".join(one.roles), one.version, f"{age(one.seen_at, at)} ago") for one in snapshot.processes
        ]
        print_table("Processes", ["process", "does", "version", "last sign"], processes)


def _show_causes(title: str, causes: Sequence[Cause], at: datetime) -> None:
    rows = [
        (shown_kind(one.kind), one.count, age(one.oldest_at, at), one.place, f"{one.text} ({one.code})")
        for one in causes
    ]
    print_table(title, ["kind", "number", "oldest", "place", "reason"], rows)
    say()


def _status_json(snapshot: Status, found: Sequence[Need], queues: Sequence[Depth]) -> dict[str, object]:
    return {
        "needs": found,
        "queues": _queues_json(queues),
        "last_day": totals(snapshot.passed),
        "outbox": snapshot.outbox,
        "waiting": snapshot.waiting,
        "failures": snapshot.causes,
        "sweeps": snapshot.sweeps,
        "troubles": snapshot.troubles,
        "processes": snapshot.processes,
        "backlog": snapshot.backlog,
    }


def _stock_json(stock: Stock, causes: Sequence[Cause]) -> dict[str, object]:
    return {
        "inbox": stock.inbox,
        "deferred": asdict(stock.deferred) | {"next_due_at": stock.next_due_at},
        "dead_letters": {**stock.dead_letters, "groups": causes},
    }


def _queues_json(queues: Sequence[Depth]) -> list[dict[str, object]]:
    return [{"name": queue.name, "depth": queue.depth, "consumers": queue.consumers} for queue in queues]


async def trace(
    reference: Annotated[
        str,
        Parameter(
            help="A message id; or the number of a ticket, registration, account, dispenser or transaction; or a file name."
        ),
    ],
    /,
    *,
    json: AsJson = False,
) -> int:
    """Show what happened to a message, in order, and each of its attempts.

    Exit code 1: nothing was found.
    """

    async def unit(tx: Transaction) -> tuple[message_history.MessageHistory, ...]:
        return await message_history.trace(tx, reference) + await message_history.in_backlog(tx, reference)

    async with existing_store(site_settings()) as store:
        stories = await store.read(unit)
    if json:
        print_json(stories)
        return GOOD if stories else AT_FAULT
    if not stories:
        hint(
            "Nothing with this id, number or file name has been received. It may still be in a queue: see `pmp status`."
        )
        return AT_FAULT
    for story in stories:
        state = _STATES.get(story.state, story.state)
        say_folded(f"{story.kind} from {story.sender}: {state} ({story.message_id})")
        for event in story.events:
            say_folded(f"{event.at:%Y-%m-%d %H:%M:%S} UTC  {event.what:<10} {event.text}", indent="  ", rest=" " * 6)
        if story.attempts:
            say("  Attempts:")
        for attempt in story.attempts:
            say_folded(_attempt_line(attempt), indent="  ", rest=" " * 6)
        if story.lost_attempts:
            say(f"  The process ended during {counted(story.lost_attempts, 'attempt')}.")
    return GOOD


def _attempt_line(attempt: PastAttempt) -> str:
    at = "" if attempt.at is None else f"{attempt.at:%Y-%m-%d %H:%M:%S} UTC  "
    number = "" if attempt.number is None else f"{attempt.number}. "
    return f"{at}{number}{WORDS[attempt.outcome]}: {attempt.cause}"


async def reconcile(*, json: AsJson = False) -> int:
    """Check that no message is lost or handled twice, and that its effects are still in the database.

    This compares inbox, waiting messages, dead letters, outbox and audit trail. `pmp audit verify` checks the trail itself.

    Exit code 1: something is wrong.
    """
    settings = site_settings()
    async with existing_store(settings) as store:
        with progress_bar("Checking every message", quiet=json):
            found = await store.read(lambda tx: overview.reconcile(tx, settings.keys_of_audit()))
    queues, error = await queues_of(settings)
    is_clean = found.is_clean and not any(queue.hidden for queue in queues)
    if json:
        print_json(_conservation_json(found, queues, is_clean=is_clean))
    else:
        show_reconciliation(found, queues, is_clean=is_clean)
    if not is_clean:
        return AT_FAULT
    return GOOD if error is None else exit_code(error)


def _conservation_json(found: Reconciliation, queues: Sequence[Depth], *, is_clean: bool) -> dict[str, object]:
    return {
        "clean": is_clean,
        "taken": found.taken,
        "inbox": dict(found.inbox),
        "retired": found.retired,
        "deferred": found.deferred,
        "backlog": found.backlog,
        "open_dead_letters": found.open_dead_letters,
        "offences": found.offences,
        "queues": [one | {"hidden": queue.hidden} for one, queue in zip(_queues_json(queues), queues, strict=True)],
    }


def show_reconciliation(found: Reconciliation, queues: Sequence[Depth], *, is_clean: bool) -> None:
    """Print where the messages are, and each fault."""
    states = [f"{number:,} {state}" for state, number in found.inbox.items()]
    states += [f"{found.retired:,} finished and deleted by age"] if found.retired else []
    say_folded(f"{counted(found.taken, 'message')} received: {', '.join(states) or 'none'}.")
    say(f"Waiting: {found.inbox.get('waiting', 0):,}. Planned retries: {found.deferred:,}.")
    say(f"Failed: {found.inbox.get('dead', 0):,}. Open dead letters: {found.open_dead_letters:,}.")
    if found.backlog:
        say(f"In the backlog, not processed yet: {found.backlog:,}.")
    if queues:
        say(f"Still in queues: {sum(queue.depth or 0 for queue in queues):,}.")
    for offence in found.offences:
        for place in offence.places:
            say_folded(f"WRONG: {place} {offence.text}.")
        if offence.count > len(offence.places):
            say(f"WRONG: … and {offence.count - len(offence.places):,} more.")
    for queue in queues:
        if queue.hidden:
            hidden = counted(queue.hidden, "message")
            say_folded(f"WRONG: {queue.name} holds {hidden} that RabbitMQ cannot move: see `pmp doctor`.")
    if any(queue.hidden is None and queue.depth is not None for queue in queues):
        hint("Not checked: dead letters that RabbitMQ cannot move. Its management API gave no counts.")
    if not is_clean:
        say("Something is wrong: see the lines above.")
    elif queues:
        say("OK: no message is lost, none was handled twice.")
    else:
        say("OK in the database. The queues were not checked.")
