"""Request, decide, end and confirm the links between delegates and supervisors (rules 7, 23).

A link is a delegate's permission to look up patients on behalf of a supervisor. It starts in the state ``asked``, and
the supervisor approves or refuses it. A supervisor's roster is the list of their approved delegates. Messages identify
both people by email address. In a delegate's request for patient data, ``on_behalf_of`` names the supervisor.

A decision or the end of a link can also change an applicant's registration. So the handlers of those two messages are in
``handlers.registration.supervisors``, and call ``decide_link`` and ``end_link``.
"""

from collections.abc import Iterable, Sequence
from typing import Final, Literal

from handlers.context import AnyContext, Context, HandlerContext
from handlers.outcomes import DONE, Done, Refuse
from handlers.registry import handles
from handlers.rights.users import check_delegate, check_supervisor
from messages.delegate import DelegateConfirmed, DelegateDecided, DelegateLinked, DelegateUnlinked
from messages.errors import FieldFault
from messages.message import normalize_address
from store.accounts import accounts, delegates, roster_reminders
from store.accounts.accounts import OPEN_STATES, Account
from store.accounts.delegates import OpenLink

_CLOSED_STATES: Final = ("revoked", "deactivated")


async def load_supervisors(context: AnyContext, addresses: tuple[str, ...]) -> list[Account]:
    """Return the accounts of the supervisors on a form, each once. A refusal names all wrong addresses."""
    supervisors_by_id: dict[str, Account] = {}
    refusals: list[Refuse] = []
    for index, address in enumerate(addresses):
        try:
            account = await check_supervisor(context, address, field=f"supervisors.{index}")
            supervisors_by_id.setdefault(account.account_id, account)
        except Refuse as refusal:
            refusals.append(refusal)
    if refusals:
        faults = tuple(
            FieldFault(field=refusal.field or "", code=refusal.code, text=refusal.text) for refusal in refusals
        )
        first = refusals[0]
        raise Refuse(first.code, first.text, field=first.field, faults=faults)
    return list(supervisors_by_id.values())


def can_respond(context: Context, supervisor: Account) -> bool:
    """Return whether a supervisor can decide a request today (rule 7)."""
    return supervisor.state == "active" and context.programme.roles.named(supervisor.role).delegates


async def list_awaited_supervisors(context: Context, delegate_id: str) -> list[str]:
    """Return the names of the supervisors who were asked, have not decided, and still can."""
    names = []
    for link in await delegates.list_supervisors(context.tx, delegate_id):
        supervisor = await accounts.get(context.tx, link.supervisor_id) if link.state == "asked" else None
        if supervisor is not None and can_respond(context, supervisor):
            names.append(supervisor.name)
    return names


def notify_delegate(
    context: AnyContext,
    delegate: Account,
    supervisor: Account,
    decision: Literal["approved", "refused", "ended"],
    reason: str | None,
) -> None:
    """Email a delegate the supervisor's decision about their link (rule 23).

    A closed account gets no email, because its address may belong to someone else by now. The approval email says
    "start now", so it is not sent to a suspended account or to a user who has only requested a delegate's role.
    """
    can_start = delegate.state == "active" and context.programme.roles.named(delegate.role).is_delegate
    should_notify = can_start if decision == "approved" else delegate.state in OPEN_STATES
    if not should_notify:
        return
    context.notify(
        "delegate.link_decided",
        delegate.email,
        {"name": delegate.name, "supervisor_name": supervisor.name, "decision": decision, "reason": reason},
        dedup_key=context.envelope.message_id,
    )


@handles(DelegateLinked)
async def request_link(context: HandlerContext[DelegateLinked]) -> Done:
    """Ask the supervisor to approve a link. A link that the supervisor adds is approved at once (rules 7, 23)."""
    message = context.message
    delegate, supervisor = await _load_link_accounts(context, message.delegate, message.supervisor)
    ids = delegate.account_id, supervisor.account_id
    is_new = await delegates.request_link(context.tx, *ids, now=context.now)
    if message.by == "supervisor":
        await _approve_at_once(context, delegate, supervisor)
    elif is_new:
        _ask_supervisor(context, delegate, supervisor)
    else:
        raise Refuse(
            "already_linked", "This delegate relationship has already been requested or approved.", field="supervisor"
        )
    _publish_link_event(context, "delegate.linked", *ids, state="approved" if message.by == "supervisor" else "asked")
    return DONE


async def _approve_at_once(context: AnyContext, delegate: Account, supervisor: Account) -> None:
    if not await delegates.decide(
        context.tx, delegate.account_id, supervisor.account_id, "approved", now=context.received_at
    ):
        raise Refuse("already_linked", "This delegate relationship has already been approved.", field="delegate")
    notify_delegate(context, delegate, supervisor, decision="approved", reason=None)


def _ask_supervisor(context: AnyContext, delegate: Account, supervisor: Account) -> None:
    context.notify(
        "delegate.link_asked",
        supervisor.email,
        {"name": supervisor.name, "delegate_name": delegate.name},
        dedup_key=context.envelope.message_id,
    )


async def decide_link(context: HandlerContext[DelegateDecided]) -> Done:
    """Approve or refuse a link, and email the delegate (rule 23)."""
    message = context.message
    supervisor = await check_supervisor(context, message.supervisor, field="supervisor")
    # The links come oldest first. ``delegates.decide`` below returns False if a link is no longer pending.
    pending_links = [link for link in await find_links_for_message(context) if link.state == "asked"]
    decision: Literal["approved", "refused"] = "approved" if message.decision == "approve" else "refused"
    if decision == "approved":
        # An approval grants access, so it applies to one person. If several share the address, that is the last to ask.
        pending_links = pending_links[-1:]

    decided_ids = []
    for link in pending_links:
        if await delegates.decide(
            context.tx,
            link.delegate_id,
            supervisor.account_id,
            decision,
            now=context.received_at,
            reason=message.reason,
        ):
            decided_ids.append(link.delegate_id)
    if not decided_ids:
        # This raises a more specific refusal if either account cannot have a link.
        await _load_link_accounts(context, message.delegate, message.supervisor)
        raise Refuse(
            "nothing_asked", "There is no pending request between this delegate and this supervisor.", field="delegate"
        )

    for delegate_id in decided_ids:
        delegate = await accounts.get(context.tx, delegate_id)
        if delegate is not None:  # an applicant has no account yet
            notify_delegate(context, delegate, supervisor, decision=decision, reason=message.reason)
        _publish_link_event(context, "delegate.decided", delegate_id, supervisor.account_id, state=decision)
    return DONE


async def end_link(context: HandlerContext[DelegateUnlinked]) -> Done:
    """End a link at once. Email the delegate if the supervisor ended it (rule 23)."""
    message = context.message
    ended_links = []
    for link in await find_links_for_message(context):
        if await delegates.end(
            context.tx, link.delegate_id, link.supervisor_id, now=context.now, reason=message.reason
        ):
            ended_links.append(link)
    if not ended_links:
        for field in ("delegate", "supervisor"):
            if await accounts.find_by_address(context.tx, getattr(message, field)) is None:
                raise Refuse(
                    "account_unknown",
                    "No open account or delegate relationship was found for this email address.",
                    field=field,
                )
        raise Refuse("not_linked", "There is no delegate relationship to remove.", field="delegate")
    for link in ended_links:
        delegate = await accounts.get(context.tx, link.delegate_id)
        supervisor = await accounts.get(context.tx, link.supervisor_id)
        if message.by == "supervisor" and delegate is not None and supervisor is not None:
            notify_delegate(context, delegate, supervisor, decision="ended", reason=message.reason)
        _publish_link_event(context, "delegate.unlinked", link.delegate_id, link.supervisor_id, state="ended")
    return DONE


async def find_links_for_message(
    context: HandlerContext[DelegateDecided] | HandlerContext[DelegateUnlinked],
) -> list[OpenLink]:
    """Return the acting person's links between the two email addresses in the message.

    There can be several, because a closed account keeps its links and someone else may have its address by now. The optional
    ``linked_id`` of the message then selects one by the other person's account ID.
    """
    message = context.message
    is_by_delegate = isinstance(message, DelegateUnlinked) and message.by == "delegate"
    actor = await accounts.find_by_address(context.tx, message.delegate if is_by_delegate else message.supervisor)
    if actor is None:
        return []
    matches = []
    for link in await delegates.list_open_links(context.tx, actor.account_id):
        other_person_id = link.supervisor_id if is_by_delegate else link.delegate_id
        if (
            normalize_address(link.delegate_email) == normalize_address(message.delegate)
            and normalize_address(link.supervisor_email) == normalize_address(message.supervisor)
            and message.linked_id in (None, other_person_id)
        ):
            matches.append(link)
    return matches


@handles(DelegateConfirmed)
async def confirm_roster(context: HandlerContext[DelegateConfirmed]) -> Done:
    """Confirm a supervisor's roster for another 180 days. Refuse a list that differs from the current roster (rule 23).

    The supervisor may leave out delegates who are still applicants. Leaving out a closed account ends its link, which a
    reinstatement would otherwise revive.
    """
    message = context.message
    supervisor = await check_supervisor(context, message.supervisor, field="supervisor")
    links = await delegates.list_open_links(context.tx, supervisor.account_id)
    roster = [link for link in links if link.state == "approved"]
    confirmed_addresses = [normalize_address(address) for address in message.delegates]
    _refuse_if_roster_differs(roster, confirmed_addresses)
    await _end_omitted_closed_links(context, roster, confirmed_addresses)
    await delegates.confirm(context.tx, supervisor.account_id, now=context.now)
    await roster_reminders.delete(context.tx, supervisor.account_id)
    delegate_count = len(set(confirmed_addresses))
    context.publish("delegate.confirmed", {"supervisor_id": supervisor.account_id, "delegates": delegate_count})
    return DONE


def _refuse_if_roster_differs(roster: Sequence[OpenLink], confirmed_addresses: Sequence[str]) -> None:
    roster_addresses = {normalize_address(link.delegate_email) for link in roster}
    errors = [
        FieldFault(field=f"delegates.{index}", code="not_on_roster", text="is not on the delegate list")
        for index, address in enumerate(confirmed_addresses)
        if address not in roster_addresses
    ]
    if not _select_open_addresses(roster).issubset(confirmed_addresses):
        errors.append(
            FieldFault(field="delegates", code="incomplete", text="omits a delegate who is on the current list")
        )
    if errors:
        text = "Your delegate list has changed. Please review it again and then confirm it (rule 23)."
        raise Refuse("roster_differs", text, field=errors[0].field, faults=tuple(errors))


async def _end_omitted_closed_links(
    context: AnyContext, roster: Sequence[OpenLink], confirmed_addresses: Iterable[str]
) -> None:
    # If an open account has the address of a closed one by now, the confirmation is about the open one.
    kept_addresses = set(confirmed_addresses) - _select_open_addresses(roster)
    for link in roster:
        if link.delegate_state in _CLOSED_STATES and normalize_address(link.delegate_email) not in kept_addresses:
            await delegates.end(context.tx, link.delegate_id, link.supervisor_id, now=context.now, reason=None)
            _publish_link_event(context, "delegate.unlinked", link.delegate_id, link.supervisor_id, state="ended")


def _select_open_addresses(roster: Iterable[OpenLink]) -> set[str]:
    return {normalize_address(link.delegate_email) for link in roster if link.delegate_state in OPEN_STATES}


async def _load_link_accounts(
    context: AnyContext, delegate_address: str, supervisor_address: str
) -> tuple[Account, Account]:
    """Return the accounts of a delegate and a supervisor. Refuse an account that cannot have such a link."""
    supervisor = await check_supervisor(context, supervisor_address, field="supervisor")
    return await check_delegate(context, delegate_address, field="delegate"), supervisor


def _publish_link_event(context: AnyContext, event: str, delegate_id: str, supervisor_id: str, *, state: str) -> None:
    context.publish(event, {"delegate_id": delegate_id, "supervisor_id": supervisor_id, "state": state})
