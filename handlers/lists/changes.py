"""Define the list of account change requests that are waiting for an administrator's decision (rule 125)."""

from collections.abc import Sequence
from functools import partial
from typing import Literal

from handlers.context import AnyContext
from handlers.lists import owners
from handlers.lists.reading import newest_first
from handlers.registration.amending import NUMBER_FIELDS, load_approved_registration
from handlers.registration.change_requests import as_registration, list_request_requirements, may_approve
from handlers.registration.form import find_form_warnings, warn_of_missing_npi
from handlers.registration.newer_data import find_newer_data, list_replaced_credentials
from handlers.rights.administrators import classify_address, list_administrator_addresses
from messages.lists.accounts import ListedChange
from messages.lists.registrations import FormWarning, Need
from messages.values.role_titles import role_title
from store.accounts import accounts, change_requests, credentials
from store.accounts.accounts import Account
from store.accounts.change_requests import ChangeRequest
from store.contract import Row


@newest_first(owners.administrator, page=20, query="change_requests.open", is_slow=True)
async def changes(context: AnyContext, rows: Sequence[Row]) -> Sequence[ListedChange]:
    """Pending requests for a new role, an additional DEA number, a new email address or a correction, newest first."""
    return [await describe_change_request(context, change_requests.from_row(row), is_for_staff=True) for row in rows]


async def describe_change_request(context: AnyContext, request: ChangeRequest, *, is_for_staff: bool) -> ListedChange:
    """Return a request with its unmet requirements. Administrators also get what they need for the decision."""
    account = await accounts.get(context.tx, request.account_id)
    assert account is not None, "accounts are never deleted"
    # In the form of a registration, the request can go through the same checks as a new applicant.
    registration = await as_registration(context, account, request)
    unmet = await list_request_requirements(context, account, request)
    build = partial(
        ListedChange,
        change_id=request.change_id,
        account_id=account.account_id,
        name=account.name,
        what=request.what,
        value=role_title(request.value) if request.what == "role" else request.value,
        asked_at=request.asked_at,
        # ``form`` is the registration form that came with the request, if any, and ``needs`` lists the unmet requirements.
        form=request.form,
        needs=tuple(
            Need(field=requirement.field, code=requirement.code, text=requirement.text) for requirement in unmet
        ),
    )
    if not is_for_staff:
        # The user who made the request does not see the details that are meant for administrators.
        return build(warnings=(), started_by=None, approver=None, reason=None, newer_data=None)
    # The warnings are about impossible values, and about numbers that other people have or had.
    warnings = [warning async for warning in find_form_warnings(context, registration)]
    warnings += await _warn_of_sanctions(context, request)
    if request.what == "role":
        approved = await load_approved_registration(context, account)  # Its NPI stays if the request has none.
        npi = registration.applicant.npi or approved.applicant.npi
        warnings += warn_of_missing_npi(context.programme.roles.named(request.value), npi)
    return build(
        warnings=tuple(warnings),
        started_by=request.started_by,
        approver=await _find_approver(context, request),
        reason=request.reason,
        newer_data=await _describe_newer_data(context, account, request),
    )


async def _warn_of_sanctions(context: AnyContext, request: ChangeRequest) -> list[FormWarning]:
    """Warn of each sanction that the approval would leave behind, because a status belongs to its number (rule 21)."""
    kinds = set(await list_replaced_credentials(context, request))
    if request.what == "dea_number" or (request.form and request.form.dea_number):
        kinds.add("dea")  # An added DEA number replaces a main number that is not valid.
    text = (
        "The number on file is suspended, surrendered or revoked. Approving a different number can restore this user’s "
        "access, so please check with the licensing office first."
    )
    sanctioned = kinds & await credentials.list_sanctioned_kinds(context.tx, request.account_id)
    return [FormWarning(field=NUMBER_FIELDS[kind], code="not_valid", text=text) for kind in sorted(sanctioned)]


async def _describe_newer_data(context: AnyContext, account: Account, request: ChangeRequest) -> tuple[str, ...] | None:
    """Describe the account data that is newer than a request for a role, and that its approval will therefore not overwrite."""
    if request.what != "role":
        return None
    registration = await load_approved_registration(context, account)
    newer_data = await find_newer_data(context, request, registration.applicant)
    return tuple(newer_data.describe()) or None


async def _find_approver(context: AnyContext, request: ChangeRequest) -> Literal["reader", "another", "nobody"]:
    """Return who can approve the request: the administrator who is reading the list, another one, or nobody."""
    if await may_approve(context, context.message.administrator, request):
        return "reader"
    for address in await list_administrator_addresses(context):
        # "nothing" means that no account has ever had this address. Such an administrator is only named in the settings, and
        # cannot sign in.
        if await classify_address(context, address) != "nothing" and await may_approve(context, address, request):
            return "another"
    return "nobody"
