"""The player of the accounts benchmark, with a mail service that bounces the emails to closed practices.

Like that player, this file also runs on the code of earlier releases, so it loads that player by its path.
"""

import importlib
import sys
from pathlib import Path
from typing import Any

from handlers.operations.status_snapshot import take_snapshot
from messages.mail import MailBounced

sys.path.append(str(Path(__file__).parents[1]))
_accounts: Any = importlib.import_module("accounts.player")

_NO_SUCH_DOMAIN = "5.4.310"
"""This is Microsoft 365's status. One status for all dead domains is the case that looks most like an outage."""


class _Player(_accounts._Player):  # type: ignore[misc]
    closing_days: dict[str, str]
    has_alert_by_day: dict[str, bool]

    async def close_practices(self, closing_days: dict[str, str]) -> None:
        """Let the emails to each of these addresses bounce from its day on."""
        self.closing_days = closing_days
        self.has_alert_by_day = {}

    async def report_bounces(self) -> dict[str, bool]:
        """Return for each day with a bounce whether operators had an alert about bounces."""
        return self.has_alert_by_day

    async def _deliver(self) -> None:
        notices, today = self.log["notices"], self._today
        sent_before = len(notices)
        await super()._deliver()
        recipients = {recipient for _, _, recipient, *_ in notices[sent_before:]}
        dead_addresses = sorted(
            address for address in recipients & self.closing_days.keys() if self.closing_days[address] <= today
        )
        for address in dead_addresses:
            await self._send(MailBounced(address=address, permanence="transient", status=_NO_SUCH_DOMAIN))
        if dead_addresses:
            bench = self.bench
            snapshot = await bench.store.read(lambda tx: take_snapshot(tx, bench.programme.policy, bench.now))
            has_alert = any(alert.name == "bounces_for_site" for alert in snapshot.alerts)
            self.has_alert_by_day[today] = has_alert or self.has_alert_by_day.get(today, False)


if __name__ == "__main__":
    _accounts._Player = _Player
    _accounts.main()
