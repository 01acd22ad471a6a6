"""Import the state's license list, which has the holders of CSP registrations (rules 5, 21 and 130).

An account that requires a CSP registration is suspended when it lapses, and reinstated when it is active again.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from handlers.accounts import holds
from handlers.accounts.precedence import Report, store_reports
from handlers.accounts.suspensions import update_credential_suspensions
from handlers.accounts.validity import ACTIVE_STATUSES, build_listed_status
from handlers.context import AnyContext, HandlerContext
from handlers.outcomes import Done, Outcome
from handlers.registry import handles
from handlers.switching.accounts import apply_silently
from handlers.switching.tally import Tally
from messages.import_ import FinishedLicenses, ImportedLicense, ImportLicenses, ImportLicensesFinished
from messages.sheets.left_out import build_dropped_cell_warning, list_dropped_cells
from store.accounts import license_holds, license_lists
from store.accounts.credentials import CredentialStatus, match_key
from store.accounts.license_holds import Hold

_RELEASED_MAX: Final = 100
"""A suspension takes about 20 SQL statements, and other writers wait in the meantime."""

_Warning = tuple[str, str]
"""A column, and what is said about it."""
_FIXED_WARNINGS: Final[dict[str, _Warning]] = {
    "outranked": (
        "csp_number",
        "has another row with the same date, which counts because it has a sanction or expires later",
    ),
    "no_expiration": (
        "expires_on",
        "is missing, so the expiration date on file was kept, and the account was not changed",
    ),
    "renewed": (
        "expires_on",
        "was not applied, because a message reported a renewal less than a week before this list",
    ),
}


@handles(ImportLicenses, bulk=True)
async def import_licenses(contexts: Sequence[HandlerContext[ImportLicenses]]) -> list[Outcome]:
    """Store the status of each registration, and apply it to the accounts that need it."""
    return [await _import_batch(context) for context in contexts]


async def _import_batch(context: HandlerContext[ImportLicenses]) -> Done:
    """Store one batch. Warn of each change to an account, and of each row that would have made a difference but was ignored."""
    rows = context.message.rows
    reports = await store_reports(context, [_build_status(context, row) for row in rows])
    effects = await holds.apply_list(context, reports, has_more=context.message.has_more, apply=_choose_apply(context))
    effect_by_key = dict(effects)
    stored_count = sum(report.verdict == "stored" for report in reports)
    older_count = sum(report.verdict == "older" for report in reports)
    tally = Tally(stored=stored_count, repeated=len(rows) - stored_count, older=older_count)
    tally.superseded = sum(not report.is_accepted for report in reports)
    for position, (row, report) in enumerate(zip(rows, reports, strict=True)):
        for dropped_cell in map(build_dropped_cell_warning, list_dropped_cells(row)):
            tally.warn(position, dropped_cell.field, dropped_cell.text)
        if report.is_accepted and (effect := effect_by_key.get(report.status.key)):
            tally.warn(position, *_describe_effect(context, report.status, effect))
        elif warning := _describe_rejection(report):
            tally.warn(position, *warning)
    return tally.done(context)


def _build_status(context: AnyContext, row: ImportedLicense) -> CredentialStatus:
    status = build_listed_status(context, row.csp_number, row.status, expires_on=row.expires_on, as_of=row.as_of)
    return replace(status, holder_name=row.name or "", holder_email=row.email or "", npi=row.npi or "")


def _choose_apply(context: AnyContext) -> holds.Apply:
    """Return the function that suspends and reinstates accounts. Before the go-live date, the old system tells the users."""
    return apply_silently if context.today < context.policy.first_day else update_credential_suspensions


def _describe_effect(context: AnyContext, row: CredentialStatus, effect: holds.Effect) -> _Warning:
    if effect == "unconfirmed":
        cause = "because the list is undated or was made before the expiration"
        return "expires_on", f"has passed, but the account was not suspended, {cause}"
    if effect == "reinstated":
        return "status", "is active, so the import reinstated the account with this number"
    has_expired = row.status == "active" and row.lapses_on <= context.today
    column, finding = ("expires_on", "has passed") if has_expired else ("status", f"is {row.status}")
    if effect == "suspended":
        return column, f"{finding}, so the import suspended the account with this number"
    change = "suspends" if has_expired or row.status == "lapsed" else "reinstates"
    return column, f"{finding}, which {change} the account with this number, unless the whole list is put on hold"


def _describe_rejection(report: Report) -> _Warning | None:
    row, previous = report.status, report.previous
    if report.verdict in _FIXED_WARNINGS:
        return _FIXED_WARNINGS[report.verdict]
    if report.is_accepted or previous is None:
        return None
    is_active, was_active = row.status in ACTIVE_STATUSES, previous.status in ACTIVE_STATUSES
    if report.verdict == "sanctioned":
        cause = "because the row is not recent enough to end a sanction"
        return (
            ("status", f"was not applied, {cause}. The registration remains {previous.status}") if is_active else None
        )
    cause = "because the row is undated or a more recent status is on file"
    if is_active != was_active:
        return "status", f"was not applied, {cause}. The registration remains {'active' if was_active else 'inactive'}"
    is_extension = is_active and row.expiration is not None and row.lapses_on > previous.lapses_on
    return ("expires_on", f"was not extended, {cause}") if is_extension else None


@handles(ImportLicensesFinished)
async def finish_licenses(context: HandlerContext[ImportLicensesFinished]) -> Done:
    """Judge the pending rows, and let some of them take effect. Then do the same for held rows that the operator confirms."""
    tx = context.tx
    if rejected := context.message.rejected:
        status_by_key = {match_key("csp", row.csp_number): row.status or "" for row in rejected}
        await license_lists.record_rejections(tx, status_by_key, context.seq)
    pending = await license_holds.get_pending(tx)
    if pending and await holds.must_hold(context, pending):
        await license_holds.hold_pending(tx, pending)
        pending = None
    released: Hold | None = "pending" if pending else None
    if not pending and context.message.confirmed == (await license_holds.count_accounts(tx))["held"]:
        released = "held"
    suspension_counts = await _release_some(context, released) if released else []
    suspended_count = sum(suspension_counts)
    result = FinishedLicenses(
        suspended=suspended_count,
        held=(await license_holds.count_accounts(tx))["held"],
        is_confirmed=released == "held",
        has_more=bool(suspension_counts),
    )
    audit_text = f"{suspended_count} {'confirmed ' if result.is_confirmed else ''}suspensions, {result.held} on hold"
    return Done(result.as_json(), record=audit_text)


async def _release_some(context: AnyContext, hold: Hold) -> list[int]:
    """Let the first rows take effect, and return how many accounts each one suspends."""
    keys = await license_holds.list_first_keys(context.tx, hold, limit=_RELEASED_MAX)
    return [await holds.release(context, key, hold, apply=_choose_apply(context)) for key in keys]
