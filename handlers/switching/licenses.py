"""Import the holders of CSP registrations from a state's previous system (rules 5, 21 and 130 in docs/rules.md).

A CSP registration is the state's license for a controlled substance practitioner. An account that requires one is suspended
when it lapses, and reinstated when it is active again.

An import message is a batch of rows, and ``bulk=True`` passes several messages to the handler at once. ``store_row_by_row``
calls ``store`` for each row, and then ``finish`` with the accepted rows by their position in the batch. ``Warnings`` yields
such a position together with a ``FieldFault``, which here is a warning about one cell.

``context.seq`` is the inbox sequence number of the message being handled.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from datetime import UTC, datetime
from typing import Final

from handlers.accounts.states import compute_lapse_date
from handlers.context import AnyContext, HandlerContext
from handlers.outcomes import Outcome
from handlers.registry import handles
from handlers.switching.accounts import apply_silently
from handlers.switching.tally import Warnings, store_row_by_row
from messages.errors import FieldFault
from messages.import_ import ImportedLicense, ImportLicenses
from store.accounts import accounts, credentials
from store.accounts.credentials import CredentialStatus
from store.switching import imports

UNDATED: Final = datetime(1970, 1, 1, tzinfo=UTC)
"""The time of a row that has none, so that every update from the licensing system is newer.

Exports of releases up to 0.4.0 contain it as a date.
"""


@handles(ImportLicenses, bulk=True)
async def import_licenses(contexts: Sequence[HandlerContext[ImportLicenses]]) -> list[Outcome]:
    """Store the status of each registration, and apply it to the accounts that need it."""
    return await store_row_by_row(contexts, store=_store_license, finish=_apply_to_accounts)


async def _apply_to_accounts(context: AnyContext, rows: Mapping[int, ImportedLicense]) -> Warnings:
    """Apply the registrations that a batch has changed, and yield a warning for each account whose state changes."""
    tx = context.tx
    # ``match_key`` normalizes a number, so that different spellings match.
    position_by_number = {credentials.match_key("csp", row.csp_number): position for position, row in rows.items()}
    async for page in credentials.changed_by_message(tx, context.seq):
        for credential in page:
            before = await accounts.get(tx, credential.account_id)
            await apply_silently(context, [credential])  # This suspends or reinstates the account without any email.
            after = await accounts.get(tx, credential.account_id)
            if before and after and before.state != after.state:
                number = await credentials.get_number(tx, credential.account_id, kind="csp")
                position = position_by_number[credentials.match_key("csp", number or "")]
                yield position, _describe_state_change(rows[position], is_suspended=after.state == "suspended")


def _describe_state_change(row: ImportedLicense, *, is_suspended: bool) -> FieldFault:
    if not is_suspended:
        return FieldFault(
            field="status", code="changed", text="is active, so the import reinstated the account with this number"
        )
    consequence = "so the import suspended the account with this number"
    if row.status == "active":
        return FieldFault(field="expires_on", code="changed", text=f"has passed, {consequence}")
    return FieldFault(field="status", code="changed", text=f"is {row.status}, {consequence}")


async def _store_license(context: AnyContext, row: ImportedLicense) -> bool:
    """Store the status of one registration. Return False if that changes nothing."""
    # ``as_of`` is when the status was true. ``lapses_on`` is the first day on which the registration is not valid.
    as_of = min(row.as_of or UNDATED, context.now)
    reported_on = context.policy.local_date(context.now if as_of == UNDATED else as_of)
    status = CredentialStatus(
        kind="csp",
        number=row.csp_number,
        status=row.status,
        lapses_on=compute_lapse_date(row.status, row.expires_on, reported_on),
        as_of=as_of,
        holder_name=row.name or "",
        holder_email=row.email or "",
        npi=row.npi or "",
    )
    stored = await imports.csp_status(context.tx, row.csp_number)
    if stored is not None and _adds_nothing(status, stored):
        return False
    # This returns how many statuses were stored. It skips one that is older than the stored status.
    return await credentials.store_all(context.tx, [status], context.seq) > 0


def _adds_nothing(new: CredentialStatus, stored: CredentialStatus) -> bool:
    """Return whether a row only repeats the stored status. An empty cell does not count as a difference."""
    # An inactive registration lapses on the day of the first import that reported it, so a later day is no change.
    is_same_end = new.lapses_on == stored.lapses_on or (new.status != "active" and stored.lapses_on < new.lapses_on)
    return (
        is_same_end
        and new.status == stored.status
        and new.holder_name in ("", stored.holder_name)
        and new.holder_email in ("", stored.holder_email)
        and new.npi in ("", stored.npi)
    )
