"""Change the approved registration form of an account (rule 125).

An account has the same ID as the registration that it began as. That registration's form (``applicant``) remains the
record of the user's name and numbers, and all lookups by number read it.
"""

from collections.abc import Collection, Mapping
from dataclasses import replace
from typing import Final

from handlers.accounts.license_scopes import inherit_license_status
from handlers.accounts.suspensions import CREDENTIAL_CAUSES, end_unneeded_suspension, update_credential_suspensions
from handlers.accounts.validity import find_blocking_credentials
from handlers.context import Context
from handlers.outcomes import Refuse
from handlers.registration.form import validate_form
from handlers.rights.users import lock_account
from messages.errors import FieldFault
from messages.registration import Applicant
from store.accounts import credentials, suspensions
from store.accounts.accounts import Account
from store.accounts.credentials import Kind
from store.registration import registrations
from store.registration.registrations import Registration

NUMBER_FIELDS: Final[Mapping[Kind, str]] = {"csp": "csp_number", "dea": "dea_number", "license": "license_number"}
"""The form field that holds the number of each kind of credential."""
IDENTITY_FIELD_LABELS: Final = {
    "first_name": "First name",
    "last_name": "Last name",
    "license_number": "License number",
    "dea_number": "DEA number",
    "institution_dea_number": "Institutional DEA number",
    "institution_dea_suffix": "DEA suffix",
    "npi": "NPI",
    "csp_number": "CSP number",
}
"""The form fields that identify the person, with their labels. The account's history records changes to them."""


async def load_approved_registration(context: Context, account: Account) -> Registration:
    """Return the registration of an account."""
    registration = await registrations.get(context.tx, account.account_id)
    assert registration is not None, "every account began as a registration"
    return registration


def copy_with_only_values(registration: Registration, values: Mapping[str, str | None]) -> Registration:
    """Return a copy of a registration with only the name, the birth date and these values, so that others cannot fail a check."""
    person = registration.applicant.model_dump(include={"first_name", "last_name", "date_of_birth"})
    person.update(values)
    return replace(registration, applicant=Applicant.model_construct(**person))


async def validate_form_values(
    context: Context, registration: Registration, values: Mapping[str, str], removed: Collection[str] = ()
) -> dict[str, str]:
    """Validate individual form values as on a new registration, and return them normalized. Refuse to remove a required one.

    ``values`` has the new values by field name, and ``removed`` names the fields to clear. A refusal names the fields without
    the prefix ``applicant.``, because they are at the top level of the caller's message. ``values`` must not have a
    ``date_of_birth``, which is not checked here.
    """
    role = context.programme.roles.named(registration.role)
    # Only part of the form is validated, so a required field counts as missing only if it is being removed.
    partial_role = role.model_copy(update={"fields": tuple(name for name in role.fields if name in removed)})
    fields = registration.applicant.model_dump(include={"first_name", "last_name"})
    fields.update(values, date_of_birth=None)
    partial_form = Applicant.model_construct(**fields)
    try:
        form = await validate_form(context, partial_form, partial_role, own_id=registration.registration_id)
    except Refuse as refusal:
        raise _remove_field_prefix(refusal) from None
    return {name: getattr(form, name) for name in values}


def _remove_field_prefix(refusal: Refuse) -> Refuse:
    errors = tuple(
        FieldFault(field=error.field.removeprefix("applicant."), code=error.code, text=error.text)
        for error in refusal.faults
    )
    return replace(refusal, field=errors[0].field, faults=errors)


def describe_differences(old: Mapping[str, object], new: Mapping[str, object]) -> list[str]:
    """Return a line for each name or number that has changed, such as ``NPI: removed (was 1234567893)``."""
    lines = []
    for name, label in IDENTITY_FIELD_LABELS.items():
        if old[name] == new[name]:
            continue
        line = f"{label}: {new[name] or 'removed'}"
        if old[name]:
            line += f" (was {old[name]})"
        lines.append(line)
    return lines


async def recheck_credentials(context: Context, account_id: str, changed: Collection[Kind], *, by: str) -> None:
    """Suspend or reinstate an account after its role, or the numbers of the ``changed`` credentials, have changed (rule 21).

    The number of a ``changed`` credential does not inherit the suspension for its predecessor. ``by`` is the administrator
    who made the change.
    """
    account = await lock_account(context, account_id)
    role = context.programme.roles.named(account.role)
    await inherit_license_status(context, account_id)
    held_credentials = await credentials.list_for_account(context.tx, account_id)
    required_credentials = [credential for credential in held_credentials if credential.kind in role.credentials]
    await update_credential_suspensions(context, required_credentials)

    causes = await suspensions.list_causes(context.tx, account_id)
    lasting_causes = set(causes) - {CREDENTIAL_CAUSES[kind] for kind in changed}
    blocking_kinds = find_blocking_credentials(role, held_credentials, lasting_causes, context.today, context.policy)
    for kind in sorted(CREDENTIAL_CAUSES.keys() - blocking_kinds):
        account = await lock_account(context, account_id)  # Its state may have changed above.
        await end_unneeded_suspension(context, account, kind, actor=by)
