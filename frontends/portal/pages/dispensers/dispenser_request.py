"""Let a pharmacy or practice (a *dispenser*) ask the program office to register it. The request is a help desk ticket."""

import re
from typing import Final

from starlette.responses import Response

from frontends.portal.fields import Choice, Text
from frontends.portal.forms import Form
from frontends.portal.request_context import RequestContext, parse_result
from frontends.portal.routing import page
from messages.list import ListedTicket
from messages.results import NewTicket
from messages.ticket import TicketOpened
from messages.values.identifiers import dea_is_valid
from messages.values.typed import normalize_identifier

_DISPENSER_KINDS: Final = {
    "Pharmacy": "pharmacy",
    "Veterinarian": "veterinarian",
    "Other prescriber who dispenses": "practitioner",
}
_KIND_OPTIONS: Final = {label: label for label in _DISPENSER_KINDS}
_FIELDS: Final = (
    Text("subject", "Pharmacy or practice name", autocomplete="organization"),
    Choice("kind", "Dispenser type", options=_KIND_OPTIONS, is_sent=False),
    Text(
        "dea",
        "DEA number",
        hint="Leave blank only if you do not have a DEA number.",
        is_optional=True,
        is_short=True,
        is_sent=False,
    ),
    Text("requester_name", "Your name", autocomplete="name"),
    Text("requester_phone", "Phone number", type="tel", autocomplete="tel", is_short=True),
    Text(
        "requester_email",
        "Email address",
        type="email",
        autocomplete="email",
        hint="You will use this email address to sign in and submit data.",
    ),
)
_NO_DEA_NUMBER: Final = "none"
_DESCRIPTION: Final = re.compile(
    r"Please register (?P<name>.+) for reporting, with me as its contact\.\nKind: (?P<kind>.+)\nDEA number: (?P<dea>.+)"
)
"""Reads what ``_write_description`` writes. Stored tickets have this wording, so it must keep matching them."""


@page("/reports/register", "anyone")
async def ask_to_be_registered(context: RequestContext) -> Response:
    """Open a ticket with what an administrator needs to register a dispenser."""
    user = context.visitor  # This is None unless somebody is signed in.
    form = Form(
        context,
        *_FIELDS,
        button="Submit request",
        initial={"requester_name": user.name, "requester_email": user.address} if user else {},
    )
    name = form.values.get("subject")
    dea = normalize_identifier(form.values.get("dea") or "")
    if dea and not dea_is_valid(dea):
        form.fail("Enter a valid DEA number (two letters and seven digits), as shown on your DEA certificate.", "dea")
    description = _write_description(name, form.values.get("kind"), dea)
    # A ticket's ``category`` is its priority.
    if answer := await form.send(
        TicketOpened, ticket_id=context.new_id(), category="medium", subject=f"Register {name}", description=description
    ):
        number = parse_result(answer, NewTicket).number
        return context.redirect(
            "/help/sent",
            f"Your ticket number is {number}. Once you are registered, we will email you reporting instructions.",
        )
    lead = "The program office will register your pharmacy or practice and list you as its contact. You do not need an account."
    return context.render(
        "form.html", "Register to report", form=form, lead=lead, back=("How to report", "/reports/how")
    )


def _write_description(name: str | None, kind: str | None, dea: str) -> str:
    return f"Please register {name} for reporting, with me as its contact.\nKind: {kind}\nDEA number: {dea or _NO_DEA_NUMBER}"


def read_registration_request(ticket: ListedTicket) -> dict[str, str | None]:
    """Return a ticket's answers by the fields of ``dispenser.registered``. Any other ticket gives only its requester."""
    answers = {"contact_email": ticket.requester_email, "contact_phone": ticket.requester_phone}
    if description := _DESCRIPTION.fullmatch(ticket.description):
        answers["name"] = description["name"]
        answers["dispenser_kind"] = _DISPENSER_KINDS.get(description["kind"])
        answers["dea"] = None if description["dea"] == _NO_DEA_NUMBER else description["dea"]
    return answers
