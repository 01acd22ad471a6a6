"""Validate a registration form, and compare its numbers with those of other people (rules 1, 3, 26).

A form's personal numbers are the NPI, the DEA number, and an institution's DEA number with the person's suffix. A
"holder" is an account or pending registration that has such a number.

The checks are here instead of in the model, because stored forms and queued messages of earlier releases must stay
readable.
"""

import hashlib
from collections.abc import AsyncIterator, Callable, Iterator, Mapping
from contextlib import suppress
from datetime import date, timedelta
from typing import Final

from handlers.accounts.numbers import NUMBER_LABELS, check_numbers_unused
from handlers.context import Context
from handlers.outcomes import Refuse
from handlers.program.roles import Role
from handlers.registration.earlier_applications import find_earlier_warnings
from handlers.registration.license_check import find_license_warnings
from messages.errors import FieldFault
from messages.lists.registrations import FormWarning, WarningCode
from messages.registration import Applicant, Consent
from messages.values.ages import compute_age
from messages.values.typed import (
    normalize_identifier,
    read_dea,
    read_ncpdp,
    read_npi,
    read_phone_with_remark,
    read_prescriber_dea,
    split_dea,
)
from store.accounts import numbers, prescriber_numbers, terms
from store.accounts.numbers import PersonDetails
from store.registration.registrations import Registration

_AGE_MIN_YEARS: Final = 14
"""The youngest age at which federal law allows employment (29 CFR 570.2)."""
_AGE_MAX_YEARS: Final = 120
_CLOCK_SKEW_MAX: Final = timedelta(days=1)
"""A portal that sends its local time as UTC is ahead by less than this."""
_PARSERS: Final[Mapping[str, Callable[[str], str]]] = {
    "phone": read_phone_with_remark,
    "dea_number": read_prescriber_dea,
    "npi": read_npi,
    "ncpdp": read_ncpdp,
    "institution_dea_number": read_dea,
}


async def validate_form(
    context: Context, form: Applicant, role: Role, *, own_id: str = "", hides_accounts: bool = False
) -> Applicant:
    """Return the normalized form. Refuse it, with all its errors, if a value is missing, impossible or another user's.

    A number on another pending registration is not an error, because anyone could then keep its owner from registering.
    Neither is a number of the account ``own_id``. With ``hides_accounts``, other accounts are not checked at all (rule 127).
    """
    form = _normalize_numbers(form)
    if repeats_institution_number(form, role):
        form = form.model_copy(update={"dea_number": None})
    # ``role.missing`` returns the fields that the role requires and the form leaves empty.
    missing = [
        FieldFault(field=f"applicant.{name}", code="missing", text="is required for this role (rule 3)")
        for name in role.missing(form)
    ]
    invalid = [
        FieldFault(field=f"applicant.{name}", code="not_valid", text=text)
        for name, text in find_impossible_values(form, context.today)
    ]
    in_use = []
    if not hides_accounts:
        text = (
            "belongs to an existing account. If that account is yours, please sign in to it. "
            "Otherwise, contact the program office"
        )
        for name in await find_fields_with_used_numbers(context, form, own_id):
            in_use.append(FieldFault(field=f"applicant.{name}", code="number_in_use", text=text))

    errors = (*missing, *invalid, *in_use)
    if missing:
        raise Refuse(
            "form_incomplete",
            "Required fields are missing from the form (rule 3).",
            field=errors[0].field,
            faults=errors,
        )
    if invalid:
        raise Refuse("form_invalid", "The form contains invalid values (rule 3).", field=errors[0].field, faults=errors)
    if in_use:
        raise Refuse(
            "number_in_use",
            "An open account already has this NPI or DEA number (rule 3).",
            field=errors[0].field,
            faults=errors,
        )
    return form


async def find_fields_with_used_numbers(context: Context, form: Applicant, own_id: str = "") -> list[str]:
    """Return the fields with a number that an open account has, other than ``own_id``."""
    fields = []
    for name, number in numbers.list_personal_numbers(form).items():
        holders = await numbers.find_holders(context.tx, number)
        if any(holder.is_open and holder.registration_id != own_id for holder in holders):
            fields.append(name)
    return fields


def _normalize_numbers(form: Applicant) -> Applicant:
    """Write the numbers as pharmacies report them, so that both can be compared."""
    normalized: dict[str, str] = {}
    for name, parse in _PARSERS.items():
        if (value := getattr(form, name)) is not None:
            with suppress(ValueError):  # an invalid value is reported later
                normalized[name] = parse(value)
    dea = normalized.get("dea_number")
    suffix = normalize_identifier(form.institution_dea_suffix or "")
    if dea and suffix:
        _base_number, own_suffix = split_dea(dea)
        if not own_suffix and normalized.get("institution_dea_number", dea) == dea:
            # This is the institution's number. Without the suffix, it would stand for all of its prescribers.
            normalized["dea_number"] = f"{dea}-{suffix}"
    return form.model_copy(update=normalized)


def repeats_institution_number(form: Applicant, role: Role) -> bool:
    """Return whether a resident's normalized form has the institution's DEA number, without a suffix, as the personal one too.

    Kept there, it would give one resident the fills of all colleagues. In a role that needs a personal number, the same
    number in both fields may be that of a solo practice.
    """
    if not role.is_resident or "dea_number" in role.fields or form.institution_dea_suffix:
        return False
    return form.dea_number is not None and form.dea_number == form.institution_dea_number


async def has_institution_number(context: Context, form: Applicant) -> bool:
    """Return whether the personal DEA number is an institution's on any form. Anybody can enter that, so it is a hint."""
    number = normalize_identifier(form.dea_number or "")
    if not number:
        return False
    is_on_same_form = number == normalize_identifier(form.institution_dea_number or "")
    return is_on_same_form or await prescriber_numbers.is_institution_number(context.tx, number)


def find_impossible_values(form: Applicant, today: date) -> Iterator[tuple[str, str]]:
    """Yield each field with a value that nobody can have, and what is wrong with it."""
    if (birth_date := form.date_of_birth) is not None:
        if birth_date > today:
            yield "date_of_birth", "must be in the past"
        elif not _AGE_MIN_YEARS <= compute_age(birth_date, today) <= _AGE_MAX_YEARS:
            yield (
                "date_of_birth",
                f"must be between {_AGE_MIN_YEARS} and {_AGE_MAX_YEARS} years ago. Please check the year",
            )
    for name, parse in _PARSERS.items():
        if (value := getattr(form, name)) is not None:
            try:
                parse(value)
            except ValueError as error:
                yield name, str(error)
    for name in ("csp_number", "license_number", "badge_number", "institution_dea_suffix"):
        if (value := getattr(form, name)) is not None and not normalize_identifier(value):
            yield name, "must contain letters or digits"


def hash_form(form: Applicant) -> str:
    """Return a text that changes whenever the form does."""
    return hashlib.sha256(form.model_dump_json(exclude_none=True).encode()).hexdigest()


async def check_consent(context: Context, consent: Consent) -> None:
    """Refuse consent to terms that were never published (rules 1, 26). A site without terms in force takes any version."""
    if consent.agreed_at > context.now + _CLOCK_SKEW_MAX:
        raise Refuse(
            "in_the_future",
            "The date on which the terms of use were accepted cannot be in the future.",
            field="consent.agreed_at",
        )
    if await terms.get(context.tx, consent.terms_version) is None and await terms.get_current(
        context.tx, context.today
    ):
        text = "This version of the terms of use has not been published (rule 26). See the `programme` list for the current one."
        raise Refuse("terms_not_published", text, field="consent.terms_version")


async def find_form_warnings(context: Context, registration: Registration) -> AsyncIterator[FormWarning]:
    """Yield what an administrator must know: impossible values, differences from the license list, and other records."""
    form = registration.applicant
    for name, text in find_impossible_values(form, context.today):
        yield FormWarning(field=name, code="not_valid", text=f"This value {text}.")
    if await has_institution_number(context, form):
        text = (
            "This DEA number has also been entered as an institution’s. If several prescribers share it, ask for this "
            "person’s own number or suffix. Otherwise, all of their prescriptions will count as this person’s."
        )
        yield FormWarning(field="dea_number", code="not_valid", text=text)
    async for warning in find_license_warnings(context, form):
        yield warning
    linked_ids = set()
    async for warning in _find_number_warnings(context, registration):
        linked_ids.add(warning.other_id)
        yield warning
    async for warning in find_earlier_warnings(context, registration, already_linked=linked_ids):
        yield warning


def warn_of_missing_npi(role: Role, npi: str | None) -> list[FormWarning]:
    """Return a warning about a resident without an NPI. Such a form is accepted, because released portals send it (rule 3)."""
    if npi or not role.is_resident:
        return []
    text = (
        "No NPI was provided. Without it, this resident's searches may not count as PMP reviews, and reminders may not be "
        "sent. Please ask for the NPI, which you can also add to the account after the approval."
    )
    return [FormWarning(field="npi", code="not_valid", text=text)]


async def _find_number_warnings(context: Context, registration: Registration) -> AsyncIterator[FormWarning]:
    form = registration.applicant
    # ``identity.is_same`` tells whether another holder appears to be this same person.
    identity = PersonDetails(name=registration.name, email=registration.email, born_on=form.date_of_birth)
    for name, number in numbers.list_personal_numbers(form).items():
        for other in await numbers.find_holders(context.tx, number):
            if other.registration_id == registration.registration_id:
                continue
            code: WarningCode
            if other.is_closed:
                code = "own_closed_account" if identity.is_same(other.identity) else "closed_account"
            else:
                code = "open_account" if other.is_open else "open_registration"
            holder_type = "registration" if other.state == "pending" else "account"
            person = f"{other.identity.name} ({other.identity.email})"
            text = f"The {other.state} {holder_type} of {person} has the same {NUMBER_LABELS[name]}."
            yield FormWarning(field=name, code=code, text=text, other_id=other.registration_id)


async def refuse_other_persons_numbers(context: Context, registration: Registration, *, are_confirmed: bool) -> None:
    """Refuse the approval if the account would get another person's number."""
    for name, number in numbers.list_personal_numbers(registration.applicant).items():
        await check_numbers_unused(context.tx, registration.registration_id, [number], field=f"applicant.{name}")
    if are_confirmed:  # an administrator vouches that the numbers are the applicant's
        return
    warnings = [warning async for warning in find_form_warnings(context, registration)]
    if any(warning.code == "closed_account" for warning in warnings):
        text = (
            "This NPI or DEA number was used by a closed account under a different name. "
            "Please confirm that it belongs to the applicant (rule 3)."
        )
        raise Refuse("numbers_not_confirmed", text, field="numbers_confirmed")
