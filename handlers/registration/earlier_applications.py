"""Warn the administrator of an applicant's earlier revocation, suspension or rejection, in any role (rule 6).

The warnings block nothing, and the applicant never sees them.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Container
from typing import Final

from handlers.context import Context
from messages.lists.registrations import FormWarning, WarningCode
from messages.message import normalize_address
from messages.values.sentences import format_full_name
from messages.values.typed import normalize_identifier
from store.registration import earlier_applications
from store.registration.earlier_applications import EarlierApplication
from store.registration.registrations import Registration

_AGREEMENTS_MIN: Final = 2


async def find_earlier_warnings(
    context: Context, registration: Registration, *, already_linked: Container[str | None]
) -> AsyncIterator[FormWarning]:
    """Yield one warning for each barred account or rejected registration that appears to be the applicant's.

    ``already_linked`` has the accounts whose current state another warning gives.
    """
    for earlier in await earlier_applications.list_candidates(context.tx, registration.email, registration.applicant):
        if earlier.registration_id == registration.registration_id or not _is_same_person(registration, earlier):
            continue
        if earlier.registration_id in already_linked and earlier.state != "deactivated":
            continue
        if description := await _describe_outcome(context, earlier):
            # Released clients would reject a new code. These two tell them which page ``other_id`` belongs to.
            code: WarningCode = "open_registration" if earlier.state == "rejected" else "own_closed_account"
            text = f"The {description} of {earlier.name} ({earlier.email}) appears to belong to the same person."
            yield FormWarning(field="last_name", code=code, text=text, other_id=earlier.registration_id)


def _is_same_person(registration: Registration, earlier: EarlierApplication) -> bool:
    """Return whether at least two details agree. One proves nothing, because even professions can share a license number."""
    form = registration.applicant
    earlier_names = (earlier.name, format_full_name(earlier.form.first_name, earlier.form.last_name))
    agreements = (
        registration.name.casefold() in map(str.casefold, earlier_names),
        normalize_address(registration.email) in map(normalize_address, (earlier.email, earlier.form_email)),
        form.date_of_birth is not None and form.date_of_birth == earlier.form.date_of_birth,
        _is_same_number(form.license_number, earlier.form.license_number),
        _is_same_number(form.badge_number, earlier.form.badge_number),
    )
    return agreements.count(True) >= _AGREEMENTS_MIN


def _is_same_number(number: str | None, other: str | None) -> bool:
    return number is not None and other is not None and normalize_identifier(number) == normalize_identifier(other)


async def _describe_outcome(context: Context, earlier: EarlierApplication) -> str | None:
    """Return what became of an earlier application, or None if that is no reason for a warning."""
    if earlier.state == "rejected":
        return "rejected registration"
    if earlier.state in ("suspended", "revoked"):
        return f"{earlier.state} account"
    if earlier.state == "deactivated" and await earlier_applications.has_unlifted_sanction(
        context.tx, earlier.registration_id
    ):
        return "suspended and then deactivated account"
    return None
