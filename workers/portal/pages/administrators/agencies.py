"""The lists in which agencies name the people who may get an account."""

from __future__ import annotations

import re
from dataclasses import dataclass
from typing import Any, Final

from pydantic import ValidationError
from starlette.responses import Response

from messages.approval import ApprovalAgencyListReceived, ListedPerson
from messages.errors import Invalid
from messages.files.tables import Layout, Table
from messages.lists.investigators import ListedAgency
from workers.portal.fields import Checkbox, Date, Group, Mistake, Text
from workers.portal.form_data import Posted
from workers.portal.forms import Form
from workers.portal.request_context import Visit
from workers.portal.routing import page

_SEPARATORS: Final = " \t,;<>"
_LAYOUTS: Final = [
    Layout("a list of people", (*name, address))
    for name in (("first name", "last name"), ("name",), ("full name",))
    for address in ("e-mail", "e-mail address")
]
_BACK: Final = ("Agencies", "/admin/agencies")


@dataclass(frozen=True, kw_only=True)
class _People(Text):
    """One person a line, with name and address: typed, or pasted from an e-mail or a spreadsheet, also with its header."""

    def read(self, posted: Posted) -> Any:
        lines = f"{posted.get(self.name)}\n".splitlines(keepends=True)  # Typed text is never cut off.
        typed = [(number, line.strip()) for number, line in enumerate(lines, 1) if line.strip().strip(_SEPARATORS)]
        try:
            table = Table(lines, _LAYOUTS)
        except Invalid:
            return [_typed_person(number, line) for number, line in typed] or None
        # The box starts with the present list, so people may stand above a pasted table.
        people = [_typed_person(number, line) for number, line in typed if number < table.header_line and "@" in line]
        try:
            for number, (*name, address), is_whole in table:
                people.append(_person(number, " ".join(name) if is_whole else "", address))
        except Invalid as error:
            raise Mistake(error.text.capitalize()) from None
        return people or None


def _typed_person(number: int, line: str) -> ListedPerson:
    address = next((word for word in re.split(f"[{_SEPARATORS}]", line) if "@" in word), "")
    before, _, after = line.partition(address) if address else ("", "", "")
    names = [name for part in (before, after) if (name := part.strip(_SEPARATORS + '"'))]
    # Without a header, a third column has no meaning.
    return _person(number, names[0] if len(names) == 1 else "", address)


def _person(number: int, name: str, address: str) -> ListedPerson:
    name = " ".join(name.split())
    mistake = Mistake(f"Line {number} needs a name and then one e-mail address, as in: Kim Lee, kim.lee@example.org")
    if not name or "@" in name:  # a second person on the line would be lost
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
    name = Text("agency", "Name of the agency", hint="Its full name, as on its letterhead.")
    form = Form(
        visit,
        *([] if present else [name]),
        _People(
            "persons", "People on the list", rows=10, is_optional=present is not None,
            hint="One person a line: the name, then the e-mail address. You can paste from a spreadsheet, also with its header.",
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
