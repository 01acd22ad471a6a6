"""Warn about the emails that were not sent, with the cause and the next step."""

from __future__ import annotations

from collections import defaultdict

import structlog

from handlers.operations.unsent_reasons import explain_unsent, find_smtp_codes
from store.operations.unsent import UnsentReason
from workers.infrastructure.failure_log import FailureLog

log = structlog.get_logger("pmp.sending")


class UnsentLog:
    """Writes one line for each email, up to a rate."""

    def __init__(self) -> None:
        self._rates = defaultdict[tuple[str, bool], FailureLog](FailureLog)
        """Separate limits, so that a flood of dead addresses hides no held email and no failure to render."""

    def log_result(self, number: int, state: str, reply: str | None) -> None:
        """Warn if an email was given up or held, or if it is due again although the server rejected it permanently."""
        is_rejected = state == "due" and find_smtp_codes(reply).startswith("5")
        if state not in ("refused", "held") and not is_rejected:
            return
        unsent = UnsentReason("mail", state, reply, unknowns=int(state == "held"))
        if self._rates[state, unsent.is_render_failure].admit("mail_not_sent", "-"):
            cause, next_step = explain_unsent(unsent)
            log.warning("mail_not_sent", outbox=number, state=state, reason=cause, next_step=next_step)
