"""Log when the mail server becomes unavailable and when it is back, instead of each attempt."""

from dataclasses import dataclass

import structlog

from notifier.transport import Accepted, SendResult, Temporary

log = structlog.get_logger("pmp.sending")

_NOT_AVAILABLE = 421  # RFC 5321 §4.2.3


@dataclass(slots=True)
class OutageLog:
    """Remembers whether the current outage has been logged."""

    _is_away: bool = False

    def record(self, sent: SendResult) -> None:
        """Log a change. A server's own text is left out, because it may name a recipient."""
        if isinstance(sent, Accepted) and self._is_away:
            self._is_away = False
            log.info("mail_server_back")
        elif isinstance(sent, Temporary) and sent.code in (None, _NOT_AVAILABLE) and not self._is_away:
            self._is_away = True
            reason = sent.reply if sent.code is None else f"the mail server is not available ({sent.code})"
            log.warning("mail_server_away", reason=reason, next_step="Check the mail server. The emails wait for it.")
