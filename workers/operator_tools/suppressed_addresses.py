"""Find the addresses that bounces have stopped, and restore them. The console and `pmp mail` share this."""

from __future__ import annotations

import re
from collections.abc import Mapping
from datetime import tzinfo
from typing import Final

from messages.mail import is_mailbox_gone
from messages.message import normalise_address
from store.contract import Store, Transaction
from store.engines.long_reads import long_reads
from store.messaging import bounces
from store.messaging.bounces import StoppedAddress
from store.messaging.message_search import WrongFilter
from workers.operator_tools.message_filters import read_filters
from workers.operator_tools.operator_actions import Action

RESTORE: Final = Action("restore", frozenset({"bounced"}), frozenset(), bounces.get, bounces.restore_for_operator)
_DOUBTFUL: Final = "doubtful"
_STATUS = re.compile(rf"[245](\.[0-9]{{1,3}}){{0,2}}|{_DOUBTFUL}")
_DOMAIN = re.compile(r"[\w-]{1,63}(\.[\w-]{1,63}){1,20}")


async def find_stopped(store: Store, typed: Mapping[str, str], zone: tzinfo) -> list[StoppedAddress]:
    """Return the addresses that match ``domain``, ``status``, ``since`` and ``until``, the newest first.

    Raises:
        WrongFilter: the first filter that cannot be used.
    """
    domain, status = normalise_address(typed.get("domain", "")), typed.get("status", "")
    if domain and not _DOMAIN.fullmatch(domain.removeprefix("@")):
        raise WrongFilter("domain", "Write a domain as example.org.")
    if status and not _STATUS.fullmatch(status):
        raise WrongFilter("status", f"Write a status as 5.1.1, its beginning as 5.4, or {_DOUBTFUL}.")

    async def unit(tx: Transaction) -> list[StoppedAddress]:
        period = await read_filters(tx, {name: typed.get(name, "") for name in ("since", "until")}, zone)
        return [
            stop
            for stop in await bounces.stopped(tx)
            if (not domain or normalise_address(stop.address).endswith(f"@{domain.removeprefix('@')}"))
            and (not status or _has_status(stop, status))
            and (period.since is None or stop.bounced_at >= period.since)
            and (period.until is None or stop.bounced_at < period.until)
        ]

    with long_reads():
        return await store.read(unit)


def cause_of(stop: StoppedAddress) -> str:
    """Return what the status of a stopped address says, in words."""
    if stop.status is None:
        return "no status given"
    return "mailbox is gone" if is_mailbox_gone(stop.status) else f"{_DOUBTFUL}: the mailbox may exist"


def _has_status(stop: StoppedAddress, status: str) -> bool:
    if stop.status is None:
        return False
    return not is_mailbox_gone(stop.status) if status == _DOUBTFUL else f"{stop.status}.".startswith(f"{status}.")
