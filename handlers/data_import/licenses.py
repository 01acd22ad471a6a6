"""Import the state's license list, which has the holders of CSP registrations (rules 5, 21 and 130).

An account that requires a CSP registration is suspended when it lapses, and reinstated when it is active again.

A list arrives in batches. A row that would suspend an account for an expiration, or end a sanction, is *pending* until
``ImportLicensesFinished`` arrives. If the list as a whole is plausible, the pending rows are then *released*: they take effect.
Otherwise they are *held* until an operator confirms their number. ``handlers.accounts.holds`` has these rules.
"""

from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from handlers.accounts import holds
from handlers.accounts.precedence import Report, store_reports
from handlers.accounts.suspensions import CREDENTIAL_CAUSES, update_credential_suspensions
from handlers.accounts.validity import build_listed_status
from handlers.context import AnyContext, HandlerContext
from handlers.data_import._license_warnings import describe_effect, describe_rejection
from handlers.data_import.accounts import apply_silently
from handlers.data_import.tally import Tally
from handlers.outcomes import Done, Outcome
from handlers.registry import handles
from messages.import_ import FinishedLicenses, ImportedLicense, ImportLicenses, ImportLicensesFinished
from messages.sheets.left_out import build_dropped_cell_warning, list_dropped_cells
from store.accounts import license_holds, license_lists, suspensions
from store.accounts.credentials import CredentialStatus, match_key
from store.accounts.license_holds import Hold

_RELEASED_MAX: Final = 100
"""How many rows one message releases. A suspension takes about 20 SQL statements, and other writers wait in the meantime."""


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
    tally = _count_verdicts(reports)
    for position, (row, report) in enumerate(zip(rows, reports, strict=True)):
        for dropped_cell in map(build_dropped_cell_warning, list_dropped_cells(row)):
            tally.warn(position, dropped_cell.field, dropped_cell.text)
        if report.is_accepted and (effect := effect_by_key.get(report.status.key)):
            has_other_suspension = await _has_other_suspension(context, report.status.key)
            description = describe_effect(
                report.status, effect, context.today, has_other_suspension=has_other_suspension
            )
            tally.warn(position, *description)
        elif warning := describe_rejection(report):
            tally.warn(position, *warning)
    return tally.done(context)


async def _has_other_suspension(context: AnyContext, key: str) -> bool:
    """Return whether an account with this CSP number is suspended by an administrator, or for another credential."""
    for account_id in await license_holds.list_open_accounts(context.tx, key):
        causes = await suspensions.list_causes(context.tx, account_id)
        if any(cause != CREDENTIAL_CAUSES["csp"] for cause in causes):
            return True
    return False


def _count_verdicts(reports: Sequence[Report]) -> Tally:
    stored_count = sum(report.verdict == "stored" for report in reports)
    return Tally(
        stored=stored_count,
        repeated=len(reports) - stored_count,
        older=sum(report.verdict == "older" for report in reports),
        superseded=sum(not report.is_accepted for report in reports),
    )


def _build_status(context: AnyContext, row: ImportedLicense) -> CredentialStatus:
    status = build_listed_status(context, row.csp_number, row.status, expires_on=row.expires_on, as_of=row.as_of)
    return replace(status, holder_name=row.name or "", holder_email=row.email or "", npi=row.npi or "")


def _choose_apply(context: AnyContext) -> holds.Apply:
    """Return the function that suspends and reinstates accounts. Before the go-live date, the old system tells the users."""
    return apply_silently if context.today < context.policy.first_day else update_credential_suspensions


@handles(ImportLicensesFinished)
async def finish_licenses(context: HandlerContext[ImportLicensesFinished]) -> Done:
    """Judge the pending rows, and let some of them take effect. Then do the same for held rows that the operator confirms."""
    tx = context.tx
    if rejected := context.message.rejected:
        status_by_key = {match_key("csp", row.csp_number): row.status or "" for row in rejected}
        await license_lists.record_rejections(tx, status_by_key, context.seq)
    hold = await _choose_hold_to_release(context, confirmed_count=context.message.confirmed)
    suspensions_by_row = await _release_some(context, hold) if hold else []
    result = FinishedLicenses(
        suspended=sum(suspensions_by_row),
        held=await _count_held_accounts(context),
        is_confirmed=hold == "held",
        has_more=bool(suspensions_by_row),  # The sender repeats the message until it releases no row.
    )
    audit_text = f"{result.suspended} {'confirmed ' if result.is_confirmed else ''}suspensions, {result.held} on hold"
    return Done(result.as_json(), record=audit_text)


async def _choose_hold_to_release(context: AnyContext, *, confirmed_count: int | None) -> Hold | None:
    """Return which rows may take effect now, if any. Pending rows that are implausible are put on hold instead."""
    if pending := await license_holds.get_pending(context.tx):
        if not await holds.must_hold(context, pending):
            return "pending"
        await license_holds.hold_pending(context.tx, pending)
    return "held" if confirmed_count == await _count_held_accounts(context) else None


async def _count_held_accounts(context: AnyContext) -> int:
    return (await license_holds.count_accounts(context.tx))["held"]


async def _release_some(context: AnyContext, hold: Hold) -> list[int]:
    """Let the first rows take effect, and return how many accounts each one suspends."""
    keys = await license_holds.list_first_keys(context.tx, hold, limit=_RELEASED_MAX)
    return [await holds.release(context, key, hold, apply=_choose_apply(context)) for key in keys]
