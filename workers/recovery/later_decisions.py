"""Decide whether repeating a lost message would undo a message that was sent after it.

For example, an account is reinstated, a failover loses that commit, and the account is then revoked. Both messages decide
on the same *subject*, the account's access, so the reinstatement must not be repeated.

By default, the subject of a message is its type together with the record that it is about.
"""

from __future__ import annotations

from collections import defaultdict
from dataclasses import dataclass, field
from typing import NamedTuple

from handlers.secrets.stored_bodies import open_body
from messages.account import AccountPasswordReset
from messages.codec import decode
from messages.envelope import Envelope, Key
from messages.errors import Permanent
from messages.message import Message
from store.accounts import reset_links
from store.messaging import inbox
from workers.consumer.processor import Processor

_SHARED_SUBJECTS = {
    "account.deactivated": ("access", "account_id"),
    "account.reinstated": ("access", "account_id"),
    "account.revoked": ("access", "account_id"),
    "account.suspended": ("access", "account_id"),
    "approval.administrator_decided": ("access", "registration_id"),  # An account has the ID of its registration.
    "registration.withdrawn": ("access", "registration_id"),
    "account.password_set": ("password", "account_id"),
    "account.factor_added": ("MFA", "account_id"),
    "account.factor_removed": ("MFA", "account_id"),
    "account.email_change_requested": ("email", "account_id"),
    "account.email_change_started": ("email", "account_id"),
    "account.corrected": ("profile", "account_id"),
    "account.profile_changed": ("profile", "account_id"),
    "delegate.decided": ("delegation", "delegate", "supervisor"),
    "delegate.linked": ("delegation", "delegate", "supervisor"),
    "delegate.unlinked": ("delegation", "delegate", "supervisor"),
    "dispenser.changed": ("dispenser", "dispenser"),
    "dispenser.closed": ("dispenser", "dispenser"),
    "dispenser.exemption_declared": ("exemption", "dispenser"),
    "dispenser.exemption_ended": ("exemption", "dispenser"),
    "dispenser.sender_decided": ("sender", "dispenser", "sender"),
    "mail.address_restored": ("suppression", "address"),
    "mail.bounced": ("suppression", "address"),
    "patient.alert_posted": ("alert", "alert_id"),
    "patient.alert_withdrawn": ("alert", "alert_id"),
    "review.case_closed": ("case", "account_id", "case_number"),
    "review.case_opened": ("case", "account_id", "case_number"),
    "ticket.closed": ("ticket", "ticket_id"),
    "ticket.reopened": ("ticket", "ticket_id"),
    "ticket.resolved": ("ticket", "ticket_id"),
}
"""The message types that overwrite each other, with the name of their subject and the fields that identify it."""

_WITHDRAWALS = frozenset(
    {
        "account.deactivated",
        "account.factor_removed",
        "account.revoked",
        "account.suspended",
        "delegate.unlinked",
        "dispenser.exemption_ended",
        "patient.alert_withdrawn",
        "registration.withdrawn",
        "review.case_closed",
    }
)
"""These count even if they were rejected, because the database may only have lacked what they withdraw."""

_IN_ANY_ORDER = (
    # These are ordered by their own times (rules 21 and 49).
    "credential.",
    "dispensation.",
    # These add something, and replace nothing.
    "conduct.noted",
    "registration.document_received",
    "review.recorded",
    "review.requested",
    "ticket.answered",
    "ticket.reply_received",
)

_Subject = tuple[str, ...]


class _Decision(NamedTuple):
    offset: int
    kind: str


@dataclass(slots=True)
class LaterDecisions:
    """Remembers which messages of the journal decide on which subject."""

    processor: Processor
    _by_subject: defaultdict[_Subject, dict[Key, _Decision]] = field(default_factory=lambda: defaultdict(dict))

    async def add(self, offset: int, envelope: Envelope) -> None:
        """Take the message at this stream offset. If it was sent again, its first position counts."""
        if subject := await self._find_subject(envelope):
            self._by_subject[subject].setdefault(envelope.key, _Decision(offset, envelope.kind))

    async def find_overriding(self, offset: int, lost: Envelope) -> Key | None:
        """Return a later message in the database that the lost message at this offset would undo, if there is one."""
        subject = await self._find_subject(lost)
        decisions = self._by_subject[subject] if subject else {}
        for key, later in decisions.items():
            if later.offset > offset and _overrides(later.kind, await self._read_state(key), lost.kind):
                return key
        return None

    async def _read_state(self, key: Key) -> inbox.State | None:
        entry = await self.processor.store.read(lambda tx: inbox.find_message(tx, *key))
        return None if entry is None else entry.state

    async def _find_subject(self, envelope: Envelope) -> _Subject | None:
        if envelope.kind.startswith(_IN_ANY_ORDER):
            return None
        try:
            message = decode(open_body(envelope, self.processor.programme.vault), self.processor.limits)
        except Permanent:  # An invalid message decides nothing.
            return None
        if isinstance(message, AccountPasswordReset):  # It names only the emailed link.
            reset_id = message.reset_id
            link = await self.processor.store.read(lambda tx: reset_links.get(tx, reset_id))
            return None if link is None else ("password", link.account_id)
        return _name_subject(message)


def _name_subject(message: Message) -> _Subject | None:
    if message.kind in _SHARED_SUBJECTS:
        name, *fields = _SHARED_SUBJECTS[message.kind]
        return name, *(str(getattr(message, field_name)).casefold() for field_name in fields)
    return None if message.record is None else (message.kind, str(message.record))


def _overrides(later_kind: str, later_state: inbox.State | None, lost_kind: str) -> bool:
    """Return whether a later message on the same subject must keep the last word."""
    if later_state in (None, "waiting"):  # It will take effect after the lost one.
        return False
    if later_kind in _WITHDRAWALS and later_kind != lost_kind:
        return lost_kind not in _WITHDRAWALS  # A lost revocation still applies after a later suspension.
    return later_state == "done"
