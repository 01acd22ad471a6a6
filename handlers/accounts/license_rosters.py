"""Receive a roster of the state's controlled substance (CSP) registrations from the licensing system (rules 5, 21)."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace

from pydantic import JsonValue

from handlers.accounts.holds import apply_list
from handlers.accounts.precedence import Report, store_reports
from handlers.accounts.validity import build_listed_status
from handlers.context import HandlerContext
from handlers.outcomes import Done
from handlers.registry import handles
from messages.credential import CredentialRosterReceived, CspHolder, PartlyReadHolder
from messages.values.typed import read_npi
from store.accounts import license_lists
from store.accounts.credentials import UNDATED, CredentialStatus


@dataclass(slots=True)
class _ParsedRoster:
    statuses: list[CredentialStatus] = field(default_factory=list)
    unknown_status_by_key: dict[str, str] = field(default_factory=dict)
    unreadable_paths: list[JsonValue] = field(default_factory=list)
    """The cells that were skipped, such as ``holders.3.npi``."""


@handles(CredentialRosterReceived)
async def store_roster(context: HandlerContext[CredentialRosterReceived]) -> Done:
    """Store the statuses of many CSP registrations, and apply them to the accounts that need them (rules 5, 21).

    The reply lists the cells that cannot be read. Only those cells are skipped, not their rows, so that no revocation
    is lost. An unknown status may be a revocation too, so it becomes a task.
    """
    roster = _parse_roster(context)
    reports = await store_reports(context, roster.statuses) if roster.statuses else []
    if roster.unknown_status_by_key:
        await license_lists.record_rejections(context.tx, roster.unknown_status_by_key, context.seq)
    changed_count = sum(effect in ("suspended", "reinstated") for _, effect in await apply_list(context, reports))
    as_of = min(context.message.as_of, context.received_at)
    context.publish("credential.roster_received", {"holders": len(roster.statuses), "as_of": as_of.isoformat()})
    return _build_reply(roster, reports, changed_count)


def _parse_roster(context: HandlerContext[CredentialRosterReceived]) -> _ParsedRoster:
    roster = _ParsedRoster()
    for row_index, holder in enumerate(context.message.holders):
        status, unreadable_cells = _parse_roster_row(context, holder)
        if "status" in unreadable_cells:
            roster.unknown_status_by_key[status.key] = holder.status
        else:
            roster.statuses.append(status)
        roster.unreadable_paths += [f"holders.{row_index}.{name}" for name in unreadable_cells]
    return roster


def _parse_roster_row(
    context: HandlerContext[CredentialRosterReceived], holder: CspHolder
) -> tuple[CredentialStatus, list[str]]:
    """Return the status to store for one row of the roster, and the names of its unreadable cells."""
    # A ``PartlyReadHolder`` is a row with invalid cells, and ``left_out`` has their names.
    unreadable_cells = list(holder.left_out) if isinstance(holder, PartlyReadHolder) else []
    npi = ""
    try:
        npi = read_npi(holder.npi) if holder.npi else ""
    except ValueError:
        unreadable_cells.append("npi")
    status = build_listed_status(
        context, holder.csp_number, holder.status, expires_on=holder.expires_on, as_of=context.message.as_of
    )
    if "status" not in holder.model_fields_set:  # The holder is only assumed to be active (``is_status_omitted``).
        status = replace(status, active_as_of=UNDATED)
    return replace(status, holder_name=holder.name, holder_email=holder.email or "", npi=npi), unreadable_cells


def _build_reply(roster: _ParsedRoster, reports: Sequence[Report], changed_count: int) -> Done:
    accepted_count = len({report.status.key for report in reports if report.is_accepted})
    result: dict[str, JsonValue] = {
        "news": accepted_count,
        "accounts_changed": changed_count,
        "wrong": roster.unreadable_paths,
    }
    if warnings := list[JsonValue](_iter_warnings(roster, reports)):
        result["warnings"] = warnings
    return Done(result, status="partly_accepted" if roster.unknown_status_by_key else "accepted")


def _iter_warnings(roster: _ParsedRoster, reports: Sequence[Report]) -> Iterator[str]:
    """Yield how many rows of a roster did not count, because they lack a value."""
    if count := sum(report.verdict == "no_expiration" for report in reports):
        yield f"Holders without expires_on, who keep the expiration date on file: {count:,}."
    if count := sum(report.verdict == "sanctioned" and report.status.is_status_omitted for report in reports):
        yield f"Holders without a status, who remain under a sanction: {count:,}."
    if count := len(roster.unknown_status_by_key):
        yield f"Holders with an unknown status, who were skipped: {count:,}."
