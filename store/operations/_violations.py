"""Put into words the inconsistencies that ``overview.reconcile`` finds, each with its first examples."""

from bisect import insort
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from types import MappingProxyType
from typing import NamedTuple

from store.contract import Transaction
from store.operations import effects
from store.operations.audit import AuditKeys
from store.operations.message_checks import Offender, Offenders


@dataclass(frozen=True, slots=True)
class Violation:
    """A consistency rule that is violated."""

    rule: str
    text: str
    count: int
    """The number of offending rows."""
    places: tuple[str, ...]
    """Descriptions of the first of them."""


class _Rule(NamedTuple):
    """The two halves of the sentence that reports a violation."""

    subject: str
    problem: str


_VIOLATIONS: Mapping[str, _Rule] = MappingProxyType(
    {
        "state_unknown": _Rule("message", "has an invalid state"),
        "waiting_not_deferred": _Rule("message", "is pending, but no retry is scheduled"),
        "deferred_not_waiting": _Rule("message", "has a scheduled retry even though it is complete"),
        "deferred_orphan": _Rule("waiting message", "is not in the inbox"),
        "dead_without_letter": _Rule("message", "failed, but has no open dead letter"),
        "letter_not_dead": _Rule("dead letter", "is unresolved even though its message did not fail"),
        "letter_twice": _Rule("dead letter", "duplicates another unresolved dead letter for the same message"),
        "letter_orphan": _Rule("dead letter", "belongs to a message that is not in the inbox"),
        "discarded_without_letter": _Rule(
            "message", "was discarded, but no dead letter records who discarded it and why"
        ),
        "outbox_orphan": _Rule("outgoing message", "belongs to a message that is not in the inbox"),
        "backlog_without_body": _Rule("stored message", "is in the backlog, but its body is missing"),
        "not_in_trail": _Rule("message", "is complete, but is missing from the audit trail"),
        "only_in_trail": _Rule("message", "is in the audit trail, but not in the database"),
        "only_in_trail_refused": _Rule("message", "was rejected and is in the audit trail, but not in the database"),
        "row_missing": _Rule("table", "has a missing or modified row that is recorded in the audit trail"),
        "write_unknown": _Rule(
            "statement",
            "is in the audit trail, but this release does not recognize it and cannot check its rows",
        ),
    }
)


async def check_audited_rows(tx: Transaction, keys: AuditKeys, examples_max: int) -> list[Violation]:
    """Check that every row that the audit trail shows as inserted still exists unchanged."""
    unknown_writes = []
    missing_rows: list[effects.Missing] = []
    missing_count = 0
    async for problem in effects.find_missing_rows(tx, keys):
        if isinstance(problem, effects.UnknownWrite):
            unknown_writes.append(problem)
        else:
            missing_count += problem.number
            insort(missing_rows, problem, key=_rank_missing_row)
            del missing_rows[examples_max:]
    violations = []
    if unknown_writes:
        examples = tuple(f"statement {write.name} ({write.number} in total)" for write in unknown_writes[:examples_max])
        violations.append(
            Violation("write_unknown", _VIOLATIONS["write_unknown"].problem, len(unknown_writes), examples)
        )
    if missing_count:
        examples = tuple(f"table {missing}" for missing in missing_rows)
        violations.append(Violation("row_missing", _VIOLATIONS["row_missing"].problem, missing_count, examples))
    return violations


def _rank_missing_row(missing: effects.Missing) -> tuple[int, str]:
    """Put the totals of tables first, and then the single rows from the oldest to the newest."""
    return (missing.entry["no"] if missing.entry else 0), missing.table


def list_misplaced(offenders_by_rule: Mapping[str, Offenders]) -> Iterator[Violation]:
    """Yield a violation for each way in which messages are not in exactly one place."""
    for rule, offenders in sorted(offenders_by_rule.items()):
        places = tuple(_describe_offender(rule, offender) for offender in offenders.examples)
        yield Violation(rule, _VIOLATIONS[rule].problem, offenders.count, places)


def list_trail_differences(offenders_by_rule: Mapping[str, Offenders], refused_retired: int) -> Iterator[Violation]:
    """Yield the differences from the audit trail. Refused messages that were deleted because of their age do not count."""
    for rule, offenders in sorted(offenders_by_rule.items()):
        number = offenders.count - (refused_retired if rule == "only_in_trail_refused" else 0)
        if number > 0:
            places = tuple(f"message {offender.message_id}" for offender in offenders.examples[:number])
            yield Violation(rule, _VIOLATIONS[rule].problem, number, places)


def _describe_offender(rule: str, offender: Offender) -> str:
    id_suffix = f" ({offender.message_id})" if offender.message_id else ""
    return f"{_VIOLATIONS[rule].subject} {offender.number}{id_suffix}"
