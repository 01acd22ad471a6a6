"""Administrators keep the register of dispensers: they find, add, change, exempt and close them."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any, Final

from pydantic import TypeAdapter, ValidationError
from starlette.exceptions import HTTPException
from starlette.responses import Response

from messages.dispenser import (
    FURTHER_CONTACTS_MAX,
    DispenserChanged,
    DispenserClosed,
    DispenserExemptionDeclared,
    DispenserExemptionEnded,
    DispenserRegistered,
)
from messages.list import ListedTicket
from messages.lists.dispensers import ListedDispenser, ListedSender, UncorrectedFile
from messages.message import Email, normalise_address
from workers.portal import wording
from workers.portal.fields import Checkbox, Choice, Date, Field, Group, Hidden, Mistake, Text
from workers.portal.form_data import Posted
from workers.portal.forms import Form
from workers.portal.pages.dispensers.dispenser_request import read_registration_request
from workers.portal.request_context import Visit
from workers.portal.routing import page
from workers.portal.text_input import parse_addresses

_BACK: Final = ("Pharmacies", "/admin/pharmacies")
_STATES: Final = {"all": "All", "late": "Late", "errors": "With open errors"}
_KINDS: Final = {"pharmacy": "Pharmacy", "practitioner": "Dispensing doctor", "veterinarian": "Veterinarian"}
_FACILITIES: Final = {
    "none": "None of these",
    "institutional": "Pharmacy of a hospital or long-term care facility",
    "treatment_programme": "Opioid treatment program",
    "licensed_facility": "Other licensed health care facility",
}
_EXEMPTIONS: Final = {
    "temporarily_closed": "Temporarily closed",
    "inpatient": "Dispenses only to inpatients",
    "treatment": "Dispenses only to treat opioid dependency",
    "short_supply": "Dispenses only short supplies at a licensed facility",
    "administered": "Only administers drugs directly to patients",
    "sample": "Dispenses only samples",
}
_FIELD_BY_LENGTH: Final = {9: "dea", 10: "npi", 7: "ncpdp"}
_NUMBER: Final = re.compile(r"[A-Z0-9]{7,10}")
_EMAIL: Final = TypeAdapter[str](Email)


@dataclass(frozen=True, kw_only=True)
class _Addresses(Text):
    """Several e-mail addresses, on separate lines or between commas."""

    def read(self, posted: Posted) -> list[str] | None:
        """Return the addresses."""
        addresses = parse_addresses(posted.get(self.name))
        if len(addresses) > FURTHER_CONTACTS_MAX:
            raise Mistake(f"Enter at most {FURTHER_CONTACTS_MAX} further contacts.")
        for address in addresses:
            try:
                _EMAIL.validate_python(address)
            except ValidationError:
                raise Mistake(f"Correct “{address[:60]}”. Enter only addresses, like name@example.org.") from None
        return addresses or None

    def inputs(self, value: Any) -> list[tuple[str, str]]:
        """Return one address on each line."""
        return [(self.name, "\n".join(value))]


def _number(name: str, label: str, advice: str) -> Text:
    taken = f"Another pharmacy has this {label}, or had it before. Search for it under Pharmacies."
    errors = dict.fromkeys(("not_valid", "too_short", "too_long"), advice) | {"number_taken": taken}
    return Text(name, label, is_optional=True, is_short=True, errors=errors)


_PARTICULARS: Final[Sequence[Field | Group]] = (
    Text("name", "Name", errors={"missing": "Enter the name of the pharmacy or practice."}),
    Choice("dispenser_kind", "Type", options=_KINDS, errors={"missing": "Choose the type of dispenser."}),
    Choice(
        "facility",
        "Part of a facility",
        options=_FACILITIES,
        hint="Some records of these facilities need not be reported.",
        errors={"missing": "Choose a facility, or “None of these”."},
    ),
    Group(
        "Numbers (at least one)",
        _number("dea", "DEA number", "Check the DEA number. It has 2 letters and 7 digits, like AB1234563."),
        _number("npi", "NPI", "Check the NPI. It has 10 digits, like 1234567893."),
        _number("ncpdp", "NCPDP number", "Check the NCPDP number. It has 7 digits, like 0700004."),
    ),
    Group(
        "Contacts",
        Text(
            "contact_email",
            "E-mail address",
            type="email",
            hint="Each contact gets the e-mails about reports, and can sign in to report.",
            errors=dict.fromkeys(
                ("missing", "not_valid", "too_short"), "Enter an e-mail address, like name@example.org."
            ),
        ),
        _Addresses(
            "further_contacts",
            "Further contacts",
            hint="One e-mail address on each line. Anyone you remove loses access at once.",
            rows=3,
            is_optional=True,
        ),
        Text("contact_phone", "Phone number", type="tel", is_optional=True, is_short=True),
    ),
)


def _checked_particulars(form: Form) -> dict[str, Any]:
    """Ask for a number if none was typed. Return the fields that the message has in another form."""
    if form.is_posted and not any(form.values[name] for name in _FIELD_BY_LENGTH.values()):
        form.fail("Enter a DEA number, an NPI or an NCPDP number.", "dea")
    facility = form.values.get("facility")
    return {
        "facility": None if facility == "none" else facility,
        "further_contacts": form.values.get("further_contacts") or [],
    }


@page("/admin/pharmacies", "administer")
async def find_pharmacies(visit: Visit) -> Response:
    """Search the register, or show who is late or has open errors."""
    search = Text("search", "Name, e-mail address or number", hint="Part of a name is enough.", is_optional=True)
    form = Form(visit, search, button="Search", name="search")
    state = visit.request.query_params.get("state")
    state = state if state in _STATES and not form.values.get("search") else "all"
    found = await form.search("dispensers", state=None if state == "all" else state)
    return visit.render(
        "dispensers/find.html", "Pharmacies", form=form, found=found, states=_STATES, state=state, kinds=_KINDS
    )


@page("/admin/pharmacies/new", "administer")
async def add_pharmacy(visit: Visit) -> Response:
    """Register a dispenser. The form starts with the answers in a ticket, or the number and senders of refused records."""
    number = visit.request.query_params.get("number", "")
    refused = [file for file in await _files_of(visit, number) if file.dispenser is None]
    waiting = [file.sender for file in refused]
    known = [item.sender for item in (await visit.read_list("senders")).items if isinstance(item, ListedSender)]
    portal = visit.site.publisher.user
    options = {name: name for name in (*waiting, *known) if name != portal}
    senders = Choice(
        "submitters",
        "Who else may send its reports",
        hint="Each is the login of a system that sends files. Its contacts can always report on this portal.",
        options=options,
        is_multiple=True,
        is_optional=True,
    )
    initial: dict[str, Any] = {"facility": "none", "submitters": waiting, _FIELD_BY_LENGTH.get(len(number), ""): number}
    ticket = None
    if ticket_number := visit.request.query_params.get("ticket"):
        ticket = await visit.read_one("open_tickets", ListedTicket, ticket_number, acting="staff")
        initial |= read_registration_request(ticket)
    form = Form(visit, *_PARTICULARS, *([senders] if options else []), button="Add pharmacy", initial=initial)
    submitters = [portal, *(form.values.get("submitters") or ())]
    if answer := await form.send(DispenserRegistered, **_checked_particulars(form), submitters=submitters, is_new=True):
        notice = "It is registered. Each contact gets an e-mail on how to report."
        return visit.redirect(f"/admin/pharmacies/{(answer.result or {})['dispenser']}", notice)
    return visit.render(
        "dispensers/new.html",
        "Add a pharmacy or practice",
        form=form,
        refused=refused,
        number=number,
        ticket=ticket,
        back=_BACK,
    )


@page("/admin/pharmacies/{number}", "administer")
async def show_pharmacy(visit: Visit) -> Response:
    """Show all about one dispenser. A number that has only refused records leads to the form that registers it."""
    number = visit.path["number"]
    files = await _files_of(visit, number)
    try:
        pharmacy = await _pharmacy(visit)
    except HTTPException:
        if files:
            return visit.redirect(f"/admin/pharmacies/new?number={number}")
        raise
    return visit.render(
        "dispensers/one.html",
        pharmacy.name,
        pharmacy=pharmacy,
        files=files,
        kinds=_KINDS,
        facilities=_FACILITIES,
        exemptions=_EXEMPTIONS,
        back=_BACK,
    )


@page("/admin/pharmacies/{number}/change", "administer")
async def change_pharmacy(visit: Visit) -> Response:
    """Change name, numbers and contacts, and undo a closing."""
    pharmacy = await _pharmacy(visit)
    is_closed = pharmacy.closed_on is not None and pharmacy.closed_on <= visit.today
    label = "It is open again, and must report from today on" if is_closed else "It stays open: cancel its closing"
    reopens = [Checkbox("reopens", label, is_optional=True)] if pharmacy.closed_on else []
    first, *further = pharmacy.contacts or ("",)
    initial = dict(pharmacy) | {
        "facility": pharmacy.facility or "none",
        "contact_email": first,
        "further_contacts": further,
        "reopens": "reopens" in visit.request.query_params,
        "shown_contacts": _join_addresses(pharmacy.contacts),
    }
    shown_contacts = Hidden("shown_contacts", is_optional=True, is_sent=False)
    form = Form(visit, *reopens, *_PARTICULARS, shown_contacts, button="Save changes", initial=initial)
    if form.is_posted and _has_outdated_contacts(form, pharmacy):
        form.fail(
            "The contacts were changed after you opened this page. It now shows them. Check them, and save again."
        )
        form.show(
            form.values | {name: initial[name] for name in ("contact_email", "further_contacts", "shown_contacts")}
        )
    if await form.send(DispenserChanged, **_checked_particulars(form), dispenser=pharmacy.number):
        number = form.values["dea"] or form.values["npi"] or form.values["ncpdp"]
        changed = await visit.read_one("dispensers", ListedDispenser, number)
        return _done(visit, changed, "The changes are saved. A new contact gets an e-mail on how to report.")
    advice = "If you change the contacts, we email all previous contacts. Who may send its reports stays as it is."
    return _ask(visit, pharmacy, form, "Change details", advice)


def _has_outdated_contacts(form: Form, pharmacy: ListedDispenser) -> bool:
    """Return whether saving the form would undo a change of the contacts that was made after it was opened."""
    current = _join_addresses(pharmacy.contacts)
    shown = form.values["shown_contacts"] or ""
    further_contacts = form.values["further_contacts"] or ()
    entered = _join_addresses([form.values["contact_email"] or "", *further_contacts])
    return current not in (shown, entered)


def _join_addresses(addresses: Sequence[str]) -> str:
    """Return a text that is equal for equal sets of addresses."""
    return " ".join(sorted({normalise_address(address) for address in addresses}))


@page("/admin/pharmacies/{number}/exempt", "administer")
async def exempt_pharmacy(visit: Visit) -> Response:
    """Declare an exemption. It begins with the first missing day, unless the administrator says otherwise."""
    pharmacy = await _pharmacy(visit)
    form = Form(
        visit,
        Choice("exemption", "Reason", options=_EXEMPTIONS, errors={"missing": "Choose why it need not report."}),
        Date("from_on", "First day", hint="", errors={"missing": "Enter the first day of the exemption."}),
        Date(
            "to_on",
            "Last day",
            hint="A temporary closing needs one. Other exemptions may have no end.",
            is_optional=True,
        ),
        button="Exempt",
        initial={"from_on": pharmacy.missing_from or visit.today},
    )
    if form.is_valid and form.values["to_on"] and form.values["to_on"] < form.values["from_on"]:
        form.fail("The last day cannot be before the first day.", "to_on")
    if form.is_valid and not form.values["to_on"] and form.values["exemption"] == "temporarily_closed":
        form.fail("Enter the last day on which it is closed.", "to_on")
    if await form.send(DispenserExemptionDeclared, dispenser=pharmacy.number):
        return _done(visit, pharmacy, "The exemption is recorded.")
    advice = "While it is exempt, it owes no reports and gets no reminders. It can still report."
    return _ask(visit, pharmacy, form, "Exempt or close temporarily", advice)


@page("/admin/pharmacies/{number}/end-exemption", "administer")
async def end_exemption(visit: Visit) -> Response:
    """End the exemptions of a dispenser."""
    pharmacy = await _pharmacy(visit)
    errors = {"missing": "Enter the last day of the exemption.", "no_exemption": "No exemption lasts beyond this day."}
    day = Date("ended_on", "Last day of the exemption", hint="", errors=errors)
    form = Form(visit, day, button="End exemption", initial={"ended_on": visit.today})
    if await form.send(DispenserExemptionEnded, dispenser=pharmacy.number):
        return _done(visit, pharmacy, f"It must report again after {wording.day(form.values['ended_on'])}.")
    return _ask(visit, pharmacy, form, "End exemption", "It must report what it dispenses after this day.")


@page("/admin/pharmacies/{number}/close", "administer")
async def close_pharmacy(visit: Visit) -> Response:
    """Record or correct the day on which a dispenser closes."""
    pharmacy = await _pharmacy(visit)
    errors = {
        "missing": "Enter the last day on which it dispenses.",
        "in_the_future": "To stop asking for reports, enter today or an earlier day.",
    }
    stops = Checkbox(
        "stops_reminders",
        "Stop asking for the missing reports",
        hint="Choose this if nobody is left to send them. Those fills stay missing from histories.",
        is_optional=True,
    )
    day = Date("closed_on", "Last day of dispensing", hint="", errors=errors)
    is_owing = pharmacy.missing_from is not None or pharmacy.stops_reminders
    form = Form(
        visit, day, *([stops] if is_owing else []), button="Close pharmacy", initial=dict(pharmacy), is_dangerous=True
    )
    if await form.send(DispenserClosed, dispenser=pharmacy.number):
        return _done(visit, pharmacy, "The closing is recorded.")
    advice = (
        "This is for a pharmacy that closes for good. For a break, go back and choose “Exempt or close temporarily”. "
        "It must report up to its last day. Its records are kept, and its contacts can still report."
    )
    return _ask(visit, pharmacy, form, "Close pharmacy", advice)


async def _pharmacy(visit: Visit) -> ListedDispenser:
    return await visit.read_one("dispensers", ListedDispenser, visit.path["number"])


async def _files_of(visit: Visit, number: str) -> Sequence[UncorrectedFile]:
    if not _NUMBER.fullmatch(number):
        return ()
    found = await visit.read_list("uncorrected_files", search=number)
    return [item for item in found.items if isinstance(item, UncorrectedFile)]


def _ask(visit: Visit, pharmacy: ListedDispenser, form: Form, title: str, advice: str) -> Response:
    back = (pharmacy.name, f"/admin/pharmacies/{pharmacy.number}")
    return visit.render("dispensers/act.html", title, form=form, pharmacy=pharmacy, advice=advice, back=back)


def _done(visit: Visit, pharmacy: ListedDispenser, notice: str) -> Response:
    return visit.redirect(f"/admin/pharmacies/{pharmacy.number}", notice)
