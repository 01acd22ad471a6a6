"""Find out whether this process could still connect. Open connections outlive a changed password, often for days."""

from collections.abc import Sequence
from dataclasses import dataclass, field

from handlers.operations.alert_keys import COMPONENT_FAILS, AlertKey
from messages.errors import BrokerAway, Misconfigured, StoreAway
from store.contract import is_postgres
from workers.broker.connection import connected
from workers.broker.intake import CHECK_SECONDS
from workers.consumer.queue_consumer import Consumer
from workers.factory import open_store
from workers.infrastructure.service_loop import FailureTracker, run_until_stopped, wait_for_any
from workers.settings import Settings
from workers.startup.process import Process

_LOGIN_SECONDS = 10.0
"""The same time as for the login at startup."""


@dataclass(slots=True)
class LoginCheck:
    """Logs in to RabbitMQ and PostgreSQL anew, and reports a rejection as a failing component."""

    settings: Settings
    failures: FailureTracker
    consumers: Sequence[Consumer]
    _rejection: str | None = field(default=None, init=False)

    def describe_blocked_takeover(self) -> str | None:
        """Return why a standby could not take over. A reader remains ready, because its open connections still work."""
        needs_new_connection = any(
            consumer.is_standing_by or not (consumer.consuming.is_set() or consumer.is_paused)
            for consumer in self.consumers
        )
        return self._rejection if needs_new_connection else None

    async def run(self, process: Process) -> None:
        """Check until the process stops."""
        await wait_for_any(process.stopping, seconds=CHECK_SECONDS)  # The process has just logged in.
        await run_until_stopped(
            "login check", self.run_once, stopping=process.stopping, failures=self.failures, poll_seconds=CHECK_SECONDS
        )

    async def run_once(self) -> int:
        """Check once. A server that is merely unavailable has neither rejected nor accepted anything."""
        key = AlertKey(COMPONENT_FAILS, "new connections", self.failures.machine)
        try:
            is_complete = await self._log_in()
        except Misconfigured as error:
            self._rejection = f"{error} If a password has changed, restart this process with the new one."
        else:
            if not is_complete:
                await self.failures.keep(key.text)
                return 0
            self._rejection = None
        await self.failures.report(key.text, self._rejection)
        return 0

    async def _log_in(self) -> bool:
        """Try both logins, and return whether both servers have answered."""
        is_complete = True
        if amqp_url := self.settings.amqp_url.get_secret_value():
            try:
                async with connected(amqp_url, _LOGIN_SECONDS):
                    pass
            except BrokerAway:
                is_complete = False
        if is_postgres(self.settings.store.get_secret_value()):
            try:
                async with open_store(self.settings):
                    pass
            except StoreAway:
                is_complete = False
        return is_complete
