"""Messages about links: a delegate may act for a supervisor (rules 7 and 23)."""

from __future__ import annotations

from typing import Annotated, Literal

from messages.message import Email, Items, Message, OrBlank, Prose, Reference, codes, person, publishes
from messages.rights import allow

__all__ = ["DelegateConfirmed", "DelegateDecided", "DelegateLinked", "DelegateUnlinked"]


class DelegateLinked(Message):
    """A delegate asks for a link to a supervisor, or the supervisor adds it.

    A link that a supervisor adds is approved at once (rule 23).
    """

    about = "delegate"
    rights = allow(delegate="delegate", supervisor="supervisor")
    refusals = codes("already_linked", "delegate_unknown", "not_a_delegate", "not_a_supervisor", "supervisor_unknown")
    events = publishes("delegate.linked")

    delegate: Email
    supervisor: Email
    by: Literal["delegate", "supervisor"]


class DelegateDecided(Message):
    """A supervisor approved or refused a delegate's request for a link (rules 7 and 23).

    ``linked_id`` is the delegate's id in the list ``delegates``. It is needed only if two rows have one address.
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
    """A delegate or supervisor ends their link at once (rule 23).

    The other side may be an applicant or a closed account. ``linked_id`` is its id in the list ``delegates``. Without it, all
    links with these addresses end.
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
    """A supervisor confirmed the whole list of delegates: the approved rows of the list ``delegates`` (rule 23)."""

    about = "supervisor"
    rights = allow(supervisor="supervisor")
    refusals = codes("not_a_supervisor", "roster_differs", "supervisor_unknown")
    events = publishes("delegate.confirmed")

    supervisor: Email
    delegates: Annotated[tuple[Email, ...], Items(500)]
