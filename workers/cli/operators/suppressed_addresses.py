"""`pmp mail stopped` and `pmp mail restore`: the addresses that bounces have stopped."""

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
        found = await _find(store, settings, {"domain": domain, "status": status, "since": since, "until": until})
    _print("Stopped addresses", found, json=json, next_steps=["Restore: `pmp mail restore ADDRESS --why …`"])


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
    settings, named = site_settings(), {normalise_address(address.strip()) for address in addresses}
    decided = decision(settings, why)
    async with store_to_change(settings, dry_run=dry_run) as store:
        found = await _find(store, settings, filters)
        chosen = [stop for stop in found if all_matching or normalise_address(stop.address) in named]
        if not dry_run:
            done = {
                no async for no, is_done in RESTORE.perform(store, [stop.no for stop in chosen], decided) if is_done
            }
            chosen = [stop for stop in chosen if stop.no in done]
    missed = sorted(named - {normalise_address(stop.address) for stop in chosen})
    if json:
        print_json({"dry_run": dry_run, "restored": [stop.address for stop in chosen], "not_stopped": missed})
    elif dry_run:
        _print(f"Would restore {counted(len(chosen), 'address', 'addresses')}", chosen)
    else:
        say(f"Restored {counted(len(chosen), 'address', 'addresses')}.")
    if missed:
        hint(f"Not stopped: {', '.join(missed)}")
    return AT_FAULT if missed else GOOD


async def _find(store: Store, settings: Settings, filters: Mapping[str, str]) -> list[StoppedAddress]:
    try:
        return await find_stopped(store, filters, settings.programme.zone)
    except WrongFilter as error:
        raise WrongUse(f"--{error.field}: {error.text}") from None


def _print(title: str, stops: Sequence[StoppedAddress], *, json: bool = False, next_steps: Sequence[str] = ()) -> None:
    print_list(
        title,
        stops,
        {
            "address": "address",
            "bounced": lambda stop: moment(as_text(stop.bounced_at)),
            "status": "status",
            "cause": cause_of,
        },
        json=json,
        fields=("address", "status", "bounced_at"),
        next_steps=next_steps,
    )
