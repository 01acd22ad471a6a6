"""Warn about the emails that were not sent, with the cause and the next step."""

from collections import defaultdict
from typing import NamedTuple

import structlog

from handlers.operations.unsent_reasons import explain_unsent, find_smtp_codes
from store.operations.unsent import UnsentReason
from workers.infrastructure.failure_log import FailureLog

log = structlog.get_logger("pmp.sending")


class _Category(NamedTuple):
    """Each has its own limit, so that a flood of dead addresses hides no held email and no failure to render."""

    state: str
    is_render_failure: bool


class UnsentLog:
    """Writes one line for each email, up to a rate."""

    def __init__(self) -> None:
        self._limits = defaultdict[_Category, FailureLog](FailureLog)

    def log_result(self, number: int, state: str, reply: str | None) -> None:
        """Warn if an email was given up or held, or if it is due again although the server rejected it permanently."""
        is_rejected = state == "due" and find_smtp_codes(reply).startswith("5")
        if state not in ("refused", "held") and not is_rejected:
            return
        unknown_results = 1 if state == "held" else 0  # An email is held because nobody knows whether it was sent.
        unsent = UnsentReason("mail", state, reply, unknowns=unknown_results)
        limit = self._limits[_Category(state, unsent.is_render_failure)]
        if limit.admit("mail_not_sent", sender="-"):  # An email has no broker user as its sender.
            cause, next_step = explain_unsent(unsent)
            log.warning("mail_not_sent", outbox=number, state=state, reason=cause, next_step=next_step)
