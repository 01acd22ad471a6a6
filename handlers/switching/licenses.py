"""Import the holders of CSP registrations from a state's previous system (rules 5, 21 and 130).

An account that requires a CSP registration is suspended when it lapses, and reinstated when it is active again.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Final

from handlers.accounts.suspensions import update_credential_suspensions
from handlers.accounts.validity import ACTIVE_STATUSES, assess_validity, build_listed_status
from handlers.context import AnyContext, HandlerContext
from handlers.outcomes import Outcome
from handlers.registry import handles
from handlers.switching.accounts import apply_silently
from handlers.switching.tally import Warnings, store_row_by_row
from messages.errors import FieldFault
from messages.import_ import ImportedLicense, ImportLicenses
from store.accounts import accounts, credentials
from store.accounts.credentials import CredentialStatus, HeldCredential

_UNCONFIRMED: Final = FieldFault(
    field="expires_on",
    code="understood",
    text="has passed, but the account was not suspended, because the list is undated or was made before the expiration",
)
_NOT_APPLIED: Final = FieldFault(
    field="status",
    code="understood",
    text="was not applied, because the row is undated or a more recent status is on file. The registration remains active",
)


@handles(ImportLicenses, bulk=True)
async def import_licenses(contexts: Sequence[HandlerContext[ImportLicenses]]) -> list[Outcome]:
    """Store the status of each registration, and apply it to the accounts that need it."""
    return await store_row_by_row(contexts, store=_store_license, finish=_apply_to_accounts)


async def _apply_to_accounts(context: AnyContext, rows: Mapping[int, ImportedLicense]) -> Warnings:
    """Apply the registrations that a batch has changed. Warn of each change to an account, and of each row without effect."""
    tx = context.tx
    # ``match_key`` normalizes a number, so that different spellings match.
    position_by_number = {credentials.match_key("csp", row.csp_number): position for position, row in rows.items()}
    async for page in credentials.changed_by_message(tx, context.seq):
        for credential in page:
            before = await accounts.get(tx, credential.account_id)
            assert before is not None  # accounts are never deleted
            has_changed = await _apply(context, credential) != before.state
            is_required = "csp" in context.programme.roles.named(before.role).credentials
            is_spared = (
                is_required and before.state == "active" and assess_validity(context, credential) == "unconfirmed"
            )
            if has_changed or is_spared:
                number = await credentials.get_number(tx, credential.account_id, kind="csp")
                position = position_by_number[credentials.match_key("csp", number or "")]
                state_change = _describe_state_change(rows[position], is_suspended=before.state == "active")
                yield position, _UNCONFIRMED if is_spared else state_change
    for position, row in rows.items():
        if row.status not in ACTIVE_STATUSES:
            stored = await credentials.csp_status(tx, row.csp_number)
            if stored is not None and stored.status in ACTIVE_STATUSES:
                yield position, _NOT_APPLIED


async def _apply(context: AnyContext, credential: HeldCredential) -> str:
    """Suspend or reinstate an account, and return its state. Before the go-live date, the old system tells the user."""
    if context.today < context.policy.first_day:
        await apply_silently(context, [credential])
    else:
        await update_credential_suspensions(context, [credential])
    account = await accounts.get(context.tx, credential.account_id)
    assert account is not None
    return account.state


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
    status = build_listed_status(context, row.csp_number, row.status, expires_on=row.expires_on, as_of=row.as_of)
    status = replace(status, holder_name=row.name or "", holder_email=row.email or "", npi=row.npi or "")
    if stored := await credentials.csp_status(context.tx, row.csp_number):
        if status.status == stored.status and status.status not in ACTIVE_STATUSES:
            # An inactive registration lapsed on the day of the first list that reported it.
            status = replace(status, lapses_on=min(status.lapses_on, stored.lapses_on))
        if _adds_nothing(status, stored):
            return False
    # This returns how many statuses were stored. It skips one that is older than the stored status.
    return await credentials.store_all(context.tx, [status], context.seq) > 0


def _adds_nothing(new: CredentialStatus, stored: CredentialStatus) -> bool:
    """Return whether a row only repeats the stored status, without a later date. An empty cell is no difference."""
    return (
        new.as_of <= stored.as_of
        and new.lapses_on == stored.lapses_on
        and new.status == stored.status
        and new.holder_name in ("", stored.holder_name)
        and new.holder_email in ("", stored.holder_email)
        and new.npi in ("", stored.npi)
    )
