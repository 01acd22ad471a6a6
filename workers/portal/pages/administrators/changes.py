"""Administrators decide on new roles, further DEA numbers and new addresses, and two of them correct an account's numbers."""

from __future__ import annotations

from typing import Final, get_args

from starlette.responses import Response

from messages.account import AccountChangeDecided, AccountCorrected, RemovableNumber
from messages.list import ListedRegistration
from messages.lists.accounts import ListedAccount, ListedChange
from workers.portal import documents
from workers.portal.fields import Checkbox, Choice, Field, Text
from workers.portal.forms import Form
from workers.portal.pages.administrators.registrations import Act, verdicts
from workers.portal.pages.applicants import registration_parts as parts
from workers.portal.pages.clinicians import role_requests
from workers.portal.request_context import Visit
from workers.portal.routing import page

_LIST: Final = "/admin/changes"
_CHECKED: Final = {
    "role": "I have verified that this user is eligible for the new role",
    "dea_number": "I have verified that this number is registered to this user",
    "address": "I have verified myself that this user asked for the new address",
    "numbers": "I have verified myself that the corrected numbers are right for this user",
}
_NUMBERS: Final = ("license_number", "dea_number", "csp_number", *get_args(RemovableNumber))
_CONFIRMED: Final = "The numbers of the closed account belong to this person"
_NEEDS_SECOND: Final = (
    "The numbers change when a second administrator approves under “Account changes”. Then we tell the user."
)
CORRECTION_REASON: Final = Text(
    "reason",
    "Reason",
    hint="The user reads this in the e-mail, and it stays in the account’s history.",
    rows=3,
    errors={"missing": "Say why you correct the account."},
)


@page(_LIST, "administer")
async def waiting_changes(visit: Visit) -> Response:
    """List all open requests."""
    return visit.render("accounts/changes.html", "Account changes", found=await visit.read_list("changes"))


@page(_LIST + "/{account_id}", "administer", file_bytes_max=lambda _: documents.BYTES_MAX)
async def decide_changes(visit: Visit) -> Response:
    """Show the requests of one account, with all that can be done about them."""
    account = await visit.read_one("accounts", ListedAccount, visit.path["account_id"])
    registration = await visit.read_one("registrations", ListedRegistration, account.account_id)
    requests, here = account.requests or (), visit.request.url.path
    lacks_documents = any(map(role_requests.lacks_documents, requests))
    upload = role_requests.upload_form(visit, registration, requests) if lacks_documents else None
    if await parts.is_uploaded(visit, upload, registration):
        return visit.redirect(here, "The document is added. Now accept it, or report a problem.")
    acts = [act for request in requests for act in _decisions(visit, request)]
    for form, kind, fields, notice in verdicts(visit, parts.current_documents(registration), "user"):
        acts.append((form, kind, fields | {"registration_id": registration.registration_id}, notice))
    for form, kind, fields, notice in acts:
        if await form.send(kind, **fields):
            is_last = kind is AccountChangeDecided and len(requests) == 1
            return visit.redirect(_LIST if is_last else here, notice)
    if visit.posted.get("_form") and not any(form.errors for form in visit.forms):
        return visit.redirect(here, "That request was decided, withdrawn or replaced. This is what waits now.")
    return visit.render(
        "accounts/decide_changes.html",
        f"Changes for {account.first_name} {account.last_name}",
        account=account,
        registration=registration,
        forms={form.name: form for form, *_ in acts},
        lacks_documents=lacks_documents,
        upload=upload,
        parts=parts,
        back=("Account changes", _LIST),
    )


def _decisions(visit: Visit, request: ListedChange) -> list[Act]:
    checks: list[Field] = [Checkbox("checked", _CHECKED[request.what], is_sent=False)]
    if any(warning.code == "closed_account" for warning in request.warnings):
        checks.append(Checkbox("numbers_confirmed", _CONFIRMED))
    approve = Form(visit, *checks, name=f"approve-{request.change_id}", button="Approve")
    if request.what == "numbers":
        hint, approved, rejected = "This stays in the account’s history.", "The numbers are corrected.", "Rejected."
    else:
        hint, approved = "The user reads this in the e-mail.", "Approved. The user gets an e-mail."
        rejected = "Rejected. The user gets your reason by e-mail."
    reason = Text("reason", "Reason", hint=hint, rows=3, errors={"missing": "Say why you reject the change."})
    reject = Form(visit, reason, name=f"reject-{request.change_id}", button="Reject change", is_dangerous=True)
    about = {"account_id": request.account_id, "change_id": request.change_id}
    return [
        (approve, AccountChangeDecided, about | {"decision": "approve"}, approved),
        (reject, AccountChangeDecided, about | {"decision": "reject"}, rejected),
    ]


@page("/admin/accounts/{account_id}/numbers", "administer")
async def correct_numbers(visit: Visit) -> Response:
    """Ask a second administrator to correct or remove the numbers of an account."""
    account = await visit.read_one("accounts", ListedAccount, visit.path["account_id"])
    approved = (await visit.read_one("registrations", ListedRegistration, account.account_id)).form
    held = {f"{number.credential}_number": number.number for number in account.credentials if not number.is_further}
    known = {name: getattr(approved, name) or held.get(name) for name in _NUMBERS}
    errors = {
        "number_in_use": "Another open account has this number. Correct or close that account first.",
        "missing": "This number cannot be removed. Enter the right one, or close the account.",
    }
    fields: list[Field] = [
        Text(
            name,
            parts.LABELS[name],
            is_short=True,
            is_optional=not value or name in get_args(RemovableNumber),
            errors=errors,
        )
        for name, value in known.items()
    ]
    if further := {number.number: number.number for number in account.credentials if number.is_further}:
        label = "Further DEA numbers to remove"
        fields.append(Choice("removed_dea_numbers", label, options=further, is_multiple=True, is_optional=True))
    unconfirmed = "A closed account under another name had this number. Check whose it is, then confirm it here."
    form = Form(
        visit,
        *fields,
        Checkbox(
            "numbers_confirmed",
            "If a closed account had one of these numbers: I have verified that it is this user’s",
            is_optional=True,
            errors={"numbers_not_confirmed": unconfirmed},
        ),
        CORRECTION_REASON,
        button="Send for approval",
        initial=known,
        errors={"nothing_changed": "You have not changed a number."},
    )
    removed = [name for name, value in known.items() if value and not form.values.get(name)]
    form.values = {name: value for name, value in form.values.items() if name not in known or value != known[name]}
    home = f"/admin/accounts/{account.account_id}"
    if answer := await form.send(AccountCorrected, account_id=account.account_id, removed=removed):
        if not answer.result:
            return visit.redirect(home, "The numbers are confirmed.")
        return visit.redirect(f"{_LIST}/{account.account_id}", f"Nothing has changed yet. {_NEEDS_SECOND}")
    name = f"{account.first_name} {account.last_name}"
    lead = (
        f"The numbers decide which prescriptions count as those of {name}, and who can search in that name from a "
        f"health record system. {_NEEDS_SECOND} To remove an optional number, empty its field."
    )
    if any(request.what == "numbers" for request in account.requests or ()):
        lead += " Another correction is waiting, and yours replaces it."
    return visit.render("form.html", "Correct numbers", form=form, lead=lead, back=(name, home))
