"""Let administrators maintain the register of dispensers: find, add and view them."""

import re
from collections.abc import Sequence
from typing import Any, Final

from starlette.exceptions import HTTPException
from starlette.responses import Response

from frontends.portal.fields import Choice, Text
from frontends.portal.forms import Form
from frontends.portal.pages.administrators._pharmacy_forms import (
    CONTACT_PROBLEMS,
    DETAIL_FIELDS,
    EXEMPTIONS,
    FACILITIES,
    FIELD_BY_LENGTH,
    KINDS,
    TYPE_FIELDS,
    load_pharmacy,
    validate_details,
)
from frontends.portal.pages.dispensers.dispenser_request import read_registration_request
from frontends.portal.request_context import RequestContext
from frontends.portal.routing import page
from messages.dispenser import (
    DispenserRegistered,
)
from messages.list import ListedTicket
from messages.lists.dispensers import ListedSender, UncorrectedFile

_BACK: Final = ("Pharmacies", "/admin/pharmacies")
_STATES: Final = {"all": "All", "late": "Delinquent", "errors": "With open errors"}
_NUMBER: Final = re.compile(r"[A-Z0-9]{7,10}")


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
        "dispensers/find.html", "Pharmacies", form=form, found=rows, states=_STATES, state=state, kinds=KINDS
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
    number_field = FIELD_BY_LENGTH.get(len(number), "")
    initial: dict[str, Any] = {"facility": "none", "submitters": rejected_senders, number_field: number}
    ticket = None
    if ticket_number := context.request.query_params.get("ticket"):
        # As support staff, the user may read any ticket.
        ticket = await context.read_one("open_tickets", ListedTicket, ticket_number, acting="staff")
        initial |= read_registration_request(ticket)
    fields = [*TYPE_FIELDS, *DETAIL_FIELDS, *([senders_field] if options else [])]
    form = Form(context, *fields, button="Add pharmacy", suggested=initial, depends_on={})
    submitters = [portal_login, *(form.values.get("submitters") or ())]
    # With ``is_new``, a number that is already registered is rejected instead of having its data replaced.
    if answer := await form.send(DispenserRegistered, **validate_details(form), submitters=submitters, is_new=True):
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
        pharmacy = await load_pharmacy(context)
    except HTTPException:
        if files:
            return context.redirect(f"/admin/pharmacies/new?number={number}")
        raise
    return context.render(
        "dispensers/one.html",
        pharmacy.name,
        pharmacy=pharmacy,
        files=files,
        kinds=KINDS,
        facilities=FACILITIES,
        exemptions=EXEMPTIONS,
        contact_problems=CONTACT_PROBLEMS,
        back=_BACK,
    )


async def _load_uncorrected_files(context: RequestContext, number: str) -> Sequence[UncorrectedFile]:
    """Return the files that have open errors under this dispenser number."""
    if not _NUMBER.fullmatch(number):
        return ()
    rows = await context.read_list("uncorrected_files", search=number)
    return [item for item in rows.items if isinstance(item, UncorrectedFile)]
