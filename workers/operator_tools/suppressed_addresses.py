"""Find and restore suppressed ("stopped") addresses, whose ordinary emails are paused because earlier ones bounced.

The console and `pmp mail` share this. A bounce's status is an enhanced SMTP status code, such as 5.1.1. A bounce is soft if its
status does not prove that the mailbox is gone.
"""

import re
from collections.abc import Mapping
from datetime import tzinfo
from typing import Final

from messages.mail import is_mailbox_gone
from messages.message import normalize_address
from store.contract import Store, Transaction
from store.engines.long_reads import long_reads
from store.messaging import bounces
from store.messaging.bounces import SuppressedAddress
from store.messaging.message_search import Search, WrongFilter
from workers.operator_tools.message_filters import parse_filters
from workers.operator_tools.operator_actions import Action, as_action_writer

RESTORE: Final = Action(
    "restore",
    states=frozenset({"bounced"}),  # The action applies only to a row in this state, which means suppressed.
    only_if_named=frozenset(),  # ``--all-matching`` leaves out none of these states.
    read=bounces.get,
    write=as_action_writer(bounces.restore_for_operator),
)
_STATUS = re.compile(r"[245](\.[0-9]{1,3}){0,2}|soft")
_DOMAIN = re.compile(r"[\w-]{1,63}(\.[\w-]{1,63}){1,20}")


async def find_suppressed_addresses(store: Store, filters: Mapping[str, str], zone: tzinfo) -> list[SuppressedAddress]:
    """Return the addresses that match ``domain``, ``status``, ``since`` and ``until``, the newest first.

    Raises:
        WrongFilter: the first filter that cannot be used.
    """
    domain = normalize_address(filters.get("domain", ""))
    status = filters.get("status", "")
    if domain and not _DOMAIN.fullmatch(domain.removeprefix("@")):
        raise WrongFilter("domain", "Enter a domain such as example.org.")
    if status and not _STATUS.fullmatch(status):
        raise WrongFilter(
            "status",
            'Enter a status code such as 5.1.1, a prefix such as 5.4, or "soft" for soft bounces.',
        )

    async def find_matches(tx: Transaction) -> list[SuppressedAddress]:
        time_filters = {name: filters.get(name, "") for name in ("since", "until")}
        period = await parse_filters(tx, time_filters, zone)  # Only its ``since`` and ``until`` are used.
        addresses = await bounces.list_suppressed(tx)
        return [suppressed for suppressed in addresses if _matches_filters(suppressed, domain, status, period)]

    # The read is marked as slow, so that it does not delay messages.
    with long_reads():
        return await store.read(find_matches)


def describe_bounce_cause(suppressed: SuppressedAddress) -> str:
    """Return what the status of a stopped address says, in words."""
    if suppressed.status is None:
        return "no status code provided"
    return "mailbox does not exist" if is_mailbox_gone(suppressed.status) else "soft bounce (mailbox may still exist)"


def _matches_filters(suppressed: SuppressedAddress, domain: str, status: str, period: Search) -> bool:
    if domain and not normalize_address(suppressed.address).endswith(f"@{domain.removeprefix('@')}"):
        return False
    if status and not _has_status(suppressed, status):
        return False
    if period.since is not None and suppressed.bounced_at < period.since:
        return False
    return period.until is None or suppressed.bounced_at < period.until


def _has_status(suppressed: SuppressedAddress, status: str) -> bool:
    if suppressed.status is None:
        return False
    if status == "soft":
        return not is_mailbox_gone(suppressed.status)
    return f"{suppressed.status}.".startswith(f"{status}.")  # The dots keep 5.1.1 from matching 5.1.10.
