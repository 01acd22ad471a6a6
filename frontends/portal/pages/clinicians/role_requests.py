"""Let a user request a new role or an additional DEA number, and follow the request.

A new role reuses the questions and the document upload of the registration with which the account was created.
"""

from dataclasses import replace
from typing import Final
from urllib.parse import urlencode

from starlette.responses import Response

from frontends.portal import documents
from frontends.portal.fields import Choice, Field, Group, Hidden, Text
from frontends.portal.forms import Form
from frontends.portal.pages.applicants import registration_parts as parts
from frontends.portal.request_context import RequestContext
from frontends.portal.routing import page
from messages.account import AccountChangeWithdrawn, AccountDeaNumberRequested, AccountRoleRequested
from messages.list import ListedRegistration
from messages.lists.accounts import ListedAccount, ListedChange
from messages.lists.programme import ListedProgramme, OfferedRole
from messages.values.typed import normalize_identifier

_BACK: Final = ("My account", "/account")
_REQUESTS_PATH: Final = "/account/changes"
_SENT: Final = (
    "Your request has been submitted. Your access will not change while it is pending. We will email you the decision."
)
_IN_USE: Final = (
    "This number is associated with another account. Please check it for typos. If it is yours, contact the program "
    "office."
)
_IDENTITY_FIELDS: Final = frozenset({"first_name", "middle_name", "last_name", "date_of_birth"})
_UNIQUE_NUMBER_FIELDS: Final = frozenset({"dea_number", "institution_dea_suffix", "npi"})


def _list_requestable_roles(context: RequestContext, programme: ListedProgramme) -> list[OfferedRole]:
    """Return the roles that this user can ask for. Nobody becomes an administrator this way, and none leaves that role."""
    # The step "authorisation" is the program manager's authorization, which privileged roles need.
    roles = [role for role in programme.roles if role.group != "System Admin" and "authorisation" not in role.steps]
    others = [role for role in roles if role.name != context.user.role]
    if len(others) == len(roles):  # The user's own role is not among them, so it is an administrator's.
        return []
    return sorted(others, key=lambda role: (role.group, role.name))


def _format_role(role: OfferedRole) -> str:
    """Return the role's name. One that requires being on a law enforcement agency's list is prefixed with its group."""
    return f"{role.group}: {role.name}" if "agency_list" in role.steps else role.name


@page("/account/role", "account")
async def choose_role(context: RequestContext) -> Response:
    """Ask for the new role, which decides the questions."""
    programme = await parts.load_programme(context)
    options = {role.name: _format_role(role) for role in _list_requestable_roles(context, programme)}
    if not options:
        return context.redirect(
            "/account",
            "The role of an administrator account cannot be changed. To use another role, please register for a "
            "separate account.",
        )
    form = Form(context, Choice("role", "New role", options=options, errors={"missing": "Select your new role."}))
    if form.is_valid:
        return context.redirect("/account/role/details?" + urlencode({"role": form.values["role"]}))
    lead = "You will keep your current access while the program office reviews your request."
    return context.render("form.html", "Request a role change", form=form, lead=lead, back=_BACK)


@page("/account/role/details", "account")
async def request_role(context: RequestContext) -> Response:
    """Ask the new role's registration questions, except for the name and date of birth, which stay as approved."""
    offered = _list_requestable_roles(context, await parts.load_programme(context))
    role = next((role for role in offered if role.name == context.request.query_params.get("role")), None)
    if role is None:
        return context.redirect("/account/role")
    account = await context.read_one("account", ListedAccount)
    registration = await _load_registration(context)
    identity = registration.form.model_dump(include=set(_IDENTITY_FIELDS), exclude_none=True)
    questions = _build_questions(role, identity, is_delegate="delegate" in context.user.rights)
    initial = _build_initial_values(account, registration, role)
    form = Form(context, *questions, button="Submit request", initial=initial, depends_on={})
    # The inputs are named ``applicant.*``, so this is the new registration form: the answers and the unchanged identity.
    applicant = form.message_fields().get("applicant", {}) | identity
    if await form.send(AccountRoleRequested, change_id=context.new_id(), role=role.name, applicant=applicant):
        return context.redirect(_REQUESTS_PATH, _SENT)
    lead = (
        f"You are requesting the following role: {_format_role(role)}. Please review the information below and update "
        "anything that has changed."
    )
    return context.render(
        "form.html", "Role change details", form=form, lead=lead, back=("Choose another role", "/account/role")
    )


def _build_initial_values(
    account: ListedAccount, registration: ListedRegistration, role: OfferedRole
) -> dict[str, object]:
    """Return the approved registration's answers, updated with the account's current values."""
    values = registration.form.model_dump()
    values |= {"phone": account.phone, "employer_name": account.facility, "specialty": account.specialty}
    values["ncpdp"] = account.ncpdp
    for credential in account.credentials:
        if not credential.is_further:  # Additional DEA numbers are not on the form.
            values[f"{credential.credential}_number"] = credential.number
    # The account stores numbers without punctuation. Show the user's own spelling if the number is unchanged.
    for name in ("license_number", "csp_number"):
        spelling = getattr(registration.form, name)
        if spelling and normalize_identifier(spelling) == values[name]:
            values[name] = spelling
    if "institution_dea_number" not in role.fields:  # A hospital's suffix does not apply to a personal DEA number.
        del values["institution_dea_suffix"]
    return {f"applicant.{name}": value for name, value in values.items()}


def _build_questions(role: OfferedRole, identity: dict[str, object], *, is_delegate: bool) -> list[Field | Group]:
    """Return the role's form fields without those in ``identity``. A current delegate need not name a supervisor again."""
    questions: list[Field | Group] = []
    for group in parts.build_role_fields(role):
        fields = [_adapt_errors(field) for field in group.fields if _is_question_needed(field, identity)]
        if fields:
            questions.append(Group(group.legend, *fields))
    if "supervisor" in role.steps:
        questions.append(replace(parts.SUPERVISORS_FIELD, is_optional=is_delegate))
    return questions


def _is_question_needed(field: Field, identity: dict[str, object]) -> bool:
    name = field.name.removeprefix("applicant.")
    return name not in identity and name != "middle_name"


def _adapt_errors(field: Field) -> Field:
    """Replace the advice to sign in, which is for applicants."""
    is_unique_number = field.name.removeprefix("applicant.") in _UNIQUE_NUMBER_FIELDS
    return replace(field, errors={**field.errors, "number_in_use": _IN_USE}) if is_unique_number else field


@page("/account/dea-number", "account")
async def request_dea_number(context: RequestContext) -> Response:
    """Ask for a further DEA number."""
    number = Text(
        "dea_number",
        "DEA number",
        hint="Two letters followed by seven digits.",
        is_short=True,
        errors={"number_in_use": _IN_USE, "missing": "Enter the DEA number."},
    )
    form = Form(context, number, button="Submit request")
    if await form.send(AccountDeaNumberRequested, change_id=context.new_id()):
        return context.redirect(_REQUESTS_PATH, _SENT)
    lead = (
        "This will not replace any DEA number already on your account. Once the new number is approved, prescriptions written "
        "under it will also be attributed to you."
    )
    return context.render("form.html", "Add a DEA number", form=form, lead=lead, back=_BACK)


@page(_REQUESTS_PATH, "account", file_bytes_max=lambda _: documents.BYTES_MAX)
async def own_requests(context: RequestContext) -> Response:
    """Show what waits for a decision. Take the documents for a new role, or withdraw a request."""
    requests = (await context.read_one("account", ListedAccount)).requests or ()
    withdrawal = Form(context, Hidden("change_id"), name="withdraw", depends_on={})
    if await withdrawal.send(AccountChangeWithdrawn):
        return context.redirect("/account", "The change request has been canceled.")
    upload = None
    if any(map(lacks_documents, requests)):
        registration = await _load_registration(context)
        upload = build_role_upload_form(context, registration, requests)
        if await parts.process_upload(context, upload, registration):
            return context.redirect(
                _REQUESTS_PATH, "Your document has been received. The program office will review it."
            )
    office = (await parts.load_programme(context)).office if upload else None
    return context.render(
        "accounts/own_changes.html",
        "Pending changes",
        requests=requests,
        upload=upload,
        office=office,
        back=_BACK,
    )


def lacks_documents(request: ListedChange) -> bool:
    """Return whether a request waits for identity documents, or for their acceptance."""
    return any(requirement.field.startswith("documents.") for requirement in request.needs)


def build_role_upload_form(
    context: RequestContext, registration: ListedRegistration, requests: tuple[ListedChange, ...]
) -> Form | None:
    """Return the registration's form for a document, which a request for a new role opens again."""
    needs = tuple(requirement for request in requests for requirement in request.needs)
    # The upload form exists only for a pending registration, so it gets a copy that looks like one.
    reopened = registration.model_copy(update={"state": "documents", "needs": needs, "verified_at": registration.since})
    return parts.build_upload_form(context, reopened, button="Upload document")


async def _load_registration(context: RequestContext) -> ListedRegistration:
    """Return the user's own registration. ``acting`` makes the request identify the user as its applicant."""
    return await context.read_one("registration", ListedRegistration, acting="applicant")
