"""Explain an unsent message by its stored reason, for alerts and the log.

Only the codes of a mail server's reply are repeated, because its text may contain an address.
"""

import re
from collections import Counter
from collections.abc import Iterable
from typing import Final, NamedTuple

from store.operations.unsent import TOO_LATE, UnsentReason

_SMTP_CODES: Final = re.compile(r"(?:[a-z][a-z0-9 ]*: )*([45]\d\d(?: [45]\.\d{1,3}\.\d{1,3})?)\b")
"""Finds ``554 5.7.1`` in ``undeliverable: will be retried: 554 5.7.1 Relay access denied``."""
_CAUSES_MAX: Final = 3  # An alert stays readable, and its command lists the rest.


class Explanation(NamedTuple):
    """Why a message was not sent, and what an operator can do."""

    cause: str
    next_step: str


def find_smtp_codes(reply: str | None) -> str:
    """Return the reply code and the enhanced status in a stored reason, or an empty text if no server rejected the email."""
    codes = _SMTP_CODES.match(reply or "")
    return codes[1] if codes else ""


def explain_unsent(unsent: UnsentReason) -> Explanation:
    """Return the explanation of one message."""
    reply = unsent.reply or ""
    listing = f"`pmp outbox list --state {unsent.state}`"
    if unsent.is_render_failure:
        next_step = f"Repair the error that {listing} shows, and then run `pmp outbox rerender`."
        return Explanation("The email could not be rendered, so it was not sent.", next_step)
    if unsent.state in ("held", "unknown"):
        cause = "The message may already have been delivered, so resending it could create a duplicate."
        return Explanation(cause, f"Run {listing} to see why.")
    if reply.endswith(TOO_LATE):
        next_step = "If it is still useful, send it with `pmp outbox release`."
        return Explanation("The email missed its deadline, so it was not sent.", next_step)
    if unsent.channel == "mail" and (codes := find_smtp_codes(reply)):
        next_step = f"Run {listing} to see its reply."
        if unsent.awaits_recheck:
            next_step += " The email will be retried later, or at once after `pmp outbox retry`."
        return Explanation(f"The mail server rejected the email with {codes}.", next_step)
    return Explanation("The message was not sent.", f"Run {listing} to see why.")


def summarize_unsent(messages: Iterable[UnsentReason]) -> str:
    """Return the explanations of several messages, the most frequent first."""
    counts = Counter(map(explain_unsent, messages))
    sentences = []
    for explanation, count in counts.most_common(_CAUSES_MAX):
        share = f"{count:,} of them: " if len(counts) > 1 else ""
        sentences.append(f"{share}{explanation.cause} {explanation.next_step}")
    return " ".join(sentences)
