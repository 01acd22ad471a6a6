"""Delegates and supervisors make and end their links (rules 7 and 23)."""

from collections.abc import Callable

from messages.approval import ApprovalSupervisorDecided
from messages.delegate import DelegateConfirmed, DelegateDecided, DelegateLinked, DelegateUnlinked
from tests.access.cast import Account
from tests.access.steps.step import step
from tests.access.story import Story

Pairs = list[tuple[Account, Account]]


def _find_pairs(is_wanted: Callable[[Account, str], bool]) -> Callable[[Story, Account], Pairs]:
    """Return a function that lists an account's links, as delegate and active supervisor, if they meet a condition."""

    def list_pairs(story: Story, account: Account) -> Pairs:
        return [
            (delegate, supervisor)
            for delegate in story.cast.accounts
            for supervisor, link in delegate.links.items()
            if account in (delegate, supervisor) and supervisor.can_supervise
            if is_wanted(delegate, link.value)
        ]

    return list_pairs


_unlinked = _find_pairs(lambda delegate, link: delegate.is_active and link == "none")
_asked = _find_pairs(lambda delegate, link: delegate.is_open and link == "asked")
_named_on_form = _find_pairs(lambda delegate, link: delegate.is_applicant and link == "asked")
_linked = _find_pairs(lambda delegate, link: link != "none")


def _choose_pair(story: Story, pairs: Pairs) -> tuple[Account, Account, dict[str, str]]:
    delegate, supervisor = story.choose(*pairs)
    story.subjects |= {delegate, supervisor}
    return delegate, supervisor, {"delegate": delegate.address.value, "supervisor": supervisor.address.value}


@step(DelegateLinked, when=_unlinked, weight=3)
async def link(story: Story, account: Account) -> None:
    delegate, supervisor, addresses = _choose_pair(story, _unlinked(story, account))
    by, state, text = story.choose(
        ("supervisor", "approved", f"{supervisor} adds the delegate {delegate}."),
        ("delegate", "asked", f"{delegate} asks to work for {supervisor}."),
    )
    await story.send(text, story.site.write(DelegateLinked, **addresses, by=by), {delegate.links[supervisor]: state})


@step(DelegateDecided, when=_asked, weight=4)
async def decide_link(story: Story, account: Account) -> None:
    delegate, supervisor, addresses = _choose_pair(story, _asked(story, account))
    decision, state = story.choose(("approve", "approved"), ("refuse", "none"))
    message = story.site.write(
        DelegateDecided, **addresses, decision=decision, linked_id=story.maybe(delegate.account_id)
    )
    await story.send(f"{supervisor} {decision}s {delegate}'s request.", message, {delegate.links[supervisor]: state})


@step(ApprovalSupervisorDecided, when=_named_on_form, weight=6)
async def decide_as_supervisor(story: Story, account: Account) -> None:
    delegate, supervisor, _ = _choose_pair(story, _named_on_form(story, account))
    decision, state = story.choose(("approve", "approved"), ("approve", "approved"), ("refuse", "none"))
    fields = {"registration_id": delegate.account_id, "supervisor": supervisor.address.value, "decision": decision}
    message = story.site.write(ApprovalSupervisorDecided, **fields)
    await story.send(
        f"{supervisor} {decision}s the applicant {delegate}.", message, {delegate.links[supervisor]: state}
    )


@step(DelegateUnlinked, when=_linked, weight=2)
async def unlink(story: Story, account: Account) -> None:
    delegate, supervisor, addresses = _choose_pair(story, _linked(story, account))
    by = story.choose("supervisor", "delegate") if delegate.is_open else "supervisor"
    other = delegate if by == "supervisor" else supervisor
    message = story.site.write(DelegateUnlinked, **addresses, by=by, linked_id=story.maybe(other.account_id))
    text = f"The {by} ends the link between {delegate} and {supervisor}."
    await story.send(text, message, {delegate.links[supervisor]: "none"})


@step(DelegateConfirmed, when=lambda _, account: account.can_supervise)
async def confirm_delegates(story: Story, account: Account) -> None:
    def list_delegates() -> list[Account]:
        return [one for one in story.cast.accounts if account in one.list_supervisors("approved")]

    def end_omitted_links() -> None:
        for delegate in list_delegates():
            if _is_closed(delegate) and delegate.address.value not in addresses:
                delegate.links[account].value = "none"

    omits_closed = story.choose(False, True)
    addresses = tuple(one.address.value for one in list_delegates() if not (omits_closed and _is_closed(one)))
    message = story.site.write(DelegateConfirmed, supervisor=account.address.value, delegates=addresses)
    text = f"{account} confirms the delegates {list(addresses)}."
    await story.send(text, message, {account.confirmed_delegates: addresses}, then=end_omitted_links)


def _is_closed(account: Account) -> bool:
    return account.exists and not account.is_open
