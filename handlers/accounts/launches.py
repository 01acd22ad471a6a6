"""Start a single-patient session for a user who was signed in by an electronic health record (EHR) system (rule 123).

In a launch, the user opens the portal from a patient's chart. The EHR identifies the user by numbers such as the NPI,
and the resulting session can open only the one patient request that is named by ``request_id``.
"""

from handlers.accounts.practitioners import find_practitioner_account
from handlers.accounts.sessions import (
    SESSION_OVER,
    check_session_still_active,
    check_session_unused,
    describe_new_session_user,
    load_session_for_request,
    start_session,
)
from handlers.accounts.signed_in import find_unaccepted_terms
from handlers.context import AnyContext, HandlerContext
from handlers.outcomes import Done, Refuse
from handlers.registry import handles
from handlers.rights.patients import check_training
from handlers.rights.refused_queries import record_refused_query
from handlers.rights.users import can_have_delegates
from messages.history import HistoryRequested
from messages.session import Launched, SessionLaunched
from store.accounts import accounts, delegates, last_uses, launches
from store.accounts.accounts import Account
from store.accounts.launches import Launch
from store.contract import Conflict
from store.history import requests


# ``check_repeat`` refuses a duplicate of this message if the session has ended since.
@handles(SessionLaunched, check_repeat=check_session_still_active)
async def start_launch_session(context: HandlerContext[SessionLaunched]) -> Done:
    """Find the user's account (rule 94), and start a session that can open one new patient request."""
    tx = context.tx
    message = context.message
    if (
        await launches.get_by_request(tx, message.request_id)
        or await launches.get_by_session(tx, message.session)
        or await requests.get(tx, message.request_id)
    ):
        raise Refuse(
            "launch_used",
            "This EHR launch or its request has already been used. Please start again from the EHR (rule 123).",
            field="request_id",
        )
    await check_session_unused(context, message.session)
    account = await _authorize_user(context)
    await check_training(context, account.account_id, context.programme.roles.named(account.role))
    supervisor_id = await _find_supervisor_id(context, account)
    launch = Launch(
        request_id=message.request_id,
        session_hash=message.session,
        account_id=account.account_id,
        ehr=message.ehr,
        subject=message.subject,  # This is the user's ID in the EHR system that ``ehr`` names.
        launched_at=context.now,
    )
    if not await launches.insert(tx, launch):
        # The message is then processed again, and the check above refuses it.
        raise Conflict("This EHR launch was just used by another request.")
    # ``holder`` is the type of session, and ``holder_id`` is the account that it belongs to.
    session = await start_session(
        context, message.session, holder="launch", holder_id=account.account_id, address=account.email
    )
    await last_uses.record(tx, account.account_id, context.today)
    result = Launched(user=await describe_new_session_user(context, session), on_behalf_of=supervisor_id)
    return Done(result.as_json(), record=account.account_id)


async def _authorize_user(context: HandlerContext[SessionLaunched]) -> Account:
    """Return the account of a user who may request patient reports. Otherwise record the refusal and raise it (rule 24)."""
    match = await find_practitioner_account(context.tx, context.message)
    account = await accounts.get_for_update(context.tx, match.account_id)  # a suspension must see the new session
    # A role's ``history`` is the kind of patient report that it may see, on people ("treating") or on animals.
    if match.doubt:  # the identifiers do not point to exactly one person
        refusal = Refuse("user_unclear", match.doubt, field="identifiers")
    elif account is None or account.state != "active":
        refusal = Refuse("account_not_active", "No active account matches these identifiers.", field="identifiers")
    elif context.programme.roles.named(account.role).history not in ("treating", "animals"):
        refusal = Refuse(
            "not_treating",
            "Access from an EHR is available only to roles that treat patients (rule 123).",
            field="identifiers",
        )
    else:
        return account
    # This logs the refused request for patient data, and returns the refusal.
    raise await record_refused_query(context, refusal, requester=match.account_id, on_behalf_of=None)


async def _find_supervisor_id(context: AnyContext, account: Account) -> str | None:
    """Return the supervisor on whose behalf a delegate acts, or None for any other role.

    The EHR does not name the supervisor, so the delegate must have exactly one.
    """
    if not context.programme.roles.named(account.role).is_delegate:
        return None
    links = await delegates.list_supervisors(context.tx, account.account_id)
    linked_ids = [link.supervisor_id for link in links if link.is_in_force]
    supervisors = [linked_id for linked_id in linked_ids if await can_have_delegates(context, linked_id)]
    if len(supervisors) != 1:
        raise Refuse(
            "supervisor_unclear",
            "A delegate must have exactly one active supervisor to open the PMP from an EHR (rule 123).",
        )
    return supervisors[0]


async def check_launch_terms(context: HandlerContext[HistoryRequested]) -> None:
    """Refuse the search of a launch until its user has accepted the current terms (rule 26)."""
    if context.message.session is None or not await launches.get_by_session(context.tx, context.message.session):
        return
    account = await accounts.get(context.tx, context.message.requester)
    if account is not None and await find_unaccepted_terms(context, account):
        raise Refuse("terms_not_accepted", "The user has not accepted the current terms of use (rule 26).")


async def check_launch(context: AnyContext, _first_result: object = None) -> None:
    """Refuse a message from a launch session, unless that session is still active and belongs to this user and request."""
    message = context.message
    if message.session is None:
        return
    # A request for a list has no ``request_id``. It names the patient request in its filter ``only``.
    request_id = message.request_id if hasattr(message, "request_id") else message.only
    if request_id is None:
        raise SESSION_OVER
    session = await load_session_for_request(context, message.session, request_id)
    if session.holder_id != message.requester:
        raise SESSION_OVER
