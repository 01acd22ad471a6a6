"""Define the labels, fields and steps that the pages about one dispenser share."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any, Final, get_args, override

from pydantic import TypeAdapter, ValidationError
from starlette.responses import Response

from frontends.portal import wording
from frontends.portal.fields import Checkbox, Choice, Field, Group, Mistake, Text
from frontends.portal.form_data import FormData
from frontends.portal.forms import Form
from frontends.portal.request_context import RequestContext
from frontends.portal.text_input import parse_addresses
from messages.answer import Answer
from messages.dispenser import (
    FURTHER_CONTACTS_MAX,
    WEEKDAYS,
    RemovableDetail,
)
from messages.lists.dispensers import ListedDispenser
from messages.message import Email, Message

KINDS: Final = {"pharmacy": "Pharmacy", "practitioner": "Dispensing practitioner", "veterinarian": "Veterinarian"}
FACILITIES: Final = {
    "none": "None of these",
    "institutional": "Hospital or long-term care pharmacy",
    "treatment_programme": "Opioid treatment program",
    "licensed_facility": "Other licensed health care facility",
}
EXEMPTIONS: Final = {
    "temporarily_closed": "Temporarily closed",
    "nothing_to_report": "Has nothing to report in this state (until its next fill)",
    "inpatient": "Dispenses only to inpatients",
    "treatment": "Dispenses only to treat opioid dependence",
    "short_supply": "Dispenses no more than a 48-hour supply at a licensed facility",
    "administered": "Only administers drugs directly to patients",
    "sample": "Dispenses only samples",
}
CONTACT_PROBLEMS: Final = {
    "suspended": "The account with this address is suspended, so this contact cannot submit data.",
    "revoked": "The account with this address is revoked, so this contact cannot submit data.",
    "deactivated": "The account with this address is deactivated, so this contact may have left. The address can submit "
    "data again only if you confirm it.",
    "deactivated_and_barred": "The account with this address is deactivated, and a suspension or license sanction still "
    "applies, so this contact cannot submit data.",
    "moved": "The account that had this address has moved to another one.",
    "former_holder_barred": "An account that once had this address has lost access, so this contact cannot submit data.",
}
FIELD_BY_LENGTH: Final = {9: "dea", 10: "npi", 7: "ncpdp"}
"""The length of a dispenser's number shows which type it is."""
_EMAIL: Final = TypeAdapter[str](Email)


@dataclass(frozen=True, kw_only=True)
class _AddressesField(Text):
    """Several email addresses, on separate lines or between commas."""

    @override
    def read(self, posted: FormData) -> list[str] | None:
        """Return the addresses."""
        addresses = parse_addresses(posted.get(self.name))
        if len(addresses) > FURTHER_CONTACTS_MAX:
            raise Mistake(f"Enter no more than {FURTHER_CONTACTS_MAX} additional contacts.")
        for address in addresses:
            try:
                _EMAIL.validate_python(address)
            except ValidationError:
                raise Mistake(
                    f"“{address[:60]}” is not valid. Enter only email addresses, such as name@example.org."
                ) from None
        return addresses or None

    @override
    def inputs(self, value: Any) -> list[tuple[str, str]]:
        """Return one address on each line."""
        return [(self.name, "\n".join(value))]


def _build_number_field(name: str, label: str, shape: str) -> Text:
    advice = f"Check the {label} for a typing error. It has {shape}, and its check digit must be correct."
    taken = f"This {label} is already on file for another pharmacy. You can search for it on the Pharmacies page."
    errors = dict.fromkeys(("not_valid", "too_short", "too_long"), advice) | {"number_taken": taken}
    return Text(name, label, is_optional=True, is_short=True, errors=errors)


TYPE_FIELDS: Final[Sequence[Field]] = (
    Text("name", "Name", errors={"missing": "Enter the name of the pharmacy or practice."}),
    Choice("dispenser_kind", "Type", options=KINDS, errors={"missing": "Select the type of dispenser."}),
    Choice(
        "facility",
        "Facility type",
        options=FACILITIES,
        hint="The facility types listed below are exempt from some reporting requirements.",
        hints={"treatment_programme": "Law enforcement cannot see its fills."},
        errors={"missing": "Select a facility type or “None of these”."},
    ),
)
DETAIL_FIELDS: Final[Sequence[Field | Group]] = (
    Group(
        "Identifiers (enter at least one)",
        _build_number_field("dea", "DEA number", "2 letters and 7 digits, such as AB1234563"),
        _build_number_field("npi", "NPI", "10 digits, such as 1234567893"),
        _build_number_field("ncpdp", "NCPDP number", "7 digits, such as 0700004"),
    ),
    Group(
        "Contacts",
        Text(
            "contact_email",
            "Email address",
            type="email",
            hint="Contacts receive file status reports and reminders, and can sign in to submit data.",
            errors=dict.fromkeys(
                ("missing", "not_valid", "too_short"), "Enter a valid email address, such as name@example.org."
            ),
        ),
        _AddressesField(
            "further_contacts",
            "Additional contacts",
            hint="Enter one email address per line. Anyone you remove will lose access immediately.",
            rows=3,
            is_optional=True,
        ),
        Text("contact_phone", "Phone number", type="tel", is_optional=True, is_short=True),
    ),
    Choice(
        "closed_weekdays",
        "Days closed every week",
        hint="No submission is required for these days, and a deadline that falls on one moves to the next open business "
        "day. This does not change a veterinarian’s weekly deadline.",
        options={weekday: weekday.capitalize() for weekday in WEEKDAYS},
        is_multiple=True,
        is_optional=True,
        errors={"not_valid": "Leave at least one day from Monday to Friday unselected."},
    ),
)
_CONFIRMATION: Final = Checkbox(
    "is_confirmed",
    "Confirm these dates",
    hint="Missing data on the excused days will no longer be shown, and its reminders will stop.",
    is_sent=False,
)


def validate_details(form: Form) -> dict[str, Any]:
    """Require at least one number. Return the message fields whose values differ from the form's."""
    if form.is_posted and not any(form.values[name] for name in FIELD_BY_LENGTH.values()):
        form.fail("Enter a DEA number, an NPI or an NCPDP number.", "dea")
    return {
        "keeps_protection": not form.values.get("is_not_program"),
        "removed": [name for name in get_args(RemovableDetail) if not form.values.get(name)],
        "further_contacts": form.values.get("further_contacts") or [],
        "closed_weekdays": form.values.get("closed_weekdays") or [],
    }


async def send_or_ask(
    context: RequestContext, form: Form, model: type[Message], doubt: str = "", /, **more: Any
) -> Answer | None:
    """Send a form that can excuse days. If the workers or the page have a doubt, ask for a confirmation instead."""
    is_confirmed = bool(context.posted.get(_CONFIRMATION.name))
    if is_confirmed or not doubt:
        if answer := await form.send(model, expects_no_fills=not is_confirmed, **more):
            return answer
        doubt = (
            wording.describe_refusal(form.refusal) if form.refusal and form.refusal.field == "expects_no_fills" else ""
        )
    if doubt:
        form.ask(_CONFIRMATION, f"{doubt} Correct your entries, or confirm these dates.")
    return None


async def load_pharmacy(context: RequestContext) -> ListedDispenser:
    """Return the dispenser that the path names."""
    return await context.read_one("dispensers", ListedDispenser, context.path["number"])


def render_action_form(
    context: RequestContext, pharmacy: ListedDispenser, form: Form, title: str, advice: str
) -> Response:
    """Render a page with one form about a dispenser."""
    back = (pharmacy.name, f"/admin/pharmacies/{pharmacy.number}")
    return context.render("dispensers/act.html", title, form=form, pharmacy=pharmacy, advice=advice, back=back)


def redirect_to_pharmacy(context: RequestContext, pharmacy: ListedDispenser, notice: str) -> Response:
    """Go to the dispenser's page."""
    return context.redirect(f"/admin/pharmacies/{pharmacy.number}", notice)
