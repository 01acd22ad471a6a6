"""A user asks for a new role or a further DEA number, and follows the request."""

from __future__ import annotations

from dataclasses import replace
from typing import Final
from urllib.parse import urlencode

from starlette.responses import Response

from messages.account import AccountChangeWithdrawn, AccountDeaNumberRequested, AccountRoleRequested
from messages.list import ListedRegistration
from messages.lists.accounts import ListedAccount, ListedChange
from messages.lists.programme import ListedProgramme, OfferedRole
from messages.values.typed import plain_number
from workers.portal import documents
from workers.portal.fields import Choice, Field, Group, Hidden, Text
from workers.portal.forms import Form
from workers.portal.pages.applicants import registration_parts as parts
from workers.portal.request_context import Visit
from workers.portal.routing import page

_BACK: Final = ("My account", "/account")
_REQUESTS: Final = "/account/changes"
_SENT: Final = "We have your request. Your access stays as it is, and we will e-mail you the decision."
_IN_USE: Final = "Another account has this number. Check it. If it is yours, contact the program office."
_PERSON: Final = frozenset({"first_name", "middle_name", "last_name", "date_of_birth"})
_NUMBERS: Final = frozenset({"dea_number", "institution_dea_suffix", "npi"})


def _offered(visit: Visit, programme: ListedProgramme) -> list[OfferedRole]:
    """Return the roles that this user can ask for. Nobody becomes an administrator this way, and none leaves that role."""
    roles = [role for role in programme.roles if role.group != "System Admin" and "authorisation" not in role.steps]
    others = [role for role in roles if role.name != visit.user.role]
    return sorted(others, key=lambda role: (role.group, role.name)) if len(others) < len(roles) else []


def _label(role: OfferedRole) -> str:
    return f"{role.group}: {role.name}" if "agency_list" in role.steps else role.name


@page("/account/role", "account")
async def choose_role(visit: Visit) -> Response:
    """Ask for the new role, which decides the questions."""
    options = {role.name: _label(role) for role in _offered(visit, await parts.programme_of(visit))}
    if not options:
        return visit.redirect("/account", "An administrator’s account keeps its role. Register again for another one.")
    form = Form(visit, Choice("role", "New role", options=options, errors={"missing": "Choose your new role."}))
    if form.is_valid:
        return visit.redirect("/account/role/details?" + urlencode({"role": form.values["role"]}))
    lead = "You keep your present access until the program office has decided."
    return visit.render("form.html", "Ask for a new role", form=form, lead=lead, back=_BACK)


@page("/account/role/details", "account")
async def request_role(visit: Visit) -> Response:
    """Ask the questions of the role's registration, except who the user is."""
    offered = _offered(visit, await parts.programme_of(visit))
    role = next((role for role in offered if role.name == visit.request.query_params.get("role")), None)
    if role is None:
        return visit.redirect("/account/role")
    account, approved = await visit.read_one("account", ListedAccount), (await _registration(visit)).form
    person = approved.model_dump(include=set(_PERSON), exclude_none=True)
    known = approved.model_dump() | {"phone": account.phone, "employer_name": account.facility}
    known["specialty"] = account.specialty
    known |= {f"{held.credential}_number": held.number for held in account.credentials if not held.is_further}
    for name in ("license_number", "csp_number"):
        spelling = getattr(approved, name)
        if spelling and plain_number(spelling) == known[name]:  # The account has its numbers without punctuation.
            known[name] = spelling
    if "institution_dea_number" not in role.fields:  # the hospital's suffix does not belong to a number of one's own
        del known["institution_dea_suffix"]
    questions: list[Field | Group] = [
        Group(group.legend, *fields)
        for group in parts.questions(role)
        if (fields := [_for_user(field) for field in group.fields if _is_asked(field, person)])
    ]
    if "supervisor" in role.steps:
        questions.append(replace(parts.SUPERVISORS, is_optional="delegate" in visit.user.rights))
    form = Form(
        visit, *questions, button="Send request", initial={f"applicant.{name}": value for name, value in known.items()}
    )
    applicant = form.message_fields().get("applicant", {}) | person
    if await form.send(AccountRoleRequested, change_id=visit.new_id(), role=role.name, applicant=applicant):
        return visit.redirect(_REQUESTS, _SENT)
    lead = f"You are asking for the role {_label(role)}. Check each answer, and change what is new."
    return visit.render(
        "form.html", "Your new role", form=form, lead=lead, back=("Choose another role", "/account/role")
    )


def _is_asked(field: Field, person: dict[str, object]) -> bool:
    name = field.name.removeprefix("applicant.")
    return name not in person and name != "middle_name"


def _for_user(field: Field) -> Field:
    """Replace the advice to sign in, which is for applicants."""
    has_owner = field.name.removeprefix("applicant.") in _NUMBERS
    return replace(field, errors={**field.errors, "number_in_use": _IN_USE}) if has_owner else field


@page("/account/dea-number", "account")
async def request_dea_number(visit: Visit) -> Response:
    """Ask for a further DEA number."""
    number = Text(
        "dea_number", "DEA number", hint="Two letters and seven digits.", is_short=True,
        errors={"number_in_use": _IN_USE, "missing": "Enter the DEA number."},
    )  # fmt: skip
    form = Form(visit, number, button="Send request")
    if await form.send(AccountDeaNumberRequested, change_id=visit.new_id()):
        return visit.redirect(_REQUESTS, _SENT)
    lead = "You keep your present numbers. After the approval, prescriptions under the new one count as yours too."
    return visit.render("form.html", "Add a DEA number", form=form, lead=lead, back=_BACK)


@page(_REQUESTS, "account", file_bytes_max=lambda _: documents.BYTES_MAX)
async def own_requests(visit: Visit) -> Response:
    """Show what waits for a decision. Take the documents for a new role, or withdraw a request."""
    requests = (await visit.read_one("account", ListedAccount)).requests or ()
    withdrawal = Form(visit, Hidden("change_id"), name="withdraw")
    if await withdrawal.send(AccountChangeWithdrawn):
        return visit.redirect("/account", "The change will not be made.")
    upload = None
    if any(map(lacks_documents, requests)):
        registration = await _registration(visit)
        upload = upload_form(visit, registration, requests)
        if await parts.is_uploaded(visit, upload, registration):
            return visit.redirect(_REQUESTS, "We have the document. The program office will check it.")
    office = (await parts.programme_of(visit)).office if upload else None
    facts = {"requests": requests, "upload": upload, "office": office}
    return visit.render("accounts/own_changes.html", "Changes that wait for a decision", **facts, back=_BACK)


def lacks_documents(request: ListedChange) -> bool:
    """Return whether a request waits for identity documents, or for their acceptance."""
    return any(need.field.startswith("documents.") for need in request.needs)


def upload_form(visit: Visit, registration: ListedRegistration, requests: tuple[ListedChange, ...]) -> Form | None:
    """Return the registration's form for a document, which a request for a new role opens again."""
    needs = tuple(need for request in requests for need in request.needs)
    reopened = registration.model_copy(update={"state": "documents", "needs": needs, "verified_at": registration.since})
    return parts.upload_form(visit, reopened, "Add document")


async def _registration(visit: Visit) -> ListedRegistration:
    return await visit.read_one("registration", ListedRegistration, acting="applicant")
