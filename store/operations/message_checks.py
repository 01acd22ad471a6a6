"""Read all messages page by page, and find those that are lost, in two places or unlike the audit trail.

Each message must have the rows that its state requires, and an audit entry with its outcome. Each audit entry that names a
message must have that message. For example, if the inbox says "done" but the only entry says "refused", the message violates the
rule ``not_in_trail``. ``_violations.py`` puts the name of each rule into words.
"""

from collections import Counter, defaultdict
from collections.abc import AsyncIterator, Iterator
from dataclasses import dataclass, field
from typing import Final, NamedTuple

from store.contract import Row, Transaction
from store.operations.cross_check import CrossCheck, Item, open_cross_check
from store.paging import SortColumn, paged

STATES = ("done", "refused", "waiting", "dead", "discarded")

_PAGE = 2000
_OUTCOMES: Final = {"done": "done", "refused": "refused", "dead": "dead", "discarded": "dead"}
"""For each final state of a message, the word with which an outcome in the audit trail must begin."""
_RULES_WITHOUT_COMPANION: Final = {
    "waiting": "waiting_not_deferred",
    "dead": "dead_without_letter",
    "discarded": "discarded_without_letter",
}
_TRAIL_RULES: Final = ("not_in_trail", "only_in_trail", "only_in_trail_refused")
"""Their positions are the labels in the cross-check. A message with several audit entries counts as refused if any says so."""
_NOT_IN_TRAIL, _ONLY_IN_TRAIL, _ONLY_IN_TRAIL_REFUSED = range(len(_TRAIL_RULES))


class Offender(NamedTuple):
    """A row that violates a rule."""

    number: int
    message_id: str


@dataclass(slots=True)
class Offenders:
    """The number of rows that violate one rule, and some of them."""

    count: int = 0
    examples: list[Offender] = field(default_factory=list)


@dataclass(slots=True)
class MessageFindings:
    """The totals of all messages, and the violations by rule."""

    examples_max: int
    inbox: Counter[str] = field(default_factory=Counter)
    """The number of messages in each state."""
    deferred_count: int = 0
    open_dead_letter_count: int = 0
    misplaced: defaultdict[str, Offenders] = field(default_factory=lambda: defaultdict(Offenders))
    """The rows whose state contradicts their other rows. The examples are the oldest."""
    unlike_trail: defaultdict[str, Offenders] = field(default_factory=lambda: defaultdict(Offenders))
    """The differences between the messages and the audit trail. The examples are the newest."""

    def add_misplaced(self, rule: str, row: Row) -> None:
        """Count a row that violates a rule."""
        offenders = self.misplaced[rule]
        offenders.count += 1
        if len(offenders.examples) < self.examples_max:
            offenders.examples.append(Offender(row["no"], row["message_id"]))


async def check_messages(tx: Transaction, *, examples_max: int) -> MessageFindings:
    """Count and check all messages in one snapshot."""
    findings = MessageFindings(examples_max)
    # No index joins messages with their audit entries, because it would slow down every message. Instead, each side tells a
    # cross-check what it has (``confirm``) and what the other side must have (``expect``).
    with open_cross_check(tx) as cross_check:
        await _check_inbox(tx, findings, cross_check)
        await _add_deleted_messages(tx, cross_check)
        await _add_audit_entries(tx, cross_check)
        findings.unlike_trail.update(await _find_differences(tx, cross_check, examples_max))
    await _check_deferred(tx, findings)
    await _check_dead_letters(tx, findings)
    async for row in _iter_rows(tx, "message_checks.outbox"):
        if not row["has_message"]:
            findings.add_misplaced("outbox_orphan", row)
    async for row in _iter_rows(tx, "message_checks.backlog"):
        if not row["has_body"]:
            findings.add_misplaced("backlog_without_body", row)
    return findings


async def _iter_rows(tx: Transaction, statement: str) -> AsyncIterator[Row]:
    # A row that somebody added by hand can have any number.
    async for page in paged(tx, statement, page=_PAGE, after={"after": SortColumn("no", starts_after=-(2**63))}):
        for row in page:
            yield row


async def _check_inbox(tx: Transaction, findings: MessageFindings, cross_check: CrossCheck) -> None:
    async for row in _iter_rows(tx, "message_checks.inbox"):
        state = row["state"]
        findings.inbox[state] += 1
        if state not in STATES:
            findings.add_misplaced("state_unknown", row)
        elif state in _RULES_WITHOUT_COMPANION and not row["has_companion"]:
            findings.add_misplaced(_RULES_WITHOUT_COMPANION[state], row)
        _add_message(cross_check, row, state)


def _add_message(cross_check: CrossCheck, row: Row, state: str) -> None:
    """Note that a message exists, and that the audit trail must have its outcome once it has one."""
    sender, message_id = row["sender"], row["message_id"]
    cross_check.confirm(_identify_message(sender, message_id))
    if outcome := _OUTCOMES.get(state):
        cross_check.expect(_identify_outcome(sender, message_id, outcome), label=_NOT_IN_TRAIL, number=row["no"])


async def _add_deleted_messages(tx: Transaction, cross_check: CrossCheck) -> None:
    """Add the accepted messages that were deleted from the inbox. The table ``origins`` keeps their senders and IDs."""
    async for row in _iter_rows(tx, "message_checks.origins"):
        _add_message(cross_check, row, state="done")


async def _add_audit_entries(tx: Transaction, cross_check: CrossCheck) -> None:
    """Note each outcome that the audit trail has, and that its message must exist."""
    async for entry in _iter_rows(tx, "message_checks.audit"):
        sender, message_id = entry["actor"], entry["message_id"]
        if not message_id:  # Jobs and commands have no message.
            continue
        outcome, _, _details = entry["outcome"].partition(" ")
        cross_check.confirm(_identify_outcome(sender, message_id, outcome))
        label = _ONLY_IN_TRAIL_REFUSED if outcome == "refused" else _ONLY_IN_TRAIL
        cross_check.expect(_identify_message(sender, message_id), label=label, number=entry["no"])


def _identify_message(sender: str, message_id: str) -> Item:
    """Return the item that a stored message confirms, and that its audit entries expect."""
    return sender, message_id


def _identify_outcome(sender: str, message_id: str, outcome: str) -> Item:
    """Return the item that an audit entry confirms, and that a message with this outcome expects."""
    return sender, message_id, outcome


async def _find_differences(tx: Transaction, cross_check: CrossCheck, examples_max: int) -> dict[str, Offenders]:
    """Return the rows whose expectation the other side has not confirmed, by rule, with the newest as examples."""
    counts: Counter[str] = Counter()
    newest_numbers: defaultdict[str, list[int]] = defaultdict(list)
    async for label, number in cross_check.iter_unconfirmed():
        rule = _TRAIL_RULES[label]
        counts[rule] += 1
        newest_numbers[rule] = sorted([*newest_numbers[rule], number], reverse=True)[:examples_max]
    differences = {}
    for rule, numbers in newest_numbers.items():
        examples = [Offender(number, await _read_message_id(tx, rule, number)) for number in numbers]
        differences[rule] = Offenders(counts[rule], examples)
    return differences


async def _read_message_id(tx: Transaction, rule: str, number: int) -> str:
    if rule == "not_in_trail":
        rows = await tx.rows("overview.message", seq=number)
    else:
        rows = await tx.rows("audit.entry", no=number)
    return str(rows[0]["message_id"])


async def _check_deferred(tx: Transaction, findings: MessageFindings) -> None:
    async for row in _iter_rows(tx, "message_checks.deferred"):
        findings.deferred_count += 1
        if row["message_state"] is None:
            findings.add_misplaced("deferred_orphan", row)
        elif row["message_state"] != "waiting":
            findings.add_misplaced("deferred_not_waiting", row)


async def _check_dead_letters(tx: Transaction, findings: MessageFindings) -> None:
    async for row in _iter_rows(tx, "message_checks.dead_letters"):
        if row["state"] == "open":
            findings.open_dead_letter_count += 1
        for rule in _list_dead_letter_violations(row):
            findings.add_misplaced(rule, row)


def _list_dead_letter_violations(row: Row) -> Iterator[str]:
    is_open = row["state"] == "open"
    if row["message_state"] is None:
        yield "letter_orphan"
    elif is_open and row["message_state"] != "dead":
        yield "letter_not_dead"
    if is_open and row["has_earlier_open"]:
        yield "letter_twice"
