"""Start, check and end portal sessions (rule 120).

The portal picks a random secret for each session, and the workers know only its hash.

Code that changes an account's state, password or address, or decides a registration, must end all of its sessions.
"""

from dataclasses import replace
from datetime import timedelta

from handlers.accounts.signed_in import describe_session_user
from handlers.context import AnyContext, Context, HandlerContext
from handlers.outcomes import DONE, Done, Refuse
from handlers.registry import ReplyPolicy, handles
from messages.session import SessionChecked, SessionEnded, SignedIn
from store.accounts import launches, sessions
from store.accounts.sessions import Holder, Session
from store.contract import Conflict

SESSION_OVER = Refuse(
    "session_over", "The session is invalid or has expired. Please sign in again (rule 120).", field="session"
)
_TIME_FOR_CODE = timedelta(minutes=10)  # enough to fetch a phone or the recovery codes
_ACTIVITY_WRITE_INTERVAL = timedelta(seconds=30)  # so that most checks write nothing


async def check_session_unused(context: Context, session_hash: str) -> None:
    """Refuse a new session with the hash of another one. Somebody else may know that one's secret."""
    if await sessions.get(context.tx, session_hash) is not None:
        raise Refuse("session_in_use", "Another session already uses this hash.", field="session")


async def start_session(context: Context, session_hash: str, holder: Holder, holder_id: str, address: str) -> Session:
    """Store a new session. The caller must first check that its hash is unused."""
    lifetime = _TIME_FOR_CODE if holder == "code" else timedelta(hours=context.policy.session_hours)
    session = Session(session_hash, holder, holder_id, address, seen_at=context.now, ends_at=context.now + lifetime)
    if not await sessions.insert(context.tx, session):
        raise Conflict("Another session with this hash was started at the same time.")
    return session


def seconds_left(context: Context, session: Session) -> int:
    """Return how long the session lasts without activity. It is 0 or less if its time is over."""
    idle_until = session.seen_at + timedelta(minutes=context.policy.session_idle_minutes)
    return int((min(idle_until, session.ends_at) - context.now).total_seconds())


async def load_active_session(context: Context, session_hash: str) -> Session:
    """Return the session, or refuse the message if it is over."""
    session = await sessions.get(context.tx, session_hash)
    if session is None or seconds_left(context, session) <= 0:
        raise SESSION_OVER
    return session


async def load_session_for_request(context: Context, session_hash: str, request_id: str | None) -> Session:
    """Return an active session. A launch session must belong to this request, and any other needs None (rule 123)."""
    session = await load_active_session(context, session_hash)
    launch = await launches.get_by_session(context.tx, session_hash) if session.holder == "launch" else None
    expected_request_id = launch.request_id if launch else None
    if request_id != expected_request_id:
        raise SESSION_OVER
    return session


async def describe_new_session_user(context: Context, session: Session) -> SignedIn:
    """Return the user of a session that began in this transaction."""
    user = await describe_session_user(context, session, seconds_left(context, session))
    assert user is not None
    return user


async def check_session_still_active(context: AnyContext, _: object) -> None:
    """Refuse a repeated message that began a session, if that session is over."""
    session = await load_active_session(context, context.message.session)
    # Only whether there is a user matters here, so the remaining time is a dummy value.
    if await describe_session_user(context, session, seconds_left=0) is None:
        raise SESSION_OVER


# The portal sends this before every page. An unrecorded message leaves no trace in the inbox or the audit trail.
@handles(SessionChecked, reply=ReplyPolicy.unrecorded())
async def check_session(context: HandlerContext[SessionChecked]) -> Done:
    """Return the user of a session, and record the activity (rule 120)."""
    session = await load_session_for_request(context, context.message.session, context.message.request_id)
    should_record_activity = context.now - session.seen_at >= _ACTIVITY_WRITE_INTERVAL
    if should_record_activity:
        session = replace(session, seen_at=context.now)
    user = await describe_session_user(context, session, seconds_left(context, session))
    if user is None or (should_record_activity and not await sessions.save(context.tx, session)):
        # ``save`` returns False if the session has just ended.
        raise replace(SESSION_OVER, keeps_writes=True)
    return Done(user.as_json())


@handles(SessionEnded)
async def end_session(context: HandlerContext[SessionEnded]) -> Done:
    """End a session (rule 120)."""
    await sessions.end(context.tx, context.message.session)
    return DONE
