"""Warn the administrator of an applicant's other accounts and earlier rejections, in any role (rule 6).

The warnings block nothing, and the applicant never sees them.
"""

from collections.abc import AsyncIterator, Container
from typing import Final

from handlers.context import Context
from handlers.patients.name_variants import normalize_phone
from handlers.registration.applicant_names import is_same_name, list_beginnings, may_be_namesake
from handlers.registration.license_spellings import may_be_same_license
from messages.lists.registrations import FormWarning, WarningCode
from messages.message import normalize_address
from messages.registration import Applicant
from messages.values.sentences import format_full_name, join_with_and
from messages.values.typed import normalize_identifier
from store.accounts import credentials
from store.registration import earlier_applications
from store.registration.agencies import normalise_agency
from store.registration.earlier_applications import EarlierApplication
from store.registration.registrations import Registration

_AGREEMENTS_MIN: Final = 2
_PHONE_DIGITS: Final = 10


async def find_earlier_warnings(
    context: Context, registration: Registration, *, already_linked: Container[str | None]
) -> AsyncIterator[FormWarning]:
    """Yield one warning for each open or barred account, and each rejected registration, that appears to be the applicant's.

    ``already_linked`` has the accounts whose current state another warning gives.
    """
    for earlier in await list_same_person(context, registration, includes_active=True):
        if earlier.registration_id in already_linked and earlier.state != "deactivated":
            continue
        is_sanctioned = bool(await credentials.list_sanctioned_kinds(context.tx, earlier.registration_id))
        if description := await _describe_outcome(context, earlier, is_sanctioned=is_sanctioned):
            # Released clients would reject a new code, and they offer no approval after ``open_account``.
            code: WarningCode = "open_registration" if earlier.state == "rejected" else "own_closed_account"
            name = format_full_name(earlier.first_name, earlier.last_name)
            text = f"The {description} of {name} ({earlier.email}) appears to belong to the same person."
            text += f" The {join_with_and(list_matching_details(registration, earlier))} match."
            if is_sanctioned:
                text += " That account has a suspended, surrendered or revoked license or registration."
            yield FormWarning(field="last_name", code=code, text=text, other_id=earlier.registration_id)


async def list_same_person(
    context: Context, registration: Registration, *, includes_active: bool
) -> list[EarlierApplication]:
    """Return the other accounts and rejected registrations that appear to belong to the person on a form."""
    return [
        other
        for other in await _list_possible_matches(context, registration)
        if other.registration_id != registration.registration_id
        and (includes_active or other.state != "active")
        and _is_same_person(registration, other)
    ]


async def _list_possible_matches(context: Context, registration: Registration) -> list[EarlierApplication]:
    """Return everyone whom ``_is_same_person`` may accept.

    Any two details include the name, the email address or the date of birth, unless they are the license and badge numbers.
    """
    form = registration.applicant
    ids_by_name = await earlier_applications.load_similar_names(context.tx, list_beginnings(form.last_name))
    namesake_ids = {other_id for name, ids in ids_by_name.items() if may_be_namesake(form, *name) for other_id in ids}
    return await earlier_applications.list_possible_matches(
        context.tx, registration.email, form, namesake_ids=namesake_ids
    )


def _is_same_person(registration: Registration, earlier: EarlierApplication) -> bool:
    """Return whether at least two details agree. One proves nothing, because even professions can share a license number."""
    return len(list_matching_details(registration, earlier)) >= _AGREEMENTS_MIN


def list_matching_details(registration: Registration, earlier: EarlierApplication) -> list[str]:
    """Return the labels of the details that agree, such as ``date of birth``."""
    form, other = registration.applicant, earlier.form
    current_form = other.model_copy(update={"first_name": earlier.first_name, "last_name": earlier.last_name})
    has_same_name = is_same_name(form, other) or is_same_name(form, current_form)
    addresses = [normalize_address(address) for address in (earlier.email, earlier.form_email)]
    agreements = {
        "name": has_same_name,
        "date of birth": form.date_of_birth is not None and form.date_of_birth == other.date_of_birth,
        "license number": may_be_same_license(form.license_number or "", other.license_number or ""),
        "badge number": _is_same_number(form.badge_number, other.badge_number),
        "email address": normalize_address(registration.email) in addresses,
    }
    details = [label for label, agrees in agreements.items() if agrees]
    # Colleagues and twins share a workplace under other names.
    if has_same_name and (workplace := _find_shared_workplace(form, earlier)):
        details.append(workplace)
    return details


def _find_shared_workplace(form: Applicant, earlier: EarlierApplication) -> str | None:
    """Return ``phone number`` or ``agency`` if that agrees, and nothing shows that the applicant is a namesake."""
    other = earlier.form
    if form.date_of_birth and other.date_of_birth and form.date_of_birth != other.date_of_birth:
        return None
    phone = _read_phone_digits(form.phone)
    if phone and phone in map(_read_phone_digits, (earlier.phone, other.phone)):
        return "phone number"
    if form.badge_number and other.badge_number and not _is_same_number(form.badge_number, other.badge_number):
        return None
    agency = normalise_agency(form.agency_name or "")
    return "agency" if agency and agency == normalise_agency(other.agency_name or "") else None


def _read_phone_digits(phone: str | None) -> str:
    """Return the ten digits without a country code or an extension, or an empty string for a placeholder."""
    digits = "".join(filter(str.isdecimal, phone or "")).lstrip("1")  # No area code begins with 1.
    return normalize_phone(digits[:_PHONE_DIGITS])


def _is_same_number(number: str | None, other: str | None) -> bool:
    return number is not None and other is not None and normalize_identifier(number) == normalize_identifier(other)


async def _describe_outcome(context: Context, earlier: EarlierApplication, *, is_sanctioned: bool) -> str | None:
    """Return what became of an earlier application, or None if that is no reason for a warning."""
    if earlier.state == "rejected":
        return "rejected registration"
    if earlier.state != "deactivated":
        return f"{earlier.state} account"
    if await earlier_applications.has_unlifted_sanction(context.tx, earlier.registration_id):
        return "suspended and then deactivated account"
    return "deactivated account" if is_sanctioned else None
