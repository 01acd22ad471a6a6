"""Let administrators maintain the register of dispensers: find, add, change, exempt and close them."""

import re
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import date, timedelta
from typing import Any, Final, get_args, override

from pydantic import TypeAdapter, ValidationError
from starlette.exceptions import HTTPException
from starlette.responses import Response

from frontends.portal import wording
from frontends.portal.fields import Checkbox, Choice, Date, Field, Group, Mistake, Text
from frontends.portal.form_data import FormData
from frontends.portal.forms import Form
from frontends.portal.pages.dispensers.dispenser_request import read_registration_request
from frontends.portal.request_context import RequestContext
from frontends.portal.routing import page
from frontends.portal.sending import Refused
from frontends.portal.shown_records import fingerprint, read_fingerprints
from frontends.portal.text_input import parse_addresses
from messages.dispenser import (
    FURTHER_CONTACTS_MAX,
    WEEKDAYS,
    DispenserChanged,
    DispenserClosed,
    DispenserExemptionDeclared,
    DispenserExemptionEnded,
    DispenserRegistered,
    DispenserSenderDecided,
    RemovableDetail,
)
from messages.errors import Transient
from messages.list import ListedTicket
from messages.lists.dispensers import ListedDispenser, ListedSender, UncorrectedFile
from messages.message import Email
from messages.values.typed import normalize_identifier

_BACK: Final = ("Pharmacies", "/admin/pharmacies")
_STATES: Final = {"all": "All", "late": "Delinquent", "errors": "With open errors"}
_KINDS: Final = {"pharmacy": "Pharmacy", "practitioner": "Dispensing practitioner", "veterinarian": "Veterinarian"}
_FACILITIES: Final = {
    "none": "None of these",
    "institutional": "Hospital or long-term care pharmacy",
    "treatment_programme": "Opioid treatment program",
    "licensed_facility": "Other licensed health care facility",
}
_EXEMPTIONS: Final = {
    "temporarily_closed": "Temporarily closed",
    "nothing_to_report": "Has nothing to report in this state (until its next fill)",
    "inpatient": "Dispenses only to inpatients",
    "treatment": "Dispenses only to treat opioid dependence",
    "short_supply": "Dispenses no more than a 48-hour supply at a licensed facility",
    "administered": "Only administers drugs directly to patients",
    "sample": "Dispenses only samples",
}
_CONTACT_PROBLEMS: Final = {
    "suspended": "The account with this address is suspended, so this contact cannot submit data.",
    "revoked": "The account with this address is revoked, so this contact cannot submit data.",
    "deactivated": "The account with this address is deactivated, so this contact may have left. The address can submit "
    "data again only if you confirm it.",
    "deactivated_and_barred": "The account with this address is deactivated, and a suspension or license sanction still "
    "applies, so this contact cannot submit data.",
    "moved": "The account that had this address has moved to another one.",
    "former_holder_barred": "An account that once had this address has lost access, so this contact cannot submit data.",
}
_FIELD_BY_LENGTH: Final = {9: "dea", 10: "npi", 7: "ncpdp"}
"""The length of a dispenser's number shows which type it is."""
_USUAL_CLOSURE_MAX: Final = timedelta(days=184)
"""A longer temporary closure is more likely to have a mistyped year."""
_NUMBER: Final = re.compile(r"[A-Z0-9]{7,10}")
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


_TYPE_FIELDS: Final[Sequence[Field]] = (
    Text("name", "Name", errors={"missing": "Enter the name of the pharmacy or practice."}),
    Choice("dispenser_kind", "Type", options=_KINDS, errors={"missing": "Select the type of dispenser."}),
    Choice(
        "facility",
        "Facility type",
        options=_FACILITIES,
        hint="The facility types listed below are exempt from some reporting requirements.",
        hints={"treatment_programme": "Law enforcement cannot see its fills."},
        errors={"missing": "Select a facility type or “None of these”."},
    ),
)
_NOT_A_PROGRAM_FIELD: Final = Checkbox(
    "is_not_program",
    "This dispenser is not an opioid treatment program",
    hint="If you check this box, law enforcement can see this dispenser’s past and future fills, with the patients’ names, and "
    "study exports will include them. A disclosure cannot be taken back. If you also replace a number, the fills under the "
    "old number stay hidden.",
    is_optional=True,
    is_sent=False,
)
_DETAIL_FIELDS: Final[Sequence[Field | Group]] = (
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


_WAS_MISTAKE_FIELD: Final = Checkbox(
    "was_mistake",
    "The closure, closed days or facility type that I am changing were entered by mistake",
    hint="If you check this box, the pharmacy must also report for the past days that they excused, and its earlier fills will "
    "be exempt only if the new facility type exempts them. Leave it unchecked for a real change, which applies starting today.",
    is_optional=True,
)


_SELLERS_EXEMPTION_FIELD: Final = Choice(
    "exemption_choice",
    "Current exemption or temporary closure",
    options={
        "keep": "Keep: it still applies",
        "end": "End: it was the seller’s, and the buyer must report starting today",
    },
    is_sent=False,
    errors={"missing": "The DEA number has changed. Select whether to keep the exemption."},
)


def _validate_details(form: Form) -> dict[str, Any]:
    """Require at least one number. Return the message fields whose values differ from the form's."""
    if form.is_posted and not any(form.values[name] for name in _FIELD_BY_LENGTH.values()):
        form.fail("Enter a DEA number, an NPI or an NCPDP number.", "dea")
    return {
        "keeps_protection": not form.values.get("is_not_program"),
        "removed": [name for name in get_args(RemovableDetail) if not form.values.get(name)],
        "further_contacts": form.values.get("further_contacts") or [],
        "closed_weekdays": form.values.get("closed_weekdays") or [],
    }


def _validate_decision(form: Form, pharmacy: ListedDispenser) -> None:
    """Require that the facility type and the statement that the dispenser is not a treatment program agree."""
    if not form.is_valid:
        return
    is_program = form.values["facility"] == "treatment_programme"
    is_denied = form.values.get("is_not_program")
    if is_program and is_denied:
        form.fail("Uncheck this box, or select another facility type.", "is_not_program")
    elif pharmacy.facility == "treatment_programme" and not (is_program or is_denied):
        form.fail(
            "To change the facility type, confirm that this is not an opioid treatment program.", "is_not_program"
        )


@page("/admin/pharmacies", "administer")
async def find_pharmacies(context: RequestContext) -> Response:
    """Search the register, or show who is late or has open errors."""
    search = Text(
        "search",
        "Name, email address or ID number",
        hint="Search by full or partial name, email address, DEA number, NPI or NCPDP number.",
        is_optional=True,
    )
    form = Form(context, search, button="Search", name="search")
    state = context.request.query_params.get("state")
    state = state if state in _STATES and not form.values.get("search") else "all"
    rows = await form.search("dispensers", state=None if state == "all" else state)
    return context.render(
        "dispensers/find.html", "Pharmacies", form=form, found=rows, states=_STATES, state=state, kinds=_KINDS
    )


@page("/admin/pharmacies/new", "administer")
async def add_pharmacy(context: RequestContext) -> Response:
    """Register a dispenser. The form is prefilled from a help desk ticket, or from rejected records with its number."""
    number = context.request.query_params.get("number", "")
    files = await _load_uncorrected_files(context, number)
    # A file has no ``dispenser`` if the number in its rejected records is not registered.
    unregistered_files = [file for file in files if file.dispenser is None]
    rejected_senders = [file.sender for file in unregistered_files]
    sender_rows = await context.read_list("senders")
    existing_senders = [row.sender for row in sender_rows.items if isinstance(row, ListedSender)]
    portal_login = context.site.publisher.user  # The portal's own RabbitMQ user.
    options = {name: name for name in (*rejected_senders, *existing_senders) if name != portal_login}
    senders_field = Choice(
        "submitters",
        "Other authorized submitters",
        hint="Select any software vendor or corporate accounts that will send files for this pharmacy. The pharmacy’s "
        "contacts do not need one of these accounts to report through the web portal.",
        options=options,
        is_multiple=True,
        is_optional=True,
    )
    # Without a usable number, the name is empty, and prefills no field.
    number_field = _FIELD_BY_LENGTH.get(len(number), "")
    initial: dict[str, Any] = {"facility": "none", "submitters": rejected_senders, number_field: number}
    ticket = None
    if ticket_number := context.request.query_params.get("ticket"):
        # As support staff, the user may read any ticket.
        ticket = await context.read_one("open_tickets", ListedTicket, ticket_number, acting="staff")
        initial |= read_registration_request(ticket)
    fields = [*_TYPE_FIELDS, *_DETAIL_FIELDS, *([senders_field] if options else [])]
    form = Form(context, *fields, button="Add pharmacy", suggested=initial, depends_on={})
    submitters = [portal_login, *(form.values.get("submitters") or ())]
    # With ``is_new``, a number that is already registered is rejected instead of having its data replaced.
    if answer := await form.send(DispenserRegistered, **_validate_details(form), submitters=submitters, is_new=True):
        notice = "The dispenser has been registered. Each contact will receive reporting instructions by email."
        return context.redirect(f"/admin/pharmacies/{(answer.result or {})['dispenser']}", notice)
    return context.render(
        "dispensers/new.html",
        "Add a pharmacy or practice",
        form=form,
        refused=unregistered_files,
        number=number,
        ticket=ticket,
        back=_BACK,
    )


@page("/admin/pharmacies/{number}", "administer")
async def show_pharmacy(context: RequestContext) -> Response:
    """Show all about one dispenser. A number that has only refused records leads to the form that registers it."""
    number = context.path["number"]
    files = await _load_uncorrected_files(context, number)
    try:
        pharmacy = await _load_pharmacy(context)
    except HTTPException:
        if files:
            return context.redirect(f"/admin/pharmacies/new?number={number}")
        raise
    return context.render(
        "dispensers/one.html",
        pharmacy.name,
        pharmacy=pharmacy,
        files=files,
        kinds=_KINDS,
        facilities=_FACILITIES,
        exemptions=_EXEMPTIONS,
        contact_problems=_CONTACT_PROBLEMS,
        back=_BACK,
    )


@page("/admin/pharmacies/{number}/change", "administer")
async def change_pharmacy(context: RequestContext) -> Response:
    """Change name, numbers and contacts, and undo a closing."""
    pharmacy = await _load_pharmacy(context)
    initial = _build_initial_values(pharmacy, reopens="reopens" in context.request.query_params)
    is_sale = _is_dea_replaced(context, pharmacy)
    questions = _ask_about_submitters(context, pharmacy) if is_sale else {}
    fields = _list_change_fields(pharmacy, context.today)
    if is_sale and any((exemption.to_on or date.max) >= context.today for exemption in pharmacy.exemptions):
        fields.insert(0, _SELLERS_EXEMPTION_FIELD)
    if questions:
        fields.insert(0, Group("The DEA number has changed. Who may still report?", *questions.values()))
    depends_on = {
        "the closure": pharmacy.closed_on,
        "the signs of a treatment program": pharmacy.may_be_treatment_program,
    }
    form = Form(context, *fields, button="Save changes", initial=initial, depends_on=depends_on)
    _validate_decision(form, pharmacy)
    leaving = [sender for sender, question in questions.items() if form.values.get(question.name) == "remove"]
    details = _validate_details(form)
    if exemption_choice := form.values.get("exemption_choice"):
        details["keeps_exemptions"] = exemption_choice == "keep"
    if answer := await form.send(DispenserChanged, **details, dispenser=pharmacy.number):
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
            notice = (
                f"Warning: These submitters have not been removed yet: {staying}. Check “Manage submitters”. {notice}"
            )
        return _redirect_to_pharmacy(context, changed, notice)
    if leaving:
        form.report_unsent_steps("Remove the seller’s submitters under “Manage submitters”.")
    advice = (
        "If you add or remove a contact, the existing contacts will be notified by email. If the pharmacy was sold, "
        "enter the buyer’s DEA number and replace the seller’s contacts. The pharmacy keeps its records, and you will be "
        "asked which data submitters may still report for it."
    )
    return _render_action_form(context, pharmacy, form, "Edit pharmacy details", advice)


def _is_dea_replaced(context: RequestContext, pharmacy: ListedDispenser) -> bool:
    """Return whether the posted form replaces the DEA number, as a sale does. A form that showed another one is outdated."""
    was_shown = read_fingerprints(context.posted).get("dea") == fingerprint([pharmacy.dea])
    return was_shown and normalize_identifier(context.posted.get("dea")) != pharmacy.dea


def _ask_about_submitters(context: RequestContext, pharmacy: ListedDispenser) -> dict[str, Choice]:
    """Return the question for each submitter account that a sale raises."""
    return {
        sender: Choice(
            f"submitter_{fingerprint(sender)}",
            f"Submitter “{sender}”",
            options={
                "keep": "Keep: it still reports for this pharmacy",
                "remove": "Remove: it reported for the seller",
            },
            is_sent=False,
            errors={"missing": "Select whether to keep this submitter."},
        )
        for sender in pharmacy.submitters
        if sender != context.site.publisher.user  # The contacts decide who may use the portal.
    }


def _build_initial_values(pharmacy: ListedDispenser, *, reopens: bool) -> dict[str, Any]:
    """Return what the form shows at first. ``reopens`` checks the boxes that undo a mistaken closing."""
    choices = {"facility": pharmacy.facility or "none", "reopens": reopens, "was_mistake": reopens}
    main_contact, *additional_contacts = pharmacy.contacts or ("",)
    return dict(pharmacy) | choices | {"contact_email": main_contact, "further_contacts": additional_contacts}


def _list_change_fields(pharmacy: ListedDispenser, today: date) -> list[Field | Group]:
    """Return the fields that apply to this dispenser, from the top of the form to its end."""
    fields: list[Field | Group] = [*_list_reopening_fields(pharmacy, today), *_TYPE_FIELDS, _WAS_MISTAKE_FIELD]
    is_protected = pharmacy.facility == "treatment_programme" or pharmacy.may_be_treatment_program
    if is_protected:
        fields.append(_NOT_A_PROGRAM_FIELD)
    fields += _list_detail_fields(pharmacy)
    if pharmacy.former_numbers:
        fields.append(_build_wrong_numbers_field(pharmacy.former_numbers))
    return fields


def _list_reopening_fields(pharmacy: ListedDispenser, today: date) -> list[Field]:
    """Return the checkbox that undoes a closing, if there is one."""
    if pharmacy.closed_on is None:
        return []
    label = "Reopen this pharmacy" if pharmacy.closed_on <= today else "Cancel the scheduled closure"
    return [Checkbox("reopens", label, is_optional=True)]


def _build_wrong_numbers_field(former_numbers: Sequence[str]) -> Choice:
    return Choice(
        "wrong_numbers",
        "Former numbers that were entered by mistake",
        hint="Select a number only if it never belonged to this pharmacy. The pharmacy must first void any records "
        "under that number. After a sale, do not select the previous number.",
        options={number: number for number in former_numbers},
        is_multiple=True,
        is_optional=True,
    )


def _list_detail_fields(pharmacy: ListedDispenser) -> Sequence[Field | Group]:
    """Return the fields for a dispenser's details. If a contact is in question, it can be confirmed below the contacts."""
    if not pharmacy.contacts_in_question:
        return _DETAIL_FIELDS
    confirmation = Choice(
        "confirmed_contacts",
        "Confirm contacts",
        hint="Replace each of these addresses above, or check it if the pharmacy confirms that it is still right. Anyone who "
        "reads a confirmed mailbox can submit data with a one-time link, for every pharmacy that lists it. Confirming does not "
        "restore access if the mailbox’s own account is suspended, revoked or under a license sanction.",
        options={contact.address: contact.address for contact in pharmacy.contacts_in_question},
        hints={contact.address: _CONTACT_PROBLEMS[contact.problem] for contact in pharmacy.contacts_in_question},
        is_multiple=True,
        is_optional=True,
        errors={"not_a_contact": "Uncheck the address that you have replaced."},
    )
    *identifiers_and_contacts, closed_weekdays = _DETAIL_FIELDS
    return [*identifiers_and_contacts, confirmation, closed_weekdays]


@page("/admin/pharmacies/{number}/exempt", "administer")
async def exempt_pharmacy(context: RequestContext) -> Response:
    """Declare an exemption. It begins with the first missing day, unless the administrator says otherwise."""
    pharmacy = await _load_pharmacy(context)
    form = _build_exemption_form(context, pharmacy)
    is_closure = form.is_valid and form.values["exemption"] == "temporarily_closed"
    is_checked = is_closure and not context.posted.get("is_confirmed")
    if is_checked and form.values["to_on"] - form.values["from_on"] > _USUAL_CLOSURE_MAX:
        form = _ask_about_closure(context, pharmacy, "This closure would last more than six months.")
    elif await form.send(DispenserExemptionDeclared, dispenser=pharmacy.number, expects_no_fills=is_checked):
        return _redirect_to_pharmacy(context, pharmacy, "The exemption has been saved.")
    elif is_checked and form.refusal and form.refusal.code == "period_has_fills":
        form = _ask_about_closure(context, pharmacy, wording.describe_refusal(form.refusal))
    advice = (
        "During an exemption, the pharmacy is not required to report and will not receive reminders. It can still "
        "submit data."
    )
    return _render_action_form(context, pharmacy, form, "Add exemption or temporary closure", advice)


def _build_exemption_form(context: RequestContext, pharmacy: ListedDispenser, *more_fields: Field) -> Form:
    form = Form(
        context,
        Choice("exemption", "Reason", options=_EXEMPTIONS, errors={"missing": "Select the reason for the exemption."}),
        # An empty hint turns off the example that a date field shows by default.
        Date("from_on", "Start date", hint="", errors={"missing": "Enter the start date of the exemption."}),
        Date(
            "to_on",
            "End date",
            hint="Required for a temporary closure. Leave blank for an ongoing exemption.",
            is_optional=True,
        ),
        *more_fields,
        button="Save exemption",
        suggested={"from_on": pharmacy.missing_from or context.today},
        depends_on={"the exemptions": pharmacy.exemptions},
    )
    if form.is_valid and form.values["to_on"] and form.values["to_on"] < form.values["from_on"]:
        form.fail("The end date cannot be before the start date.", "to_on")
    if form.is_valid and not form.values["to_on"] and form.values["exemption"] == "temporarily_closed":
        form.fail("Enter the end date of the temporary closure.", "to_on")
    return form


def _ask_about_closure(context: RequestContext, pharmacy: ListedDispenser, reason: str) -> Form:
    """Return the form again, with a confirmation of dates that may have the wrong year."""
    error = f"{reason} Change the dates, or confirm that they are correct."
    hint = "Missing days between these dates will no longer be shown, and their reminders will stop."
    confirmation = Checkbox("is_confirmed", "Confirm these dates", hint=hint, is_sent=False, errors={"missing": error})
    context.forms.clear()  # Otherwise the page would also list the first form's errors.
    return _build_exemption_form(context, pharmacy, confirmation)


@page("/admin/pharmacies/{number}/end-exemption", "administer")
async def end_exemption(context: RequestContext) -> Response:
    """End the exemptions of a dispenser."""
    pharmacy = await _load_pharmacy(context)
    errors = {
        "missing": "Enter the last day of the exemption.",
        "no_exemption": "This pharmacy has no exemption that extends past this date.",
    }
    last_day_field = Date("ended_on", "Last day of the exemption", hint="", errors=errors)
    depends_on = {"the exemptions": pharmacy.exemptions}
    form = Form(
        context, last_day_field, button="End exemption", suggested={"ended_on": context.today}, depends_on=depends_on
    )
    if await form.send(DispenserExemptionEnded, dispenser=pharmacy.number):
        return _redirect_to_pharmacy(
            context,
            pharmacy,
            f"The pharmacy must resume reporting after {wording.format_date(form.values['ended_on'])}.",
        )
    advice = (
        "This ends all of the pharmacy's exemptions and temporary closures, and it must resume reporting the next day. If one "
        "of them still applies, add it again."
    )
    return _render_action_form(context, pharmacy, form, "End exemption", advice)


@page("/admin/pharmacies/{number}/close", "administer")
async def close_pharmacy(context: RequestContext) -> Response:
    """Record or correct the day on which a dispenser closes."""
    pharmacy = await _load_pharmacy(context)
    errors = {
        "missing": "Enter the last day of dispensing.",
        "in_the_future": "To stop reminders, enter today’s date or an earlier date.",
    }
    stop_reminders_field = Checkbox(
        "stops_reminders",
        "Stop sending reminders for missing submissions",
        hint="Check this box if no one at the pharmacy is available to submit the overdue data. Unreported "
        "prescriptions will not appear in patient reports.",
        is_optional=True,
    )
    last_day_field = Date("closed_on", "Last day of dispensing", hint="", errors=errors)
    has_missing_reports = pharmacy.days_overdue is not None or pharmacy.stops_reminders
    form = Form(
        context,
        last_day_field,
        *_ask_about_early_closing(context, pharmacy, last_day_field),
        *([stop_reminders_field] if has_missing_reports else []),
        button="Close pharmacy",
        initial=dict(pharmacy),
        depends_on={"the DEA number": pharmacy.dea},
        is_dangerous=True,  # The button and the advice are styled as a warning.
    )
    if await form.send(DispenserClosed, dispenser=pharmacy.number):
        return _redirect_to_pharmacy(context, pharmacy, "The closure has been recorded.")
    advice = (
        "Use this form only if the pharmacy is closing permanently. For a temporary closure, go back and select “Add "
        "exemption or temporary closure”. The pharmacy must report through its last day of dispensing. Its records "
        "will be retained, and its contacts will still be able to submit data."
    )
    return _render_action_form(context, pharmacy, form, "Close pharmacy", advice)


def _ask_about_early_closing(context: RequestContext, pharmacy: ListedDispenser, last_day_field: Date) -> list[Field]:
    """Return a confirmation if the posted day is before one that the pharmacy has reported, as one in the wrong year is."""
    try:
        closed_on = last_day_field.read(context.posted)
    except Mistake:
        return []
    if closed_on in (None, pharmacy.closed_on):
        return []
    if pharmacy.last_filled_on and closed_on < pharmacy.last_filled_on:
        reason = f"This pharmacy has reported a prescription filled on {wording.format_date(pharmacy.last_filled_on)}"
    elif closed_on < min(pharmacy.covered_to, context.today):
        reason = f"This pharmacy was listed as open through {wording.format_date(pharmacy.covered_to)}"
    else:
        return []
    error = f"{reason}, after the date that you entered. Change the date, or confirm that the last day is correct."
    hint = "Missing days after this date will no longer be shown, and their reminders will stop."
    return [Checkbox("is_confirmed", "The last day is correct", hint=hint, is_sent=False, errors={"missing": error})]


async def _load_pharmacy(context: RequestContext) -> ListedDispenser:
    return await context.read_one("dispensers", ListedDispenser, context.path["number"])


async def _load_uncorrected_files(context: RequestContext, number: str) -> Sequence[UncorrectedFile]:
    """Return the files that have open errors under this dispenser number."""
    if not _NUMBER.fullmatch(number):
        return ()
    rows = await context.read_list("uncorrected_files", search=number)
    return [item for item in rows.items if isinstance(item, UncorrectedFile)]


def _render_action_form(
    context: RequestContext, pharmacy: ListedDispenser, form: Form, title: str, advice: str
) -> Response:
    back = (pharmacy.name, f"/admin/pharmacies/{pharmacy.number}")
    return context.render("dispensers/act.html", title, form=form, pharmacy=pharmacy, advice=advice, back=back)


def _redirect_to_pharmacy(context: RequestContext, pharmacy: ListedDispenser, notice: str) -> Response:
    return context.redirect(f"/admin/pharmacies/{pharmacy.number}", notice)
