"""Import approved accounts from a state's previous system (rules 2, 3 and 130).

A row is either rejected (``RowRefused``) or stored, possibly with warnings. A cell that could not be read, or has an
impossible value, is left out of the row with a warning, unless the account cannot work without it.
"""

from collections.abc import Iterable, Mapping, Sequence
from datetime import date, datetime
from typing import Final, NamedTuple, override

from handlers.accounts.license_scopes import inherit_license_status
from handlers.accounts.numbers import add_dea_number
from handlers.accounts.suspensions import record_account_change, update_credential_suspensions
from handlers.accounts.validity import assess_validity
from handlers.context import AnyContext, Context, HandlerContext
from handlers.data_import.account_differences import iter_differences
from handlers.data_import.second_accounts import check_not_barred, find_duplicate_warnings
from handlers.data_import.tally import AcceptedRow, RowRefused, Warnings, store_row_by_row
from handlers.outcomes import Outcome, Refuse
from handlers.program.roles import Role, Roles
from handlers.registration.form import (
    find_impossible_values,
    has_institution_number,
    repeats_institution_number,
    validate_form,
)
from handlers.registry import handles
from messages.errors import FieldFault
from messages.import_ import ImportAccounts, ImportedAccount
from messages.message import normalize_address
from messages.registration import Applicant
from messages.sheets.left_out import build_dropped_cell_warning, list_dropped_cells
from messages.values.person_names import is_placeholder, placeholder_names
from messages.values.typed import normalize_identifier
from store.accounts import accounts, credentials, numbers, prescriber_numbers, suspensions
from store.accounts.accounts import OPEN_STATES
from store.accounts.credentials import HeldCredential
from store.data_import import imports
from store.data_import.imports import IMPORT
from store.registration import agencies, registrations
from store.registration.registrations import Registration

UNKNOWN_ACCOUNT = "does not match any account. Import the accounts first"
_ESSENTIAL_FIELD_GROUPS: Final = (
    ("csp_number",),
    ("license_number",),
    ("dea_number", "npi", "institution_dea_number"),
    ("agency_name",),
)
"""An open account needs one field of each group that its role requires. Its access and its duties depend on them."""
_PLACEHOLDER_SUFFIXES: Final = ("NA", "NONE", "NULL")
"""Any letters can be a suffix, but these would turn the prescriber's DEA number into one that no pharmacy reports."""
_PLACEHOLDER_NAME_TEXT: Final = "is a placeholder, not a name"
_UNMATCHED_LICENSE_TEXT: Final = "does not match any license, so a revocation would not suspend this account"
_INSTITUTION_NUMBER_TEXT: Final = (
    "has also been entered as an institution's DEA number. If several prescribers share it, all of their prescriptions count "
    "as this user's until an administrator corrects the number"
)
_UNCHECKED_LICENSE_TEXT: Final = (
    "was not checked because no licenses have been imported. Import the licenses, and then import this file again"
)


def find_account_errors(row: ImportedAccount, roles: Roles, today: date) -> list[FieldFault]:
    """Return the validation errors that can be found without the database. A closed account needs no complete form."""
    role = roles.find_ignoring_punctuation(row.role)
    if role is None:
        return [
            FieldFault(
                field="role",
                code="not_valid",
                text="is not a known role. Run `pmp roles` to list the roles, and use --columns to map yours",
            )
        ]
    errors = _find_missing_essentials(row, role, today)
    for name in placeholder_names(first_name=row.first_name, last_name=row.last_name):
        errors[name] = _PLACEHOLDER_NAME_TEXT
    if row.approved_on > today:
        errors["approved_on"] = "is in the future"
    if row.suspended_until is not None and row.state == "suspended" and row.suspended_until <= today:
        errors["suspended_until"] = "has already passed. Clear the date, or make the account active"
    if (row.suspended_until or row.suspended_for) and row.state == "active":
        errors["state"] = "is active, but suspended_until or suspended_for is filled in"
    return [FieldFault(field=name, code="not_valid", text=text) for name, text in errors.items()]


def _find_missing_essentials(row: ImportedAccount, role: Role, today: date) -> dict[str, str]:
    """Return an error text for each essential field that an open account lacks. It says why, if the value was left out."""
    if row.state not in OPEN_STATES:
        return {}
    cleaned_row, impossible = _drop_impossible_values(row, today)
    unreadable = list_dropped_cells(row)
    reasons = {fault.field: fault.text for fault in (*unreadable, *impossible)}
    errors = {}
    for group in _ESSENTIAL_FIELD_GROUPS:
        if any(getattr(cleaned_row, name) for name in group):
            continue
        for name in group:
            if name in role.fields:
                errors[name] = reasons.get(name, "is required for this role")
    return errors


def list_account_warnings(row: ImportedAccount, roles: Roles, today: date) -> list[FieldFault]:
    """Return the warnings that can be found without the database: impossible values, and missing fields of the role's form."""
    cleaned_row, impossible = _drop_impossible_values(row, today)
    unreadable = list_dropped_cells(row)
    already_reported = {fault.field for fault in (*unreadable, *impossible)}
    role = roles.find_ignoring_punctuation(row.role)
    warnings = [build_dropped_cell_warning(fault) for fault in impossible]
    if role is None or row.state not in OPEN_STATES:
        return warnings
    missing = dict.fromkeys(role.missing(cleaned_row), "is missing, although this role normally requires it")
    if role.is_resident and not cleaned_row.npi:
        missing["npi"] = (
            "is missing, so this resident's searches may not count as reviews until an administrator adds it"
        )
    for name, text in missing.items():
        if name not in already_reported:
            warnings.append(FieldFault(field=name, code="missing", text=text))
    return warnings


def _drop_impossible_values(row: ImportedAccount, today: date) -> tuple[ImportedAccount, list[FieldFault]]:
    """Return the row without the values that nobody can have, and what is wrong with each."""
    reasons = dict(find_impossible_values(row, today))
    if row.trained_on is not None and row.trained_on > today:
        reasons["trained_on"] = "is in the future"
    if normalize_identifier(row.institution_dea_suffix or "") in _PLACEHOLDER_SUFFIXES:
        reasons["institution_dea_suffix"] = "is a placeholder, not a suffix"
    if is_placeholder(row.middle_name or ""):
        reasons["middle_name"] = _PLACEHOLDER_NAME_TEXT
    faults = [FieldFault(field=name, code="not_valid", text=text) for name, text in reasons.items()]
    cleaned_row = row.model_copy(update=dict.fromkeys(reasons, None)) if reasons else row
    return cleaned_row, faults


@handles(ImportAccounts, bulk=True)
async def import_accounts(contexts: Sequence[HandlerContext[ImportAccounts]]) -> list[Outcome]:
    """Store each account with its old id, state and dates. It has no password (rule 130)."""
    await numbers.lock(contexts[0].tx)  # No other transaction may give out a license or DEA number in the meantime.
    # With ``bulk=True``, this gets several messages, each with a batch of rows. ``finish`` yields the warnings of a batch.
    # The lambda names what a stored row provides, so that messages that are waiting for this account are retried.
    return await store_row_by_row(
        contexts,
        store=_store_account,
        provides=lambda row: [f"account_id:{row.account_id}"],
        finish=_find_account_warnings,
    )


async def _find_account_warnings(context: AnyContext, rows: Mapping[int, ImportedAccount]) -> Warnings:
    """Yield what each account lacks. Repeated rows get warnings too."""
    tx = context.tx
    roles = context.programme.roles
    has_licenses = await imports.has_licenses(tx)
    for position, row in rows.items():
        for warning in list_account_warnings(row, roles, context.today):
            yield position, warning
        account = await accounts.get(tx, row.account_id)
        if account is None or account.state not in OPEN_STATES:
            continue
        async for warning in find_duplicate_warnings(context, row):
            yield position, warning
        registration = await registrations.get(tx, row.account_id)
        if registration is not None and await has_institution_number(context, registration.applicant):
            yield position, FieldFault(field="dea_number", code="duplicate", text=_INSTITUTION_NUMBER_TEXT)

        held_kinds = {credential.kind for credential in await credentials.list_for_account(tx, row.account_id)}
        if "csp" in roles.named(account.role).credentials and "csp" not in held_kinds:
            text = _UNMATCHED_LICENSE_TEXT if has_licenses else _UNCHECKED_LICENSE_TEXT
            yield position, FieldFault(field="csp_number", code="unmatched", text=text)


class _NewAccount(NamedTuple):
    """A row that has passed all checks."""

    row: ImportedAccount
    role: Role
    form: Applicant
    additional_dea_numbers: Sequence[str]


async def _store_account(context: AnyContext, row: ImportedAccount) -> AcceptedRow:
    """Validate and store one account, or compare the row with the account if that exists."""
    cleaned_row = _clean_row(context, row)
    # An account has the same ID as its registration.
    registration = await registrations.get(context.tx, row.account_id)
    if registration is not None:
        await _check_is_repetition(context, row, registration)
    elif errors := find_account_errors(row, context.programme.roles, context.today):
        raise RowRefused(errors[0].field, errors[0].text)
    else:
        await _insert_account(context, await _check_new_account(context, cleaned_row))
    return AcceptedRow(is_changed=registration is None, differences=await _list_differences(context, cleaned_row))


def _clean_row(context: AnyContext, row: ImportedAccount) -> ImportedAccount:
    """Return the row without impossible values, and without a resident's second copy of the institution's DEA number."""
    cleaned_row, _ = _drop_impossible_values(row, context.today)
    role = context.programme.roles.find_ignoring_punctuation(row.role)
    if role is not None and repeats_institution_number(cleaned_row, role):
        return cleaned_row.model_copy(update={"dea_number": None})
    return cleaned_row


async def _check_new_account(context: AnyContext, row: ImportedAccount) -> _NewAccount:
    """Run the checks that need the database. They precede all writes, because rejecting a row rolls nothing back."""
    role = context.programme.roles.find_ignoring_punctuation(row.role)
    assert role is not None, "find_account_errors rejects an unknown role"
    is_open = row.state in OPEN_STATES
    if is_open and await registrations.address_in_use(context.tx, row.email):
        raise RowRefused("email", "belongs to another open account or registration")
    form = await _build_registration_form(context, row, role)
    # An institution's DEA number is shared by its prescribers, so it is never one of a person's additional numbers.
    additional_numbers = [number for number in row.further_dea_numbers if number != form.institution_dea_number]
    if is_open:
        await _check_numbers_unused(context, additional_numbers)
        await check_not_barred(context, row)
    return _NewAccount(row, role, form, additional_numbers)


async def _insert_account(context: AnyContext, new: _NewAccount) -> None:
    """Store an account with its numbers, training and state, and apply what the license lists say about it."""
    tx, row = context.tx, new.row
    account_id = row.account_id
    approved_at = context.policy.day_begins(row.approved_on)
    await imports.insert_account(tx, row, new.form, role=new.role.name, approved_at=approved_at, seq=context.seq)
    await prescriber_numbers.rematch_account(tx, account_id)  # Updates which stored fills count as this prescriber's.
    for number in new.additional_dea_numbers:
        await add_dea_number(tx, account_id, number, field="further_dea_numbers")
    if row.trained_on is not None:
        await agencies.record_training(tx, account_id, trained_on=row.trained_on, by=IMPORT, now=context.now)
    if row.state != "active":
        await _store_inactive_state(context, row, approved_at)
    await inherit_license_status(context, account_id)
    await apply_silently(context, await credentials.list_for_account(tx, account_id))


async def _list_differences(context: AnyContext, cleaned_row: ImportedAccount) -> list[FieldFault]:
    account = await accounts.get(context.tx, cleaned_row.account_id)
    assert account is not None
    return [difference async for difference in iter_differences(context, cleaned_row, account)]


async def _check_numbers_unused(context: AnyContext, dea_numbers: Iterable[str]) -> None:
    """Reject the row if another open account has one of its additional DEA numbers."""
    for number in dea_numbers:
        holders = await numbers.find_holders(context.tx, number)
        if any(holder.is_open for holder in holders):
            raise RowRefused("further_dea_numbers", "has a number that belongs to another open account")


async def _store_inactive_state(context: AnyContext, row: ImportedAccount, approved_at: datetime) -> None:
    """Add a suspended or closed state to the account's history, and store the suspension."""
    await record_account_change(
        context,
        row.account_id,
        change_type=row.state,
        ground="other",
        actor=IMPORT,
        reason="Imported from the previous system.",
    )
    if row.state == "suspended":
        # The start of the suspension is unknown. One for an expired credential is dated back to the approval, because the
        # administrators' digest would otherwise report it as new.
        cause = row.suspended_for or "administrator"
        started_at = context.now if cause == "administrator" else approved_at
        await suspensions.begin(context.tx, row.account_id, cause=cause, until_on=row.suspended_until, now=started_at)


async def _check_is_repetition(context: AnyContext, row: ImportedAccount, registration: Registration) -> None:
    """Reject a row that has the ID of an existing account, but is another person's or says that access has ended."""
    account = await accounts.get(context.tx, row.account_id)
    if account is None:
        raise RowRefused("account_id", "is already the ID of a registration in this system that has not been approved")
    if normalize_address(row.email) not in map(normalize_address, (account.email, registration.email)):
        raise RowRefused(
            "account_id", "already exists with a different email address. An import does not change existing accounts"
        )
    if account.is_open and row.state not in ("active", account.state):
        raise RowRefused(
            "state",
            f"does not match the existing account, which is {account.state}. "
            "An import does not change existing accounts, so make this change in the portal",
        )


async def _build_registration_form(context: AnyContext, row: ImportedAccount, role: Role) -> Applicant:
    """Return the row as a registration form. Reject an open account if another one has one of its numbers."""
    form = Applicant.model_construct(**{name: getattr(row, name) for name in Applicant.model_fields})
    role_without_required_fields = role.model_copy(update={"fields": ()})
    try:
        return await validate_form(context, form, role_without_required_fields)
    except Refuse as refusal:  # No field is required and no value is impossible here, so a number must be in use.
        field = refusal.faults[0].field.removeprefix("applicant.")
        if row.state in OPEN_STATES:
            raise RowRefused(field, "belongs to another open account. Two people cannot share this number") from None
        return form  # A person may have had another account before the current one.


class _SilentContext(Context):
    """A context from which nothing is sent."""

    @override
    def notify(self, *_: object, **__: object) -> None:
        """Send no email."""

    @override
    def publish(self, *_: object, **__: object) -> None:
        """Send no event."""


async def apply_silently(context: Context, held: Iterable[HeldCredential]) -> None:
    """Suspend or reinstate accounts as their credentials require (rule 21), but notify nobody: it happened in the old system.

    A suspension is dated to the day of the expiry, so that neither a scheduled job nor a digest takes it for news.
    """
    for credential in held:
        has_lapsed = assess_validity(context, credential) == "lapsed"
        effective_at = context.policy.day_begins(credential.lapses_on) if has_lapsed else context.now
        silent_context = _SilentContext(tx=context.tx, programme=context.programme, now=effective_at, seq=context.seq)
        await update_credential_suspensions(silent_context, [credential])
