"""The context of a handler or a sweep: the open transaction, the time, the settings, and the outgoing messages."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import date, datetime, time
from typing import Any, Generic

from pydantic import JsonValue
from typing_extensions import TypeVar

from handlers.program.policy import Policy
from handlers.program.publishers import Publishers
from handlers.program.roles import Roles, standard_roles
from handlers.secrets import Vault
from messages.envelope import Envelope
from messages.lists.programme import Office
from messages.message import Message
from store.contract import Transaction
from store.messaging.outbox import OutgoingMessage
from store.operations.audit import Keys

M = TypeVar("M", bound=Message)
P = TypeVar("P", default=None)


@dataclass(frozen=True, slots=True)
class Programme:
    """The settings of a programme that handlers and sweeps need."""

    policy: Policy
    vault: Vault
    administrators: tuple[str, ...]
    submitters: Mapping[str, str] = field(default_factory=dict)
    """The address of each broker user that sends files (rule 47)."""
    roles: Roles = field(default_factory=standard_roles)
    publishers: Publishers = field(default_factory=lambda: Publishers({}))
    """Which broker user may send what (rule 61)."""
    audit_keys: Keys = field(default_factory=Keys)
    """The keys that protect the audit trail (rule 60)."""
    report_keys: Mapping[str, bytes] = field(default_factory=dict, repr=False)
    """The keys by which answers are stored, the one in use first (rule 112)."""
    on_call: tuple[str, ...] = ()
    """The people who get e-mails about critical tickets at any hour (rule 74). If empty, the administrators do."""

    @property
    def critical_ticket_recipients(self) -> tuple[str, ...]:
        """Return the people who get e-mails about critical tickets."""
        return self.on_call or self.administrators

    operators_on_call: tuple[str, ...] = ()
    """Who gets an e-mail when the system itself needs a person at once."""
    programme_manager: str | None = None
    """The person who authorises an Admin (rule 10). If None, the administrators do."""
    contact: str = "the program"
    """The name and phone number that pharmacies can call."""
    support_staff: tuple[str, ...] = ()
    """Who works on tickets besides the administrators (rule 73). If empty, any address without an account may."""
    office: Office | None = None
    """The name and contact that portals show."""


@dataclass(slots=True, kw_only=True)
class Context:
    """The values that handlers and sweeps share. ``seq`` is the number of the message in the inbox. A sweep has none."""

    tx: Transaction
    programme: Programme
    now: datetime
    seq: int | None = None
    outgoing: list[OutgoingMessage] = field(default_factory=list)
    """E-mails and events. They are stored in the same transaction, and sent after the commit."""

    @property
    def policy(self) -> Policy:
        """Return the programme's numbers."""
        return self.programme.policy

    @property
    def today(self) -> date:
        """Return the calendar day in the programme's time zone."""
        return self.policy.local_date(self.now)

    @property
    def reminders_due_at(self) -> datetime:
        """Return when this day's reminders are sent. A person who gets several gets one e-mail that lists them."""
        return datetime.combine(self.today, time(6, 30), tzinfo=self.policy.zone)

    @property
    def occasion(self) -> str:
        """Return the default occasion of an e-mail: the number of the message, or the day of the sweep."""
        return self.today.isoformat() if self.seq is None else str(self.seq)

    def notify(
        self,
        notice: str,
        recipient: str,
        facts: Mapping[str, JsonValue],
        *,
        occasion: str = "",
        is_per_address: bool = True,
        due_at: datetime | None = None,
    ) -> None:
        """Send an e-mail after the commit, once for each notice, occasion and recipient.

        Args:
            notice: the name of its template.
            recipient: an e-mail address.
            facts: the values that the template shows.
            occasion: what makes the e-mail unique, such as a ticket number. By default this message, or this day's sweep.
            is_per_address: if false, put the account id into ``occasion``. A new address then gets no second copy.
            due_at: when it is sent. Notices that are due together may become one e-mail (``listed_in`` in notice.toml).
        """
        key = f"{notice}:{occasion or self.occasion}"
        if is_per_address:
            key = f"{key}:{recipient.casefold()}"
        self.outgoing.append(OutgoingMessage("mail", notice, recipient, facts, key=key, seq=self.seq, due_at=due_at))

    def publish(self, event: str, facts: Mapping[str, JsonValue]) -> None:
        """Send an event after the commit."""
        self.outgoing.append(OutgoingMessage("event", event, event, facts, seq=self.seq))


@dataclass(slots=True, kw_only=True)
class HandlerContext(Context, Generic[M, P]):
    """One message in an open transaction. ``prepared`` is the result of the handler's ``prepare`` function."""

    message: M
    prepared: P
    envelope: Envelope
    seq: int
    received_at: datetime
    """When the message first arrived. If it waited, or an operator replayed it, that was long before ``now``."""

    @property
    def received_on(self) -> date:
        """Return the calendar day on which the message first arrived. Deadlines count from it (rules 40, 41)."""
        return self.policy.local_date(self.received_at)


AnyContext = HandlerContext[Any, Any]


@dataclass(frozen=True, slots=True)
class PrepareContext:
    """The context of a ``prepare`` function. It runs before the transaction, so it cannot write."""

    envelope: Envelope
    programme: Programme
    now: datetime
    received_at: datetime
    snapshot: Any
    """The result of the handler's ``read_first`` function."""
    is_from_before_upgrade: bool = False
    """Whether an earlier release received the message. Its secrets may have the old sealing."""
