"""Let administrators decide requested account changes, and correct an account's numbers.

A change is a new role, an additional DEA number, a new email address or a correction of numbers. *Numbers* are
professional identifiers such as the license, DEA, NPI and CSP (state controlled substance) numbers. A correction needs
a second administrator's approval.
"""

from collections.abc import Iterable
from typing import Final, get_args

from starlette.responses import Response

from frontends.portal import documents
from frontends.portal.fields import Checkbox, Choice, Field, Text
from frontends.portal.forms import Form
from frontends.portal.pages.administrators.registrations import FormAction, build_document_actions
from frontends.portal.pages.applicants import registration_parts
from frontends.portal.pages.clinicians import role_requests
from frontends.portal.request_context import RequestContext
from frontends.portal.routing import page
from messages.account import AccountChangeDecided, AccountCorrected, RemovableNumber
from messages.list import ListedRegistration
from messages.lists.accounts import ListedAccount, ListedChange
from messages.values.typed import normalize_identifier

_LIST_PATH: Final = "/admin/changes"
_VERIFICATION_LABELS: Final = {
    "role": "I have verified that this user is eligible for the new role",
    "dea_number": "I have verified that this number is registered to this user",
    "address": "I have personally verified that this user requested the new email address",
    "numbers": "I have personally verified that the corrected numbers belong to this user",
}
"""The statement that the administrator must confirm, by the type of change."""
_NUMBER_FIELDS: Final = ("license_number", "dea_number", "csp_number", *get_args(RemovableNumber))
_NUMBERS_CONFIRMED_LABEL: Final = (
    "I have verified that the credential numbers on the closed account belong to this person"
)
_NEEDS_SECOND: Final = (
    "The correction will take effect when a second administrator approves it under “Account changes”. The user will "
    "then be notified."
)
CORRECTION_REASON: Final = Text(
    "reason",
    "Reason",
    hint="This will be included in the email to the user and saved in the account history.",
    rows=3,
    errors={"missing": "Enter the reason for the correction."},
)


@page(_LIST_PATH, "administer")
async def list_pending_changes(context: RequestContext) -> Response:
    """List all open requests."""
    return context.render("accounts/changes.html", "Account changes", found=await context.read_list("changes"))


@page(_LIST_PATH + "/{account_id}", "administer", file_bytes_max=lambda _: documents.BYTES_MAX)
async def decide_changes(context: RequestContext) -> Response:
    """Show the requests of one account, with all that can be done about them."""
    account = await context.read_one("accounts", ListedAccount, context.path["account_id"])
    registration = await context.read_one("registrations", ListedRegistration, account.account_id)
    requests = account.requests or ()
    current_path = context.request.url.path
    lacks_documents = any(map(role_requests.lacks_documents, requests))
    upload = role_requests.build_role_upload_form(context, registration, requests) if lacks_documents else None
    if await registration_parts.process_upload(context, upload, registration):
        return context.redirect(current_path, "The document has been added. Please accept it or request a replacement.")
    actions = _list_actions(context, requests, registration)
    for action in actions:
        if await action.form.send(action.model, **action.fields):
            is_last = action.model is AccountChangeDecided and len(requests) == 1
            return context.redirect(_LIST_PATH if is_last else current_path, action.notice)
    if _is_posted_form_gone(context):
        return context.redirect(
            current_path,
            "That request has already been decided, withdrawn or replaced. Any pending requests are shown below.",
        )
    return context.render(
        "accounts/decide_changes.html",
        f"Account changes for {account.first_name} {account.last_name}",
        account=account,
        registration=registration,
        forms={action.form.name: action.form for action in actions},
        lacks_documents=lacks_documents,
        download_ids=await registration_parts.find_download_ids(context, registration.documents),
        upload=upload,
        parts=registration_parts,
        back=("Account changes", _LIST_PATH),
    )


def _is_posted_form_gone(context: RequestContext) -> bool:
    """Return whether a posted form that has not taken effect has not failed either, because the page no longer has it."""
    return bool(context.posted.get("_form")) and not any(form.errors for form in context.forms)


def _list_actions(
    context: RequestContext, requests: Iterable[ListedChange], registration: ListedRegistration
) -> list[FormAction]:
    """Return the actions that decide each change, and then those that judge each document."""
    actions = [action for request in requests for action in _build_decision_actions(context, request)]
    for action in build_document_actions(context, registration, owner_noun="user"):
        actions.append(action._replace(fields=action.fields | {"registration_id": registration.registration_id}))
    return actions


def _build_decision_actions(context: RequestContext, request: ListedChange) -> list[FormAction]:
    """Return the actions that approve and reject one change."""
    checks: list[Field] = [Checkbox("checked", _VERIFICATION_LABELS[request.what], is_sent=False)]
    # This warning means that a closed account of what seems to be another person had one of the numbers.
    if any(warning.code == "closed_account" for warning in request.warnings):
        checks.append(Checkbox("numbers_confirmed", _NUMBERS_CONFIRMED_LABEL))
    approve = Form(
        context, *checks, name=f"approve-{request.change_id}", button="Approve", depends_on={"the request": request}
    )
    if request.what == "numbers":
        hint = "This will be saved in the account history."
        approved_notice = "The credential numbers have been corrected."
        rejected_notice = "The correction has been rejected."
    else:
        hint = "This will be included in the email to the user."
        approved_notice = "The change has been approved. The user will be notified by email."
        rejected_notice = "The change has been rejected. Your reason will be emailed to the user."
    reason = Text(
        "reason", "Reason", hint=hint, rows=3, errors={"missing": "Enter the reason for rejecting the change."}
    )
    reject = Form(
        context, reason, name=f"reject-{request.change_id}", button="Reject change", is_dangerous=True, depends_on={}
    )
    ids = {"account_id": request.account_id, "change_id": request.change_id}
    return [
        FormAction(approve, AccountChangeDecided, ids | {"decision": "approve"}, approved_notice),
        FormAction(reject, AccountChangeDecided, ids | {"decision": "reject"}, rejected_notice),
    ]


@page("/admin/accounts/{account_id}/numbers", "administer")
async def correct_numbers(context: RequestContext) -> Response:
    """Ask a second administrator to correct or remove the numbers of an account."""
    account = await context.read_one("accounts", ListedAccount, context.path["account_id"])
    registration = await context.read_one("registrations", ListedRegistration, account.account_id)
    current_numbers = _get_current_numbers(account, registration)
    form = _build_numbers_form(context, account, current_numbers)
    removed = _reduce_to_changes(form, current_numbers)
    account_path = f"/admin/accounts/{account.account_id}"
    if answer := await form.send(AccountCorrected, account_id=account.account_id, removed=removed):
        if not answer.result:  # No change awaits approval: the administrator only confirmed the current numbers.
            return context.redirect(account_path, "The credential numbers have been confirmed.")
        return context.redirect(
            f"{_LIST_PATH}/{account.account_id}", f"The correction has been submitted for approval. {_NEEDS_SECOND}"
        )
    name = f"{account.first_name} {account.last_name}"
    lead = (
        f"These numbers determine which prescriptions are attributed to {name}. They also identify this user in "
        f"searches from an electronic health record (EHR). {_NEEDS_SECOND} To remove an optional number, clear the field."
    )
    if any(request.what == "numbers" for request in account.requests or ()):
        lead += " Another correction is already pending, and yours will replace it."
    return context.render(
        "form.html", "Edit license, DEA or NPI numbers", form=form, lead=lead, back=(name, account_path)
    )


def _reduce_to_changes(form: Form, current_numbers: dict[str, str | None]) -> list[str]:
    """Drop the unchanged numbers from the form's values, and return the names of those that were cleared."""
    removed = [name for name, number in current_numbers.items() if number and not form.values.get(name)]
    form.values = {
        name: value
        for name, value in form.values.items()
        if name not in current_numbers or value != current_numbers[name]
    }
    return removed


def _get_current_numbers(account: ListedAccount, registration: ListedRegistration) -> dict[str, str | None]:
    """Return each number that the account has now. If that is the one on the registration form, keep the form's spelling."""
    main_numbers = {
        f"{credential.credential}_number": credential.number
        for credential in account.credentials
        if not credential.is_further  # An additional DEA number.
    }
    numbers = {name: getattr(registration.form, name) for name in _NUMBER_FIELDS}
    for name, main_number in main_numbers.items():
        if normalize_identifier(main_number) != normalize_identifier(numbers[name] or ""):
            numbers[name] = main_number
    return numbers


def _build_numbers_form(
    context: RequestContext, account: ListedAccount, current_numbers: dict[str, str | None]
) -> Form:
    errors = {
        "number_in_use": "This number is already in use on another account. Please correct or close that account first.",
        "missing": "This number cannot be removed. Enter the correct number, or close the account.",
    }
    fields: list[Field] = []
    for name, number in current_numbers.items():
        is_optional = not number or name in get_args(RemovableNumber)
        fields.append(
            Text(name, registration_parts.LABELS[name], is_short=True, is_optional=is_optional, errors=errors)
        )
    additional_numbers = {
        credential.number: credential.number for credential in account.credentials if credential.is_further
    }
    if additional_numbers:
        label = "Additional DEA numbers to remove"
        fields.append(
            Choice("removed_dea_numbers", label, options=additional_numbers, is_multiple=True, is_optional=True)
        )
    unconfirmed = (
        "This number is on a closed account under a different name. Verify who it belongs to, and then check this box."
    )
    return Form(
        context,
        *fields,
        Checkbox(
            "numbers_confirmed",
            "I have verified that these numbers belong to this user",
            hint="Required only if one of the numbers also appears on a closed account under another name.",
            is_optional=True,
            errors={"numbers_not_confirmed": unconfirmed},
        ),
        CORRECTION_REASON,
        button="Submit for approval",
        initial=current_numbers,
        depends_on={
            "the pending correction": [
                request.change_id for request in account.requests or () if request.what == "numbers"
            ]
        },
        errors={"nothing_changed": "No changes were made. Enter at least one corrected number."},
    )
