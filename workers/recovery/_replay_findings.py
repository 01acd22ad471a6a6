"""Tell the operator what a replay of the journal has decided again, and what it has left to do."""

from collections import Counter
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from typing import Final

from handlers.operations.operator_alerts import sanitize_kind
from handlers.ordering.ordering import SUPERSEDED
from messages.answer import Answer
from messages.envelope import Envelope, Key
from store.messaging.inbox import InboxEntry
from store.recovery.journal import RecoveryFinding
from workers.recovery.subjects import is_decision

_FINDINGS: Final = {
    "decided_again": "Messages without a change record were reprocessed, and their outcomes may differ",
    "superseded": "Some of them were not applied, because later work had decided the same matter",
    "rejected_meanwhile": "Later messages about the same records were rejected meanwhile, and may have to be sent again",
    "not_done": "Some of the reprocessed messages were rejected, failed or are still pending",
    "no_time": "Some messages had no timestamp and were processed with the time of the previous message or of the recovery",
    "not_searched": "Requests for patient data were not rerun, so they are missing from the search audit",
}


@dataclass(slots=True)
class ReplayFindings:
    """Collects messages by key, each with its kind in a form that an alert can show."""

    replayed: dict[Key, str] = field(default_factory=dict)
    _without_time: set[Key] = field(default_factory=set)
    _left_out: dict[Key, str] = field(default_factory=dict)
    _rejected_meanwhile: dict[Key, str] = field(default_factory=dict)

    def add_replayed(self, envelope: Envelope) -> None:
        """Take a message that is processed again."""
        self.replayed[envelope.key] = sanitize_kind(envelope.kind)
        if envelope.sent_at is None:
            self._without_time.add(envelope.key)

    def add_left_out(self, envelope: Envelope) -> None:
        """Take a request for patient data that is skipped."""
        self._left_out[envelope.key] = sanitize_kind(envelope.kind)

    def add_rejected_meanwhile(self, envelope: Envelope) -> None:
        """Take a decision that may have been rejected only because an earlier one was missing."""
        self._rejected_meanwhile[envelope.key] = sanitize_kind(envelope.kind)

    def describe(self, entries: Mapping[Key, InboxEntry]) -> list[RecoveryFinding]:
        """Return the findings, given the inbox entries that the replayed messages have now."""
        done = {key for key, entry in entries.items() if entry.state == "done"}
        superseded = {key: self.replayed[key] for key, entry in entries.items() if _is_superseded(entry)}
        others = {key: kind for key, kind in self.replayed.items() if key not in superseded}
        to_review = [key for key, kind in others.items() if is_decision(kind)]
        rejected = self._rejected_meanwhile
        findings = [
            _describe("decided_again", self.replayed.values(), _list_ids("the decisions to review", to_review)),
            _describe("superseded", superseded.values(), _list_ids("those", superseded)),
            _describe("rejected_meanwhile", rejected.values(), _list_ids("those", rejected)),
            _describe("not_done", [kind for key, kind in others.items() if key not in done]),
            _describe("no_time", [self.replayed[key] for key in self._without_time]),
            _describe("not_searched", self._left_out.values()),
        ]
        return [finding for finding in findings if finding]


def read_reply(entry: InboxEntry) -> Answer | None:
    """Return the reply that is stored with a message, if there is one."""
    return Answer.model_validate_json(entry.answer) if entry.answer else None


def _is_superseded(entry: InboxEntry) -> bool:
    reply = read_reply(entry) if entry.state == "refused" else None
    return reply is not None and reply.code == SUPERSEDED


def _describe(code: str, kinds: Collection[str], details: str = "") -> RecoveryFinding | None:
    counts = [f"{count:,} {kind}" for kind, count in sorted(Counter(kinds).items())]
    return RecoveryFinding(code, f"{_FINDINGS[code]}: {', '.join(counts)}.{details}") if counts else None


def _list_ids(label: str, keys: Collection[Key]) -> str:
    message_ids = [message_id for _sender, message_id in keys]
    return f" Message IDs of {label}: {', '.join(message_ids)}." if message_ids else ""
