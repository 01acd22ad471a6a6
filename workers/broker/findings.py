"""Build the findings of `pmp doctor`, which checks the broker. ``findings.toml`` has each check's severity, effect and remedy."""

import tomllib
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace
from functools import cache
from importlib import resources
from typing import Literal

from pydantic import TypeAdapter

from workers.broker.topology import DEAD, INBOUND, UNROUTED

Severity = Literal["loses_messages", "fault", "warning", "good"]

ORDER: tuple[Severity, ...] = ("loses_messages", "fault", "warning", "good")
_Row = tuple[Severity | Literal["depends"], str, str]
"""A check's default severity, its effect and the action to take. With "depends", the subject decides the severity."""
_ROW = TypeAdapter(_Row)
_REDECLARE = "Declare the topology again."


@dataclass(frozen=True, slots=True)
class Finding:
    """One result of a check: what is wrong and what to do."""

    id: str
    """The stable name of the check, such as ``dead_letter.strategy``. Alerts and tests use it."""
    severity: Severity
    subject: str
    """The queue, the exchange or the part of the broker."""
    sentence: str


def finding(check: str, subject: str, severity: Severity | None = None, **facts: object) -> Finding:
    """Return the finding of a check, with its default severity unless one is given. ``facts`` fills in its text."""
    default_severity, effect, action = _load_checks()[check]
    if default_severity == "depends":
        # A problem with the inbound exchange, or with the queues for dead letters and unrouted messages, loses messages.
        default_severity = "loses_messages" if subject in {DEAD, UNROUTED, INBOUND} else "fault"
    sentence = f"{effect} {action}".strip().format(name=subject, **facts)
    return Finding(check, severity or default_severity, subject, sentence)


def as_journal_only(missing: Finding) -> Finding:
    """Return the finding of a missing queue or binding as it applies if the journal still gets the messages."""
    loss = finding("journal.only", missing.subject)
    return replace(missing, severity=loss.severity, sentence=f"{missing.sentence} {loss.sentence}")


@cache
def _load_checks() -> Mapping[str, _Row]:
    groups = tomllib.loads(resources.files("workers.broker").joinpath("findings.toml").read_text("utf-8"))
    return {check: _ROW.validate_python(row) for group in groups.values() for check, row in group.items()}


def worst_first(findings: Iterable[Finding]) -> list[Finding]:
    """Return the findings in the order in which to repair them."""
    return sorted(findings, key=lambda result: (ORDER.index(result.severity), result.subject, result.id))


def remedy(findings: Iterable[Finding]) -> str:
    """Return the command that declares the topology again, if a finding asks for that."""
    if any(_REDECLARE in result.sentence for result in findings):
        return "→ Run `pmp topology declare` to create missing items and correct any differences. It does not delete anything."
    return ""
