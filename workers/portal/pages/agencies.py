"""The lists in which agencies name the people who may get an account."""

from __future__ import annotations

import re
from dataclasses import dataclass
from typing import Any, Final

from pydantic import ValidationError
from starlette.responses import Response

from messages.approval import ApprovalAgencyListReceived, ListedPerson
from messages.lists.investigators import ListedAgency
from workers.portal.fields import Checkbox, Date, Group, Mistake, Text
from workers.portal.forms import Form
from workers.portal.posted import Posted
from workers.portal.routing import page
from workers.portal.visit import Visit

_SEPARATORS: Final = " \t,;<>"
_BACK: Final = ("Agencies", "/admin/agencies")


@dataclass(frozen=True, kw_only=True)
class _People(Text):
    """One person a line: the name, then the address, as typed or as pasted from a spreadsheet or an e-mail."""

    def read(self, posted: Posted) -> Any:
        lines = enumerate(posted.get(self.name).splitlines(), start=1)
        return [_person(number, line) for number, line in lines if line.strip(_SEPARATORS)] or None


def _person(number: int, line: str) -> ListedPerson:
    line = line.strip(_SEPARATORS)
    address = re.split(f"[{_SEPARATORS}]", line)[-1]
    name = " ".join(line.removesuffix(address).split()).strip(_SEPARATORS + '"')
    mistake = Mistake(f"Line {number} needs a name and then one e-mail address, as in: Kim Lee, kim.lee@example.org")
    if "@" in name:  # a second person on the line would be lost
        raise mistake
    try:
        return ListedPerson(name=name, email=address)
    except ValidationError:
        raise mistake from None


@page("/admin/agencies", "administer")
async def agencies(visit: Visit) -> Response:
    """List the agencies that have sent a list."""
    return visit.render("enforcement/agencies.html", "Agencies", agencies=await visit.read_list("agencies"))


@page("/admin/agencies/new", "administer")
async def first_list(visit: Visit) -> Response:
    """Record the list of a further agency."""
    return await _record_list(visit, None)


@page("/admin/agencies/{agency}", "administer")
async def one_agency(visit: Visit) -> Response:
    """Show who is on an agency's list, and who still needs the training."""
    agency = await visit.read_one("agencies", ListedAgency, visit.path["agency"])
    return visit.render("enforcement/agency.html", agency.agency, agency=agency, back=_BACK)


@page("/admin/agencies/{agency}/list", "administer")
async def later_list(visit: Visit) -> Response:
    """Record a newer list. The form begins with the present one."""
    return await _record_list(visit, await visit.read_one("agencies", ListedAgency, visit.path["agency"]))


async def _record_list(visit: Visit, present: ListedAgency | None) -> Response:
    name = Text("agency", "Name of the agency", hint="Applicants must write the same name on their form.")
    form = Form(
        visit,
        *([] if present else [name]),
        _People(
            "persons", "People on the list", rows=10, is_optional=present is not None,
            hint="One person a line: the name, then the e-mail address. You can paste two columns from a spreadsheet.",
        ),
        Group(
            "Who sent the list",
            Text("official_name", "Name of the highest-ranking official"),
            Text("official_title", "Their title"),
            Date("sent_on", "Date of the list"),
        ),
        Checkbox("is_whole", "This is the whole list, and it replaces any earlier one", is_sent=False),
        button="Save list",
        initial={"sent_on": visit.today} | (_answers(present) if present else {}),
    )  # fmt: skip
    known = {"agency": present.agency, "persons": form.values.get("persons") or ()} if present else {}
    if await form.send(ApprovalAgencyListReceived, **known):
        notice = (
            "The list is saved. Registrations that waited for it move on. Nobody loses an account by being left out."
        )
        return visit.redirect(f"/admin/agencies/{present.agency_id}" if present else "/admin/agencies", notice)
    title = f"Record a newer list of {present.agency}" if present else "Record an agency's list"
    return visit.render("form.html", title, form=form, back=_BACK)


def _answers(agency: ListedAgency) -> dict[str, str]:
    people = "\n".join(f"{one.name}, {one.email}" for one in agency.members or () if one.dropped_on is None)
    return {"persons": people, "official_name": agency.official_name, "official_title": agency.official_title}
