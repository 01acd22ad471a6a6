"""List what needs a person. The console, `pmp status`, `pmp health`, the e-mail to the people on call and the metrics use it.

Every text here is free of personal data: it has kinds, codes, numbers and names of our own parts.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import date, datetime, timedelta
from typing import Final

from handlers.operations import bounces, component_failures, recoverability
from handlers.operations.alert_help import HELP, Urgency
from handlers.operations.alert_keys import COMPONENT_FAILS, parse_alert_key
from handlers.program.dates import age, counted
from handlers.program.policy import Policy
from handlers.sweeps import IntervalSweep, sweeps
from messages.message import kinds
from store.contract import Transaction
from store.dispensing import drugs
from store.messaging.outbox import FOR_THE_SITE
from store.operations import clocks, failures, overview, paused
from store.operations.failures import SERVER_ENDED, Failure
from store.operations.flow import Process
from store.operations.overview import COUNTED_MAX, Cause, Status
from store.operations.paused import Pause
from store.recovery import coverage, journal


@dataclass(frozen=True, slots=True)
class Need:
    """Something that needs a person.

    ``name`` never changes and names the help page. ``about`` is the cause, if the need has one.
    """

    name: str
    urgency: Urgency
    text: str
    detail: str
    command: str
    about: str = ""


@dataclass(frozen=True, slots=True)
class Snapshot:
    """The state of the store, what is paused, and what needs a person."""

    status: Status
    pauses: Sequence[Pause]
    needs: Sequence[Need]


SILENT: Final = component_failures.HEARTBEAT_TIMEOUT
_NOT_SENT_MAX = timedelta(minutes=10)
_RETRY_LATE = timedelta(minutes=5)
_BACKLOG_LATE = timedelta(minutes=30)
_DAILY_LATE, _INTERVAL_LATE = timedelta(minutes=60), timedelta(minutes=10)
_MANY: Final = 20
_GREYLISTED_MAX: Final = 5
_LONG_PAUSE = timedelta(hours=1)
_PROOF_LATE = timedelta(hours=26)
_UPLOADS: Final[Mapping[str, Urgency]] = {"uploads_wait": "now", "uploads_unfinished": "today"}
"""The needs that SFTP servers report."""
_INTAKE_ALERTS: Final = frozenset({"intake_blocked", "queues_unchecked"})
_EFFECTS_OF_NO_WRITES: Final = frozenset(
    {
        "nobody_consumes",
        "queue_stalled",
        "sweep_missed",
        "retries_overdue",
        "backlog_late",
        "mail_stands_still",
        "events_stand_still",
    }
)
_CHANNELS = {"mail": "e-mail", "event": "event", "answer": "answer"}


async def look(tx: Transaction, policy: Policy, now: datetime) -> Snapshot:
    """Return the state of the store with what needs a person, the urgent things first."""
    status, pauses = await overview.status(tx, now), await paused.pauses(tx)
    found = [need for check in CHECKS for need in check(status, pauses, policy)]
    found += _drug_table(await drugs.last_loads(tx), now, policy)
    found += _future_runs(await clocks.last_future_run(tx, policy.local_date(now), now))
    found += _recovery(await journal.open_findings(tx))
    found += _bounces(await bounces.statuses_of_site(tx, status))
    if risk := recoverability.risk(await coverage.read(tx), now):
        found.append(Need(risk.name, HELP[risk.name].urgency, risk.text, risk.detail, HELP[risk.name].command))
    return Snapshot(status, pauses, sorted(found, key=lambda need: need.urgency != "now"))


def explained_by(cause: Need, snapshot: Snapshot) -> Snapshot:
    """Return the snapshot with the reason why the database takes no writes, and without the needs that follow from it."""
    rest = [need for need in snapshot.needs if need.name not in _EFFECTS_OF_NO_WRITES and need.text != cause.text]
    return replace(snapshot, needs=[cause, *rest])


async def why_database_is_full(tx: Transaction, now: datetime) -> str | None:
    """Return what a live worker has stored about a database that had no space for its batch."""
    for failure in await failures.current(tx, after=now - SILENT):
        key = parse_alert_key(failure.part)
        if key.alert == "disk_full" and key.subject == "database":
            return failure.error
    return None


def shown_kind(kind: str) -> str:
    """Return the kind of a message, or ``unknown`` if we have no such kind. Senders choose these names."""
    return kind if kind in kinds() else "unknown"


def at_most(number: int) -> str:
    """Return a number, or ``1,000+`` where counting stopped."""
    return f"{number:,}" if number < COUNTED_MAX else f"{COUNTED_MAX:,}+"


def running(status: Status) -> list[Process]:
    """Return the processes that have neither stopped nor fallen silent."""
    return [one for one in status.processes if not one.is_stopped and status.seen_at - one.seen_at <= SILENT]


def _nobody_consumes(status: Status, pauses: Sequence[Pause], _: Policy) -> Iterator[Need]:
    if _subjects(status, "clock_wrong"):
        return  # Heartbeats then say nothing.
    workers = [one for one in status.processes if "worker" in one.roles]
    steps = "Start a worker. If it ends at once, its last line names the wrong setting."
    if not workers:
        yield Need("nobody_consumes", "now", "No worker runs, so no message is handled", steps, "pmp worker")
        return
    are_paused = {one.part for one in pauses}
    explained = are_paused | _subjects(status, "queue_stalled")
    silent = []
    for queue in workers[0].queues:  # the newest worker knows the queues of the present release
        last_at = max(one.queues[queue] for one in workers if queue in one.queues)
        if status.seen_at - last_at > SILENT and queue not in explained:
            silent.append((last_at, queue))
    if silent:
        names = (
            "any queue" if len(silent) == len(workers[0].queues) else ", ".join(queue for _, queue in sorted(silent))
        )
        text = f"No worker reads {names} for {age(min(silent)[0], status.seen_at)}"
        yield Need("nobody_consumes", "now", text, steps, "pmp doctor")


def _confirmed(status: Status) -> list[Failure]:
    """Return what live processes found twice in a row, and the last words of servers."""
    return [
        found
        for found in status.troubles
        if (found.failures > 1 and status.seen_at - found.last_at <= SILENT) or found.part.startswith(SERVER_ENDED)
    ]


def _subjects(status: Status, name: str) -> set[str]:
    """Return what the checks that raise a need are about, such as their queues."""
    keys = [parse_alert_key(failure.part) for failure in _confirmed(status)]
    return {key.subject for key in keys if key.alert == name}


def _checked(status: Status, _: Sequence[Pause], __: Policy) -> Iterator[Need]:
    """Yield the results of regular checks. If several processes found the same, the first one counts."""
    skipped = {COMPONENT_FAILS, *_UPLOADS, *_INTAKE_ALERTS}
    if _subjects(status, "journal_unconfirmed"):
        skipped.add("queue_stalled")
    first = {(parse_alert_key(failure.part).alert, failure.error): failure for failure in reversed(_confirmed(status))}
    for (name, text), failure in first.items():
        if name not in skipped:
            detail = f"This began {age(failure.since_at, status.seen_at)} ago."
            yield Need(name, HELP[name].urgency, text, detail, HELP[name].command)


def _intake(status: Status, _: Sequence[Pause], __: Policy) -> Iterator[Need]:
    """Yield the results of the health checks of message intake, once for each check."""
    first: dict[tuple[str, str], Failure] = {}
    for failure in reversed(_confirmed(status)):
        key = parse_alert_key(failure.part)
        first[key.alert, key.subject] = failure
    for (name, _check), failure in first.items():
        since = f"This began {age(failure.since_at, status.seen_at)} ago."
        if name == "queues_unchecked":
            detail = f"{since} Only RabbitMQ's management API can tell, and it is not set or does not say."
            yield Need(name, "today", failure.error, detail, "pmp doctor")
        elif name == "intake_blocked":
            yield Need(name, "now", failure.error, f"{since} Senders may be turned away.", "pmp doctor")


def _not_sent(status: Status, pauses: Sequence[Pause], _: Policy) -> Iterator[Need]:
    are_paused = {one.part for one in pauses}
    if status.last_reply.endswith(FOR_THE_SITE) and "mail" not in are_paused:
        detail = f"It answers {status.last_reply[:3]} for every recipient. The e-mails stay due."
        yield Need("mail_stands_still", "now", "The mail server refuses all e-mails", detail, "pmp outbox list")
        are_paused.add("mail")  # one need is enough
    if "mail" in _subjects(status, "disk_full"):
        are_paused.add("mail")
    for one in status.outbox:
        if one.state != "due" or one.oldest_at is None or status.seen_at - one.oldest_at <= _NOT_SENT_MAX:
            continue
        since = status.seen_at - _NOT_SENT_MAX
        was_sent = any(row.kind == one.channel and row.outcome == "sent" and row.slot > since for row in status.passed)
        # One address that is asked to wait is no outage. Mail servers do this to senders that they do not know.
        is_greylisted = one.channel == "mail" and one.count < _GREYLISTED_MAX and status.last_reply.startswith("4")
        if was_sent or is_greylisted or ("mail" if one.channel == "mail" else "publish") in are_paused:
            continue
        name = "mail_stands_still" if one.channel == "mail" else "events_stand_still"
        thing = _CHANNELS[one.channel]
        oldest = age(one.oldest_at, status.seen_at)
        text = f"{thing.capitalize()}s are not sent: {at_most(one.count)} due, the oldest for {oldest}"
        yield Need(name, "now", text, _why_not_sent(status, one.channel), "pmp outbox list")


def _why_not_sent(status: Status, channel: str) -> str:
    """Return the code of the mail server's last reply, or ask for a relay. The rest of a reply may have an address."""
    relays = [one for one in running(status) if "relay" in one.roles]
    if not relays:
        return "No relay runs. Start one."
    if channel == "mail" and (code := re.match(r"[2-5]\d\d\b", status.last_reply)):
        return f"The mail server answers {code[0]}."
    return "A relay runs, but nothing leaves. See its log."


def _retries_overdue(status: Status, pauses: Sequence[Pause], _: Policy) -> Iterator[Need]:
    since = status.overdue_since
    if since is not None and status.seen_at - since > _RETRY_LATE and all(one.part != "waiting" for one in pauses):
        text = f"Waiting messages are {age(since, status.seen_at)} late"
        yield Need("retries_overdue", "now", text, "Relays run retries and replays. Does one run?", "pmp relay")


def _backlog_late(status: Status, pauses: Sequence[Pause], _: Policy) -> Iterator[Need]:
    are_paused = {one.part for one in pauses}
    waiting = [one for one in status.backlog if one.queue not in are_paused]
    if waiting and status.seen_at - waiting[0].oldest_at > _BACKLOG_LATE:
        number, oldest = counted(sum(one.count for one in waiting), "report"), age(waiting[0].oldest_at, status.seen_at)
        text = f"Received, but not processed: {number}, the oldest for {oldest}"
        yield Need("backlog_late", "today", text, "Histories lack their records. Is the number falling?", "pmp status")


def late_sweeps(status: Status, pauses: Sequence[Pause], policy: Policy) -> Sequence[str]:
    """Return the sweeps that should have run, without the paused ones."""
    last = {one.sweep: one for one in status.sweeps}
    late = []
    for name, sweep in sweeps().items():
        if any(one.part == name for one in pauses):
            continue
        if isinstance(sweep, IntervalSweep):
            ran_at = last[name].ran_at if name in last else None
            is_late = ran_at is None or status.seen_at - ran_at > sweep.every + _INTERVAL_LATE
        else:
            today = policy.local_date(status.seen_at)
            due_at = datetime.combine(today, sweep.at, tzinfo=policy.zone)
            is_late = status.seen_at - due_at > _DAILY_LATE and (
                name not in last or last[name].for_date < today.isoformat()
            )
        late += [name] if is_late else []
    return late


def _sweep_missed(status: Status, pauses: Sequence[Pause], policy: Policy) -> Iterator[Need]:
    if late := late_sweeps(status, pauses, policy):
        names = f"{late[0]} is late" if len(late) == 1 else f"{len(late)} sweeps are late"
        is_running = any("scheduler" in one.roles for one in running(status))
        detail = (
            f"A scheduler runs. See its log for {', '.join(late[:3])}."
            if is_running
            else "No scheduler runs. Start one."
        )
        yield Need("sweep_missed", "now", names, detail, f"pmp sweep {late[0]}" if is_running else "pmp scheduler")


def _part_fails(status: Status, _: Sequence[Pause], __: Policy) -> Iterator[Need]:
    for failure in component_failures.select_current(status.troubles, status.processes, status.seen_at):
        is_lasting = status.seen_at - failure.since_at >= _RETRY_LATE
        if is_lasting and parse_alert_key(failure.part).alert == COMPONENT_FAILS:
            often = f"{counted(failure.failures, 'time')} in {age(failure.since_at, status.seen_at)}"
            detail = f"{failure.error}, {often}. It is tried again. The log has more."
            yield Need(COMPONENT_FAILS, "now", f"This part fails: {failure.part}", detail, "pmp status")


def _uploads(status: Status, _: Sequence[Pause], __: Policy) -> Iterator[Need]:
    for failure in status.troubles:
        key = parse_alert_key(failure.part)
        if key.alert in _UPLOADS:
            detail = f"They are on the SFTP server {key.subject}. Their senders may believe that they have reported."
            yield Need(key.alert, _UPLOADS[key.alert], failure.error, detail, "pmp sftp --waiting")


def _proof_failed(status: Status, _: Sequence[Pause], __: Policy) -> Iterator[Need]:
    if status.proof is None:
        return
    since = age(status.proof.ended_at, status.seen_at)
    if status.proof.faults:
        text = f"The last proof found {counted(status.proof.faults, 'fault')}, {since} ago"
        yield Need("proof_failed", "now", text, "Change nothing. First copy the database.", "pmp prove")
    elif status.seen_at - status.proof.ended_at > _PROOF_LATE:
        text = f"Nothing was proved for {since}"
        yield Need("proof_failed", "now", text, "The scheduler does this every night at 2:00. Do it now.", "pmp prove")


def _failures(status: Status, _: Sequence[Pause], __: Policy) -> Iterator[Need]:
    """Yield each cause with many new failures, and one need for all other causes."""
    retried = {one.cause: one for one in status.waiting if one.is_retried}
    failed = {one.cause: one for one in status.causes}
    others = []
    for cause in {**retried, **failed}:
        dead, again = failed.get(cause), retried.get(cause)
        if sum(one.recent for one in (dead, again) if one is not None) >= _MANY:
            yield _many(cause, dead, again, status.seen_at)
        elif dead is not None:
            others.append(dead)
    if others:
        number = sum(one.count for one in others)
        text = f"{counted(number, 'message')} failed, the oldest {age(min(one.oldest_at for one in others), status.seen_at)} ago"
        detail = "Find the cause. Then replay or discard them."
        about = others[0].cause if len(others) == 1 else ""
        yield Need("failures", "today", text, detail, "pmp dead-letters list", about)


def _many(cause: str, dead: Cause | None, again: Cause | None, now: datetime) -> Need:
    newest = dead or again
    assert newest is not None
    numbers = [f"{dead.count:,} {shown_kind(dead.kind)} messages failed"] if dead else []
    if again:
        which = "more" if dead else f"{shown_kind(again.kind)} messages"
        numbers.append(f"{again.count:,} {which} fail and are tried again")
    at = f"{newest.place}. " if newest.place else ""
    detail = f"{newest.text} {at}The first one {age(min(one.first_at for one in (dead, again) if one), now)} ago."
    return Need("many_failures", "now", ", and ".join(numbers), detail, "pmp dead-letters list", cause)


def _mail_held(status: Status, _: Sequence[Pause], __: Policy) -> Iterator[Need]:
    texts = {
        "held": ("held", "It may have arrived. Sending it twice could do harm."),
        "refused": ("refused", "The mail server or the broker does not accept it."),
        "unknown": ("in doubt", "It may have arrived."),
    }
    for one in status.outbox:
        if one.state in texts:
            state, detail = texts[one.state]
            text = f"{at_most(one.count)} {_CHANNELS[one.channel]}{'s are' if one.count > 1 else ' is'} {state}"
            yield Need("mail_held", "today", text, detail, f"pmp outbox list --state {one.state}", one.state)


def _paused(status: Status, pauses: Sequence[Pause], _: Policy) -> Iterator[Need]:
    for one in pauses:
        if status.seen_at - one.since_at > _LONG_PAUSE:
            text = f"{one.part} is paused for {age(one.since_at, status.seen_at)}"
            yield Need(
                "paused",
                "today",
                text,
                "Resume it, or write down why not.",
                f"pmp resume {one.part} --why TEXT",
                one.part,
            )


def _drug_table(loaded: Mapping[drugs.Source, datetime], now: datetime, policy: Policy) -> Iterator[Need]:
    command = "pmp drugs update"
    # A correction does not make an old directory new.
    newest = loaded.get("directory") or loaded.get("operator")
    if "earlier" in loaded and "directory" not in loaded:
        detail = "That release left out products whose schedule the FDA had not filled in. Load the directory again."
        yield Need("drugs_stale", "today", "The table of drugs is from an earlier release", detail, command)
    elif newest is None:
        text = "The table of drugs has only examples" if loaded else "The table of drugs is empty"
        detail = "Histories cannot assess other drugs, and their fills make no review due. Load the FDA's directory."
        yield Need("drugs_missing", "today", text, detail, command)
    elif now - newest > timedelta(days=policy.drug_table_days_max):
        text = f"The table of drugs is {age(newest, now)} old"
        yield Need("drugs_stale", "today", text, "Newer products are unknown drugs in histories.", command)


def _bounces(recipients_by_status: Mapping[str, int]) -> Iterator[Need]:
    for code, number in recipients_by_status.items():
        text = f"E-mails to {at_most(number)} recipients came back with the status {code}"
        detail = "They did not arrive. So many point to our sender or a mail server, so no address was stopped."
        yield Need("bounces_for_site", "today", text, detail, "pmp mail test ADDRESS", code)


def _future_runs(last_on: date | None) -> Iterator[Need]:
    if last_on is not None:
        detail = "Either the clock is behind, or it was ahead and sweeps have acted early."
        yield Need("clock_wrong", "now", f"Sweeps have run for {last_on}, which has not come", detail, "timedatectl")


def _recovery(findings: Sequence[journal.Finding]) -> Iterator[Need]:
    if findings:
        detail = " ".join(one.text for one in findings)
        yield Need("recovery_incomplete", "now", "The recovery is incomplete", detail, "pmp status")


CHECKS: tuple[Callable[[Status, Sequence[Pause], Policy], Iterator[Need]], ...] = (
    _checked, _intake, _nobody_consumes, _failures, _not_sent, _retries_overdue, _sweep_missed, _part_fails, _proof_failed,
    _mail_held, _paused, _uploads, _backlog_late,
)  # fmt: skip
