"""Let administrators record the lists on which law enforcement agencies name the people who may get an account."""

import re
from dataclasses import dataclass
from typing import Any, Final, override

from pydantic import ValidationError
from starlette.responses import Response

from frontends.portal.fields import Checkbox, Date, Group, Mistake, Text
from frontends.portal.form_data import FormData
from frontends.portal.forms import Form
from frontends.portal.request_context import RequestContext
from frontends.portal.routing import page
from messages.approval import ApprovalAgencyListReceived, ListedPerson
from messages.errors import Invalid
from messages.files.tables import Layout, Table
from messages.lists.investigators import ListedAgency

_SEPARATORS: Final = " \t,;<>"
_LAYOUTS: Final = [
    Layout("a list of people", required=(*name, address))
    for name in (("first name", "last name"), ("name",), ("full name",))
    for address in ("e-mail", "e-mail address")
]
"""The header rows that are recognized in a pasted table: one or two name columns, and an email column."""
_BACK: Final = ("Agencies", "/admin/agencies")


@dataclass(frozen=True, kw_only=True)
class _PeopleField(Text):
    """A text area with one name and email address per line. A table pasted with its header row works too."""

    @override
    def read(self, posted: FormData) -> Any:
        """Return the people, or None if the field is empty."""
        # The final newline tells the table reader that the last line was not cut off.
        lines = f"{posted.get(self.name)}\n".splitlines(keepends=True)
        numbered_lines = [
            (line_number, line.strip()) for line_number, line in enumerate(lines, 1) if line.strip().strip(_SEPARATORS)
        ]
        try:
            table = Table(lines, _LAYOUTS)
        except Invalid:  # There is no header row.
            return [_parse_person_line(line_number, line) for line_number, line in numbered_lines] or None
        # The field is prefilled with the current list, so there may be people above a pasted table.
        people = [
            _parse_person_line(line_number, line)
            for line_number, line in numbered_lines
            if line_number < table.header_line and "@" in line
        ]
        try:
            for line_number, (*name_cells, address), is_well_formed in table:
                name = " ".join(name_cells) if is_well_formed else ""  # An empty name is reported as an error.
                people.append(_build_person(line_number, name, address))
        except Invalid as error:
            raise Mistake(error.text.capitalize()) from None
        return people or None


def _parse_person_line(line_number: int, line: str) -> ListedPerson:
    """Parse a line with an email address, and a name either before or after it."""
    address = next((word for word in re.split(f"[{_SEPARATORS}]", line) if "@" in word), "")
    before, _, after = line.partition(address) if address else ("", "", "")
    names = [name for part in (before, after) if (name := part.strip(_SEPARATORS + '"'))]
    # Without a header, a third column has no meaning.
    return _build_person(line_number, names[0] if len(names) == 1 else "", address)


def _build_person(line_number: int, name: str, address: str) -> ListedPerson:
    name = " ".join(name.split())
    mistake = Mistake(
        f"Line {line_number} must contain a name followed by one email address, for example: Kim Lee, kim.lee@example.org"
    )
    if not name or "@" in name:  # A second person on the line would be lost.
        raise mistake
    try:
        return ListedPerson(name=name, email=address)
    except ValidationError:
        raise mistake from None


@page("/admin/agencies", "administer")
async def list_agencies(context: RequestContext) -> Response:
    """List the agencies that have sent a list."""
    return context.render("enforcement/agencies.html", "Agencies", agencies=await context.read_list("agencies"))


@page("/admin/agencies/new", "administer")
async def record_first_list(context: RequestContext) -> Response:
    """Record the first list of a new agency."""
    return await _record_list(context, None)


@page("/admin/agencies/{agency}", "administer")
async def show_agency(context: RequestContext) -> Response:
    """Show who is on an agency's list, and who still needs the training."""
    agency = await context.read_one("agencies", ListedAgency, context.path["agency"])
    return context.render("enforcement/agency.html", agency.agency, agency=agency, back=_BACK)


@page("/admin/agencies/{agency}/list", "administer")
async def record_newer_list(context: RequestContext) -> Response:
    """Record a newer list. The form is prefilled with the current one."""
    return await _record_list(context, await context.read_one("agencies", ListedAgency, context.path["agency"]))


async def _record_list(context: RequestContext, current_agency: ListedAgency | None) -> Response:
    """Show and send the form for a list. ``current_agency`` is None for an agency's first list."""
    name_field = Text(
        "agency",
        "Agency name",
        hint="Enter the full name as it appears on the agency's letterhead.",
        errors={
            "agency_exists": "This agency already has a roster. To update it, select the agency on the Agencies page."
        },
    )
    form = Form(
        context,
        *([] if current_agency else [name_field]),
        _PeopleField(
            "persons",
            "Roster members",
            rows=10,
            is_optional=current_agency is not None,
            hint="Enter one person per line: name, then email address. You can paste from a spreadsheet, with or "
            "without the header row.",
            errors={"too_long": "This roster is too long. A roster can include up to 2,000 people."},
        ),
        Group(
            "Roster provided by",
            Text("official_name", "Name of agency head", hint="For example, the chief of police."),
            Text("official_title", "Title of agency head"),
            Date("sent_on", "Roster date", hint="The date the agency sent the roster."),
        ),
        # The user must check this box to submit the form.
        Checkbox("is_whole", "This is the complete roster, and it replaces any previous roster", is_sent=False),
        button="Save roster",
        initial=_get_initial_values(current_agency) if current_agency else {},
        suggested={"sent_on": context.today},
        depends_on={},
    )
    # An existing agency keeps its name, and its new list may be empty.
    fixed_fields: dict[str, Any] = (
        {"agency": current_agency.agency, "persons": form.values.get("persons") or ()}
        if current_agency
        else {"is_new": True}
    )
    if await form.send(ApprovalAgencyListReceived, **fixed_fields):
        notice = (
            "The roster has been saved. Pending registrations from its members can now be processed. "
            "Users who are not on it keep their accounts, but cannot retrieve reports until you confirm their eligibility."
        )
        return context.redirect(
            f"/admin/agencies/{current_agency.agency_id}" if current_agency else "/admin/agencies", notice
        )
    title = f"Update the roster for {current_agency.agency}" if current_agency else "Add an agency roster"
    return context.render("form.html", title, form=form, back=_BACK)


def _get_initial_values(agency: ListedAgency) -> dict[str, str]:
    people = "\n".join(f"{member.name}, {member.email}" for member in agency.members or () if member.dropped_on is None)
    return {"persons": people, "official_name": agency.official_name, "official_title": agency.official_title}
