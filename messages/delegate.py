"""Messages about delegate links. A link lets a delegate, such as a nurse, act on behalf of a supervisor (rules 7 and 23).

Class attributes describe each message type (see ``Message``). ``rights`` is the role that the acting user must have;
``about`` is the field that identifies the audited record; ``refusals`` lists the handler's error codes; ``events`` lists
the events that it publishes.

``acted_by`` maps each field that can identify the acting user to that user's group, such as ``account_holders``.

Rule numbers refer to docs/rules.md.
"""

from __future__ import annotations

from typing import Annotated, Literal

from messages.message import Email, Items, Message, OrBlank, Prose, Reference, codes, person, publishes
from messages.rights import allow

__all__ = ["DelegateConfirmed", "DelegateDecided", "DelegateLinked", "DelegateUnlinked"]


class DelegateLinked(Message):
    """A delegate requests a link to a supervisor, or the supervisor adds it.

    ``by`` says which of them is acting. A link that the supervisor adds is approved immediately (rule 23).
    """

    about = "delegate"
    rights = allow(delegate="delegate", supervisor="supervisor")
    refusals = codes("already_linked", "delegate_unknown", "not_a_delegate", "not_a_supervisor", "supervisor_unknown")
    events = publishes("delegate.linked")

    delegate: Email
    supervisor: Email
    by: Literal["delegate", "supervisor"]


class DelegateDecided(Message):
    """A supervisor approves or rejects a delegate's request for a link (rules 7 and 23).

    ``linked_id`` is the delegate's ID in the list ``delegates``. It is required only if two rows have the same email
    address.
    """

    about = "delegate"
    rights = allow(supervisor="supervisor")
    refusals = codes("delegate_unknown", "not_a_delegate", "not_a_supervisor", "nothing_asked", "supervisor_unknown")
    events = publishes("delegate.decided")

    delegate: Email
    supervisor: Email
    decision: Literal["approve", "refuse"]
    reason: OrBlank[Prose] = None
    linked_id: Reference | None = None


class DelegateUnlinked(Message):
    """A delegate or supervisor ends their link immediately (rule 23).

    ``by`` says which of them is acting. The other party may be an applicant or a closed account, and ``linked_id`` is
    that party's ID in the list ``delegates``. Without it, all links between these email addresses end.
    """

    about = "delegate"
    acted_by = person(delegate="account_holders", supervisor="supervisors")
    rights = allow(delegate="holder_by_address", supervisor="holder_by_address")
    refusals = codes("account_unknown", "not_linked")
    events = publishes("delegate.unlinked")

    delegate: Email
    supervisor: Email
    by: Literal["delegate", "supervisor"]
    reason: OrBlank[Prose] = None
    linked_id: Reference | None = None


class DelegateConfirmed(Message):
    """A supervisor confirms the complete roster of delegates: the approved rows of the list ``delegates`` (rule 23)."""

    about = "supervisor"
    rights = allow(supervisor="supervisor")
    refusals = codes("not_a_supervisor", "roster_differs", "supervisor_unknown")
    events = publishes("delegate.confirmed")

    supervisor: Email
    delegates: Annotated[tuple[Email, ...], Items(500)]
