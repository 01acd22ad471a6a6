"""`pmp mail stopped` and `pmp mail restore`: list and restore suppressed addresses.

An address is suppressed ("stopped") after emails to it have bounced, and then gets only urgent emails.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Annotated

from cyclopts import Parameter

from handlers.program.dates import counted
from messages.message import normalise_address
from store.contract import Store, as_text
from store.messaging.bounces import StoppedAddress
from store.messaging.message_search import WrongFilter
from workers.cli.app import (
    AT_FAULT,
    GOOD,
    AllMatching,
    AsJson,
    DryRun,
    Why,
    WrongUse,
    decision,
    existing_store,
    site_settings,
    store_to_change,
)
from workers.cli.output import hint, moment, print_json, print_list, say
from workers.operator_tools.operator_actions import Decision
from workers.operator_tools.suppressed_addresses import RESTORE, cause_of, find_stopped
from workers.settings import Settings

_Domain = Annotated[str, Parameter(help="Only at this domain, such as example.org.")]
_Status = Annotated[
    str,
    Parameter(help="Only with this status (5.1.1) or its beginning (5.4). doubtful: all whose mailbox may exist."),
]
_Since = Annotated[str, Parameter(help="Only if it bounced at or after this time: 2026-01-31 or 2026-01-31T14:30.")]
_Until = Annotated[str, Parameter(help="Only if it bounced before this time.")]


async def stopped(
    *, domain: _Domain = "", status: _Status = "", since: _Since = "", until: _Until = "", json: AsJson = False
) -> None:
    """List the addresses that get only urgent e-mails because of bounces, newest first."""
    settings = site_settings()
    async with existing_store(settings) as store:
        matches = await _find_addresses(
            store, settings, {"domain": domain, "status": status, "since": since, "until": until}
        )
    _print_addresses(
        "Stopped addresses", matches, json=json, next_steps=["Restore: `pmp mail restore ADDRESS --why …`"]
    )


async def restore(
    *addresses: Annotated[str, Parameter(help="Addresses from `pmp mail stopped`.")],
    domain: _Domain = "",
    status: _Status = "",
    since: _Since = "",
    until: _Until = "",
    all_matching: AllMatching = False,
    dry_run: DryRun = False,
    why: Why,
    json: AsJson = False,
) -> int:
    """Send e-mails to stopped addresses again. Those that were refused meanwhile stay in `pmp outbox list`.

    Exit code 1: one of the addresses is not stopped. The others were restored.
    """
    filters = {"domain": domain, "status": status, "since": since, "until": until}
    if bool(addresses) == all_matching:
        raise WrongUse("Give either addresses or --all-matching.")
    if addresses and any(filters.values()):
        raise WrongUse("Filters go with --all-matching, not with addresses.")
    settings = site_settings()
    requested = {normalise_address(address.strip()) for address in addresses}
    operator_decision = decision(settings, why)
    async with store_to_change(settings, dry_run=dry_run) as store:
        selected = await _find_addresses(store, settings, filters)
        if not all_matching:
            selected = [entry for entry in selected if normalise_address(entry.address) in requested]
        restored = selected if dry_run else await _restore_addresses(store, selected, operator_decision)
    not_suppressed = sorted(requested - {normalise_address(entry.address) for entry in restored})
    _print_result(restored, not_suppressed, dry_run=dry_run, json=json)
    return AT_FAULT if not_suppressed else GOOD


async def _restore_addresses(
    store: Store, entries: Sequence[StoppedAddress], operator_decision: Decision
) -> list[StoppedAddress]:
    """End the suppression of these addresses, and return those that were still suppressed."""
    row_numbers = [entry.no for entry in entries]
    outcomes = RESTORE.perform(store, row_numbers, operator_decision)
    restored_numbers = {number async for number, was_restored in outcomes if was_restored}
    return [entry for entry in entries if entry.no in restored_numbers]


def _print_result(
    restored: Sequence[StoppedAddress], not_suppressed: Sequence[str], *, dry_run: bool, json: bool
) -> None:
    count_text = counted(len(restored), "address", "addresses")
    if json:
        print_json(
            {"dry_run": dry_run, "restored": [entry.address for entry in restored], "not_stopped": not_suppressed}
        )
    elif dry_run:
        _print_addresses(f"Would restore {count_text}", restored)
    else:
        say(f"Restored {count_text}.")
    if not_suppressed:
        hint(f"Not stopped: {', '.join(not_suppressed)}")


async def _find_addresses(store: Store, settings: Settings, filters: Mapping[str, str]) -> list[StoppedAddress]:
    try:
        return await find_stopped(store, filters, settings.programme.zone)
    except WrongFilter as error:
        raise WrongUse(f"--{error.field}: {error.text}") from None


def _print_addresses(
    title: str, entries: Sequence[StoppedAddress], *, json: bool = False, next_steps: Sequence[str] = ()
) -> None:
    print_list(
        title,
        entries,
        {
            "address": "address",
            "bounced": lambda entry: moment(as_text(entry.bounced_at)),
            "status": "status",
            "cause": cause_of,
        },
        json=json,
        fields=("address", "status", "bounced_at"),
        next_steps=next_steps,
    )
