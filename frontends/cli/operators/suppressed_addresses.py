"""`pmp mail stopped` and `pmp mail restore`: list and restore suppressed addresses."""

from collections.abc import Mapping, Sequence
from typing import Annotated

from cyclopts import Parameter

from frontends.cli.app import (
    EXIT_FAILURE,
    EXIT_OK,
    AllMatching,
    AsJson,
    DryRun,
    ReasonOption,
    WrongUse,
    load_site_settings,
    open_existing_store,
    store_to_change,
)
from frontends.cli.bulk_actions import build_decision
from frontends.cli.output import format_stored_timestamp, print_json, print_line, print_list
from frontends.command_support.terminal import print_stderr
from handlers.program.dates import format_count
from messages.message import normalize_address
from store.contract import Store, format_db_timestamp
from store.messaging.bounces import SuppressedAddress
from store.messaging.message_search import WrongFilter
from workers.operator_tools.operator_actions import Decision
from workers.operator_tools.suppressed_addresses import RESTORE, describe_bounce_cause, find_suppressed_addresses
from workers.settings import Settings

_Domain = Annotated[str, Parameter(help="Filter by domain, such as example.org.")]
_Status = Annotated[
    str,
    Parameter(
        help="Filter by status code (5.1.1) or prefix (5.4). Use `soft` for soft bounces (the mailbox may still exist)."
    ),
]
_Since = Annotated[
    str, Parameter(help="Only addresses that bounced at or after this time: 2026-01-31 or 2026-01-31T14:30.")
]
_Until = Annotated[str, Parameter(help="Only addresses that bounced before this time.")]


async def stopped(
    *, domain: _Domain = "", status: _Status = "", since: _Since = "", until: _Until = "", json: AsJson = False
) -> None:
    """List suppressed email addresses, newest first. After each bounce, they receive only urgent emails for up to 30 days."""
    settings = load_site_settings()
    async with open_existing_store(settings) as store:
        matches = await _find_addresses(
            store, settings, {"domain": domain, "status": status, "since": since, "until": until}
        )
    _print_addresses(
        "Suppressed addresses",
        matches,
        json=json,
        next_steps=["To restore an address: `pmp mail restore ADDRESS --why …`"],
    )


async def restore(
    *addresses: Annotated[str, Parameter(help="Addresses from `pmp mail stopped`.")],
    domain: _Domain = "",
    status: _Status = "",
    since: _Since = "",
    until: _Until = "",
    all_matching: AllMatching = False,
    dry_run: DryRun = False,
    why: ReasonOption,
    json: AsJson = False,
) -> int:
    """Resume sending emails to suppressed addresses.

    Emails that were blocked during the suppression remain in `pmp outbox list`.

    Exit code 1: at least one address was not suppressed. The others were restored.
    """
    filters = {"domain": domain, "status": status, "since": since, "until": until}
    if bool(addresses) == all_matching:
        raise WrongUse("Specify either addresses or --all-matching.")
    if addresses and any(filters.values()):
        raise WrongUse("Filters can only be used with --all-matching, not with addresses.")
    settings = load_site_settings()
    requested = {normalize_address(address.strip()) for address in addresses}
    operator_decision = build_decision(settings, why)
    async with store_to_change(settings, dry_run=dry_run) as store:
        selected = await _find_addresses(store, settings, filters)
        if not all_matching:
            selected = [entry for entry in selected if normalize_address(entry.address) in requested]
        restored = selected if dry_run else await _restore_addresses(store, selected, operator_decision)
    not_suppressed = sorted(requested - {normalize_address(entry.address) for entry in restored})
    _print_result(restored, not_suppressed, dry_run=dry_run, json=json)
    return EXIT_FAILURE if not_suppressed else EXIT_OK


async def _restore_addresses(
    store: Store, entries: Sequence[SuppressedAddress], operator_decision: Decision
) -> list[SuppressedAddress]:
    """End the suppression of these addresses, and return those that were still suppressed."""
    row_numbers = [entry.no for entry in entries]
    outcomes = RESTORE.perform(store, row_numbers, operator_decision)
    restored_numbers = {number async for number, was_restored in outcomes if was_restored}
    return [entry for entry in entries if entry.no in restored_numbers]


def _print_result(
    restored: Sequence[SuppressedAddress], not_suppressed: Sequence[str], *, dry_run: bool, json: bool
) -> None:
    count_text = format_count(len(restored), "address", "addresses")
    if json:
        print_json(
            {"dry_run": dry_run, "restored": [entry.address for entry in restored], "not_stopped": not_suppressed}
        )
    elif dry_run:
        _print_addresses(f"Would restore {count_text}", restored)
    else:
        print_line(f"Restored {count_text}.")
    if not_suppressed:
        print_stderr(f"Not suppressed: {', '.join(not_suppressed)}")


async def _find_addresses(store: Store, settings: Settings, filters: Mapping[str, str]) -> list[SuppressedAddress]:
    try:
        return await find_suppressed_addresses(store, filters, settings.programme.zone)
    except WrongFilter as error:
        raise WrongUse(f"--{error.field}: {error.text}") from None


def _print_addresses(
    title: str, entries: Sequence[SuppressedAddress], *, json: bool = False, next_steps: Sequence[str] = ()
) -> None:
    print_list(
        title,
        entries,
        {
            "address": "address",
            "bounced": lambda entry: format_stored_timestamp(format_db_timestamp(entry.bounced_at)),
            "status": "status",
            "cause": describe_bounce_cause,
        },
        json=json,
        fields=("address", "status", "bounced_at"),  # The keys of the JSON output.
        next_steps=next_steps,
    )
