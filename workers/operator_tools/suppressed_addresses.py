"""Find and restore suppressed ("stopped") addresses, which get only urgent emails because earlier ones bounced.

The console and `pmp mail` share this. A bounce's status is an enhanced SMTP status code, such as 5.1.1. A status is
doubtful
if it does not prove that the mailbox is gone.
"""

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
from store.messaging.message_search import Search, WrongFilter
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
    domain = normalise_address(typed.get("domain", ""))
    status = typed.get("status", "")
    if domain and not _DOMAIN.fullmatch(domain.removeprefix("@")):
        raise WrongFilter("domain", "Write a domain as example.org.")
    if status and not _STATUS.fullmatch(status):
        raise WrongFilter("status", f"Write a status as 5.1.1, its beginning as 5.4, or {_DOUBTFUL}.")

    async def find_matches(tx: Transaction) -> list[StoppedAddress]:
        time_filters = {name: typed.get(name, "") for name in ("since", "until")}
        period = await read_filters(tx, time_filters, zone)
        addresses = await bounces.stopped(tx)
        return [suppressed for suppressed in addresses if _matches_filters(suppressed, domain, status, period)]

    with long_reads():
        return await store.read(find_matches)


def cause_of(stop: StoppedAddress) -> str:
    """Return what the status of a stopped address says, in words."""
    if stop.status is None:
        return "no status given"
    return "mailbox is gone" if is_mailbox_gone(stop.status) else f"{_DOUBTFUL}: the mailbox may exist"


def _matches_filters(suppressed: StoppedAddress, domain: str, status: str, period: Search) -> bool:
    if domain and not normalise_address(suppressed.address).endswith(f"@{domain.removeprefix('@')}"):
        return False
    if status and not _has_status(suppressed, status):
        return False
    if period.since is not None and suppressed.bounced_at < period.since:
        return False
    return period.until is None or suppressed.bounced_at < period.until


def _has_status(suppressed: StoppedAddress, status: str) -> bool:
    if suppressed.status is None:
        return False
    if status == _DOUBTFUL:
        return not is_mailbox_gone(suppressed.status)
    return f"{suppressed.status}.".startswith(f"{status}.")  # The dots keep 5.1.1 from matching 5.1.10.
