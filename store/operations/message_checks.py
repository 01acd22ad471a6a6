"""Read all messages page by page, and find those that are lost, in two places or unlike the audit trail.

``overview.reconcile`` puts the name of each rule into words.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import AsyncIterator, Iterator
from dataclasses import dataclass, field
from typing import Final, NamedTuple

from store.contract import Row, Transaction
from store.operations.cross_check import CrossCheck, open_cross_check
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
    with open_cross_check(tx) as cross_check:
        await _check_inbox(tx, findings, cross_check)
        await _compare_with_trail(tx, findings, cross_check)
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
        _note_stored_message(cross_check, row, state)


def _note_stored_message(cross_check: CrossCheck, row: Row, state: str) -> None:
    message = (row["sender"], row["message_id"])
    cross_check.confirm(message)
    if state in _OUTCOMES:
        cross_check.expect((*message, _OUTCOMES[state]), label=_NOT_IN_TRAIL, number=row["no"])


async def _compare_with_trail(tx: Transaction, findings: MessageFindings, cross_check: CrossCheck) -> None:
    """Match messages with their audit entries. No index joins them, because it would slow down every message."""
    async for row in _iter_rows(tx, "message_checks.origins"):
        _note_stored_message(cross_check, row, "done")
    async for entry in _iter_rows(tx, "message_checks.audit"):
        if entry["message_id"]:
            message = (entry["actor"], entry["message_id"])
            outcome = entry["outcome"].partition(" ")[0]
            label = _ONLY_IN_TRAIL_REFUSED if outcome == "refused" else _ONLY_IN_TRAIL
            cross_check.confirm((*message, outcome))
            cross_check.expect(message, label=label, number=entry["no"])
    newest_numbers: defaultdict[str, list[int]] = defaultdict(list)
    async for label, number in cross_check.iter_unconfirmed():
        rule = _TRAIL_RULES[label]
        findings.unlike_trail[rule].count += 1
        newest_numbers[rule] = sorted([*newest_numbers[rule], number], reverse=True)[: findings.examples_max]
    for rule, numbers in newest_numbers.items():
        for number in numbers:
            findings.unlike_trail[rule].examples.append(Offender(number, await _read_message_id(tx, rule, number)))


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
