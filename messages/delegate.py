"""Messages about delegate links. A link lets a delegate, such as a nurse, act on behalf of a supervisor (rules 7 and 23)."""

from typing import Annotated, Literal, override

from messages.message import Email, Items, Message, OrBlank, Prose, Reference, codes, person, publishes
from messages.rights import allow

__all__ = ["DelegateConfirmed", "DelegateDecided", "DelegateLinked", "DelegateUnlinked"]


class DelegateLinked(Message):
    """Adds a delegate to a supervisor's account, or submits a delegate's request to be added.

    ``by`` indicates whether the delegate or the supervisor is making the request. A delegate added by the supervisor is
    approved immediately (rule 23).
    """

    about = "delegate"
    rights = allow(delegate="delegate", supervisor="supervisor")
    refusals = codes("already_linked", "delegate_unknown", "not_a_delegate", "not_a_supervisor", "supervisor_unknown")
    events = publishes("delegate.linked")

    delegate: Email
    supervisor: Email
    by: Literal["delegate", "supervisor"]


class DelegateDecided(Message):
    """Records a supervisor's approval or rejection of a request to become their delegate (rules 7 and 23).

    ``linked_id`` is the delegate's ID from the ``delegates`` list (see ``list.requested``). It is required only if two
    delegates have the same email address.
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
    """Removes a delegate relationship immediately, at the request of the delegate or the supervisor (rule 23).

    ``by`` indicates who is making the request. The other party can be an applicant or a user whose account is closed.
    ``linked_id`` is the other party's ID from the ``delegates`` list (see ``list.requested``). If you omit it, all
    relationships between the two email addresses are removed.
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

    @property
    @override
    def is_withdrawal(self) -> bool:
        """Return True, because the message only takes access away."""
        return True


class DelegateConfirmed(Message):
    """Records a supervisor's confirmation that their list of approved delegates is complete and current (rule 23).

    Set ``delegates`` to the approved delegates that ``list.requested`` returns for the ``delegates`` list. Omitting a
    delegate whose account is closed removes that delegate.
    """

    about = "supervisor"
    rights = allow(supervisor="supervisor")
    refusals = codes("not_a_supervisor", "roster_differs", "supervisor_unknown")
    events = publishes("delegate.confirmed", "delegate.unlinked")

    supervisor: Email
    delegates: Annotated[tuple[Email, ...], Items(500)]
