"""Record refused queries for patient data, and open a misconduct case if they are repeated (rules 24, 116)."""

from __future__ import annotations

from dataclasses import replace
from datetime import timedelta
from typing import Any

from handlers.context import HandlerContext
from handlers.outcomes import Refuse
from handlers.rights.conduct_cases import open_automatic_case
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


async def record_refused_query(
    context: HandlerContext[Any], refusal: Refuse, requester: str, on_behalf_of: str | None
) -> Refuse:
    """Store a refused query without the patient. Every third suspicious one in seven days opens a case (rules 24, 116)."""
    await reviews.log_refusal(
        context.tx,
        requester_id=requester,
        on_behalf_of=on_behalf_of,
        code=refusal.code,
        now=context.now,
        seq=context.seq,
    )
    if refusal.code in _SUSPICIOUS_CODES:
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
    # ``is_kept`` commits these writes although the message is refused.
    return replace(refusal, is_kept=True, result={"outcome": "disallowed"})
