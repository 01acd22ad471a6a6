"""Let administrators edit a dispenser's entry, and say what a buyer keeps."""

from collections.abc import Sequence
from contextlib import suppress
from datetime import date
from typing import Any, Final

from starlette.responses import Response

from frontends.portal import wording
from frontends.portal.fields import Checkbox, Choice, Field, Group
from frontends.portal.forms import Form
from frontends.portal.pages.administrators._pharmacy_forms import (
    CONTACT_PROBLEMS,
    DETAIL_FIELDS,
    FACILITIES,
    TYPE_FIELDS,
    load_pharmacy,
    redirect_to_pharmacy,
    render_action_form,
    send_or_ask,
    validate_details,
)
from frontends.portal.request_context import RequestContext
from frontends.portal.routing import page
from frontends.portal.sending import Refused
from frontends.portal.shown_records import fingerprint
from handlers.dispensing.registry.sales import is_sale
from messages.answer import Answer
from messages.dispenser import (
    DispenserChanged,
    DispenserSenderDecided,
)
from messages.errors import Transient
from messages.lists.dispensers import ListedDispenser
from messages.values.typed import normalize_identifier

_NOT_A_PROGRAM_FIELD: Final = Checkbox(
    "is_not_program",
    "This dispenser is not an opioid treatment program",
    hint="If you check this box, law enforcement can see this dispenser’s past and future fills, with the patients’ names, and "
    "study exports will include them. A disclosure cannot be taken back. If you also replace a number, the fills under the "
    "old number stay hidden.",
    is_optional=True,
    is_sent=False,
)
_WAS_MISTAKE_FIELD: Final = Checkbox(
    "was_mistake",
    "The closure, closed days or facility type that I am changing were entered by mistake",
    hint="If you check this box, the pharmacy must also report for the past days that they excused, and its earlier fills will "
    "be exempt only if the new facility type exempts them. Leave it unchecked for a real change, which applies starting today.",
    is_optional=True,
)
_SALE_OPTIONS: Final = {"keep": "Keep: it also applies to the buyer", "end": "End: it was only the seller’s"}
_SALE_FIELDS: Final[dict[str, dict[str, dict[str, Any]]]] = {
    "sellers_closure": {"keep": {"keeps_closure": True}, "end": {"keeps_closure": False}},
    "sellers_exemptions": {"keep": {"keeps_exemptions": True}, "end": {"keeps_exemptions": False}},
    "sellers_weekdays": {"end": {"closed_weekdays": []}},
    "sellers_facility": {"end": {"facility": "none"}},
}
"""The message fields that each answer to a question about a sale sets."""


@page("/admin/pharmacies/{number}/change", "administer")
async def change_pharmacy(context: RequestContext) -> Response:
    """Change name, numbers and contacts, and undo a closing."""
    pharmacy = await load_pharmacy(context)
    form = _build_form(context, pharmacy)
    details = validate_details(form) | _read_sale_answers(form)
    _validate_decision(form, pharmacy, details.get("facility") or form.values.get("facility"))
    leaving = [sender for sender in pharmacy.submitters if form.values.get(_name_submitter_field(sender)) == "end"]
    if answer := await send_or_ask(context, form, DispenserChanged, **details, dispenser=pharmacy.number):
        return await _finish_change(context, form, answer, leaving)
    if leaving:
        form.report_unsent_steps("Remove the seller’s submitters under “Manage submitters”.")
    advice = (
        "If you add or remove a contact, the existing contacts will be notified by email. If the pharmacy was sold, "
        "enter the buyer’s DEA number and replace the seller’s contacts. The pharmacy keeps its records, and you will be "
        "asked what else applies to the buyer. If the DEA number was only mistyped, select it at the end of this form."
    )
    return render_action_form(context, pharmacy, form, "Edit pharmacy details", advice)


def _build_form(context: RequestContext, pharmacy: ListedDispenser) -> Form:
    fields = _list_change_fields(pharmacy, context.today)
    new_dea, wrong_numbers = (
        normalize_identifier(context.posted.get("dea")),
        context.posted.texts.getlist("wrong_numbers"),
    )
    if is_sale(pharmacy, new_dea, wrong_numbers) and (questions := _ask_about_sale(context, pharmacy)):
        fields.insert(0, Group("The DEA number has changed. What applies to the buyer?", *questions))
    initial = _build_initial_values(pharmacy, reopens="reopens" in context.request.query_params)
    depends_on = {
        "the closure": pharmacy.closed_on,
        "the signs of a treatment program": pharmacy.may_be_treatment_program,
    }
    return Form(context, *fields, button="Save changes", initial=initial, depends_on=depends_on)


def _ask_about_sale(context: RequestContext, pharmacy: ListedDispenser) -> list[Choice]:
    """Return a question for each thing of the seller's that this entry has, unless the posted form already changes it."""
    posted, labels = context.posted, {}
    if pharmacy.closed_on and not posted.get("reopens"):
        labels["sellers_closure"] = f"Closure on {wording.format_date(pharmacy.closed_on)}"
    if any((exemption.to_on or date.max) >= context.today for exemption in pharmacy.exemptions):
        labels["sellers_exemptions"] = "Current exemption or temporary closure"
    if pharmacy.closed_weekdays and set(posted.texts.getlist("closed_weekdays")) == set(pharmacy.closed_weekdays):
        labels["sellers_weekdays"] = f"Closed every {', '.join(pharmacy.closed_weekdays).title()}"
    if pharmacy.facility and posted.get("facility") == pharmacy.facility:
        labels["sellers_facility"] = f"Status as “{FACILITIES[pharmacy.facility]}”"
    for sender in pharmacy.submitters:
        if sender != context.site.publisher.user:  # The contacts decide who may use the portal.
            labels[_name_submitter_field(sender)] = f"Submitter “{sender}”"
    errors = {"missing": "Select whether this applies to the buyer."}
    return [Choice(name, label, options=_SALE_OPTIONS, is_sent=False, errors=errors) for name, label in labels.items()]


def _name_submitter_field(sender: str) -> str:
    return f"submitter_{fingerprint(sender)}"


def _read_sale_answers(form: Form) -> dict[str, Any]:
    """Return the message fields that the answers set, in place of the seller's values that the form has posted again."""
    fields: dict[str, Any] = {}
    for name, fields_by_answer in _SALE_FIELDS.items():
        fields |= fields_by_answer.get(form.values.get(name, ""), {})
    return fields


async def _finish_change(context: RequestContext, form: Form, answer: Answer, leaving: Sequence[str]) -> Response:
    """Remove the seller's submitters, and say what has been saved."""
    number = form.values["dea"] or form.values["npi"] or form.values["ncpdp"]
    with suppress(Refused, Transient):  # The notice names each submitter that is still there.
        for sender in leaving:
            await context.send(DispenserSenderDecided, dispenser=number, sender=sender, is_allowed=False)
    changed = await context.read_one("dispensers", ListedDispenser, number)
    if answer.result and not changed.may_be_treatment_program:  # The page itself warns of an open decision.
        notice = f"Warning: {answer.result['warning']} Your changes have been saved."
    else:
        notice = "Your changes have been saved. Any new contacts will receive reporting instructions by email."
    if staying := ", ".join(sender for sender in leaving if sender in changed.submitters):
        notice = f"Warning: These submitters have not been removed yet: {staying}. Check “Manage submitters”. {notice}"
    return redirect_to_pharmacy(context, changed, notice)


def _validate_decision(form: Form, pharmacy: ListedDispenser, facility: str | None) -> None:
    """Require that the facility type and the statement that the dispenser is not a treatment program agree."""
    if not form.is_valid:
        return
    is_program = facility == "treatment_programme"
    is_denied = form.values.get("is_not_program")
    if is_program and is_denied:
        form.fail("Uncheck this box, or select another facility type.", "is_not_program")
    elif pharmacy.facility == "treatment_programme" and not (is_program or is_denied):
        form.fail(
            "To change the facility type, confirm that this is not an opioid treatment program.", "is_not_program"
        )


def _build_initial_values(pharmacy: ListedDispenser, *, reopens: bool) -> dict[str, Any]:
    """Return what the form shows at first. ``reopens`` checks the boxes that undo a mistaken closing."""
    choices = {"facility": pharmacy.facility or "none", "reopens": reopens, "was_mistake": reopens}
    main_contact, *additional_contacts = pharmacy.contacts or ("",)
    return dict(pharmacy) | choices | {"contact_email": main_contact, "further_contacts": additional_contacts}


def _list_change_fields(pharmacy: ListedDispenser, today: date) -> list[Field | Group]:
    """Return the fields that apply to this dispenser, from the top of the form to its end."""
    fields: list[Field | Group] = [*_list_reopening_fields(pharmacy, today), *TYPE_FIELDS, _WAS_MISTAKE_FIELD]
    is_protected = pharmacy.facility == "treatment_programme" or pharmacy.may_be_treatment_program
    if is_protected:
        fields.append(_NOT_A_PROGRAM_FIELD)
    fields += _list_detail_fields(pharmacy)
    if numbers := [number for number in (pharmacy.dea, *pharmacy.former_numbers) if number]:
        fields.append(_build_wrong_numbers_field(numbers))
    return fields


def _list_reopening_fields(pharmacy: ListedDispenser, today: date) -> list[Field]:
    """Return the checkbox that undoes a closing, if there is one."""
    if pharmacy.closed_on is None:
        return []
    label = "Reopen this pharmacy" if pharmacy.closed_on <= today else "Cancel the scheduled closure"
    return [Checkbox("reopens", label, is_optional=True)]


def _build_wrong_numbers_field(numbers: Sequence[str]) -> Choice:
    return Choice(
        "wrong_numbers",
        "Numbers that were entered by mistake",
        hint="Select a number only if it never belonged to this pharmacy, and is no longer entered above. The pharmacy must "
        "first void any records under that number. After a sale, do not select the previous number.",
        options={number: number for number in numbers},
        is_multiple=True,
        is_optional=True,
    )


def _list_detail_fields(pharmacy: ListedDispenser) -> Sequence[Field | Group]:
    """Return the fields for a dispenser's details. If a contact is in question, it can be confirmed below the contacts."""
    if not pharmacy.contacts_in_question:
        return DETAIL_FIELDS
    confirmation = Choice(
        "confirmed_contacts",
        "Confirm contacts",
        hint="Replace each of these addresses above, or check it if the pharmacy confirms that it is still right. Anyone who "
        "reads a confirmed mailbox can submit data with a one-time link, for every pharmacy that lists it. Confirming does not "
        "restore access if the mailbox’s own account is suspended, revoked or under a license sanction.",
        options={contact.address: contact.address for contact in pharmacy.contacts_in_question},
        hints={contact.address: CONTACT_PROBLEMS[contact.problem] for contact in pharmacy.contacts_in_question},
        is_multiple=True,
        is_optional=True,
        errors={"not_a_contact": "Uncheck the address that you have replaced."},
    )
    *identifiers_and_contacts, closed_weekdays = DETAIL_FIELDS
    return [*identifiers_and_contacts, confirmation, closed_weekdays]
