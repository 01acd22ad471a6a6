"""Record refused queries for patient data, and open a misconduct case if they are repeated (rules 24, 116)."""

from dataclasses import replace
from datetime import timedelta
from typing import Any

from handlers.context import HandlerContext
from handlers.outcomes import Refuse
from handlers.rights.conduct_cases import open_automatic_case
from messages.values.operators import parse_app_id
from store.reviews import reviews

_SUSPICIOUS_CODES = frozenset({"no_active_case", "no_queries", "number_of_another"})
"""Refusals that may be more than a mistake. If they are repeated, administrators investigate (rules 24, 25, 116)."""
HARMLESS_REFUSAL_CODES = frozenset({
    "field_missing", "no_name", "no_reply_to", "not_a_birth_date", "not_valid", "period_not_possible", "request_exists",
    "too_old",
})  # fmt: skip
"""Refusals of a mistyped or malformed request. They are recorded, but create no task for administrators."""
_REFUSALS_PER_CASE = 3
_WINDOW_DAYS = 7
_REQUEST_AGE_MAX_SECONDS = 30


def find_age_refusal(context: HandlerContext[Any]) -> Refuse | None:
    """Return the refusal of a request for which nobody waits any longer, or None (rule 110)."""
    sent_at = context.envelope.sent_at
    if sent_at is None or context.now - sent_at <= timedelta(seconds=_REQUEST_AGE_MAX_SECONDS):
        return None
    text = f"The request is more than {_REQUEST_AGE_MAX_SECONDS} seconds old. Resend it with a new request_id."
    return Refuse("too_old", text)


async def record_refused_query(
    context: HandlerContext[Any], refusal: Refuse, requester: str, on_behalf_of: str | None
) -> Refuse:
    """Store a refused query without the patient. Every third suspicious one in seven days opens a case (rules 24, 116)."""
    if context.message.rights.is_query:  # The user may have had the permission when a delayed query was sent.
        refusal = find_age_refusal(context) or refusal
    await reviews.log_refusal(
        context.tx,
        requester_id=requester,
        on_behalf_of=on_behalf_of,
        code=refusal.code,
        now=context.now,
        seq=context.seq,
    )
    # The user is not to blame for a command. The daily list of denied searches names its operator.
    if refusal.code in _SUSPICIOUS_CODES and parse_app_id(context.envelope.app_id) is None:
        since = context.now - timedelta(days=_WINDOW_DAYS)
        refusal_count = await reviews.count_refusals(context.tx, requester, _SUSPICIOUS_CODES, since=since)
        if refusal_count % _REFUSALS_PER_CASE == 0:
            await open_automatic_case(
                context,
                "unauthorised_use",
                ground=refusal.code,
                about=requester,
                text=(
                    f"This user was denied access to patient records {refusal_count} times in one week. "
                    f"The most recent attempt returned this message: {refusal.text}"
                ),
                account_id=requester,
            )
    return replace(refusal, keeps_writes=True, result={"outcome": "disallowed"})
