"""Let administrators find a user's account and act on it, for example by suspending it.

Each action has a confirmation page that explains its effect, and sends one message to the back end.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from datetime import timedelta
from typing import Final
from urllib.parse import quote

from starlette.exceptions import HTTPException
from starlette.responses import Response

from frontends.portal.fields import Choice, Date, Field, Text
from frontends.portal.forms import Form
from frontends.portal.pages.administrators.changes import CORRECTION_REASON
from frontends.portal.request_context import RequestContext
from frontends.portal.routing import page
from handlers.accounts.states import REASON_TEXTS
from messages.account import (
    AccountCorrected,
    AccountDeactivated,
    AccountEligibilityKept,
    AccountEmailChangeStarted,
    AccountFactorRemoved,
    AccountReinstated,
    AccountRenewalRecorded,
    AccountRevoked,
    AccountSuspended,
)
from messages.approval import ApprovalTrainingCompleted
from messages.credential import SANCTIONS
from messages.lists.accounts import ListedAccount
from messages.message import Message
from messages.values.operators import OPERATOR_PREFIX
from messages.values.sentences import format_full_name

_VIOLATION_GROUNDS: Final = {
    "agreement_breach": "Violated the terms of use",
    "policy_breach": "Violated program policy",
    "not_cooperating": "Did not cooperate with an investigation or audit",
    "credential_lost": "Required license or registration is no longer active",
    "other": "Other",
}
_DEACTIVATION_GROUNDS: Final = {
    "on_request": "Requested by the user",
    "left_profession": "Left the profession",
    "not_eligible": "No longer eligible",
    "other": "Other",
}
_GROUNDS: Final = _VIOLATION_GROUNDS | _DEACTIVATION_GROUNDS
_GROUND_HINTS: Final = {ground: f"The email will say: “{text}”" for ground, text in REASON_TEXTS.items()}
_REASON: Final = Text(
    "reason", "Explanation", hint="This will be included in the email to the user.", rows=4, is_optional=True
)
_UNUSED_PERIODS: Final = {str(days): f"Not in the last {days} days" for days in (30, 90, 180, 365)}
_LAST_USE_HINT: Final = (
    "Sign-ins and the user’s own searches count, including those from an EHR. A delegate’s searches do not count for the "
    "supervisor. Accounts that became available during the period are left out."
)
_NAME_FIELDS: Final = (Text("first_name", "First name"), Text("last_name", "Last name"), CORRECTION_REASON)
_UNTIL: Final = Date(
    "until",
    "Reinstatement date",
    hint="Leave blank to suspend the account until an administrator reinstates it.",
    is_optional=True,
    errors={"until_is_past": "Enter a future date."},
)


@dataclass(frozen=True, slots=True)
class _Action:
    """Something that an administrator can do to an account."""

    model: type[Message]
    label: str
    """The text of the button, and the page's title."""
    warning: str
    """Explains the effect before the administrator confirms."""
    done: str
    """The confirmation that is shown afterward."""
    fields: tuple[Field, ...] = ()
    is_dangerous: bool = False
    errors: Mapping[str, str] = field(default_factory=dict)
    """Error messages by the code of a rejection."""
    values: Mapping[str, bool] = field(default_factory=dict)
    """Fixed message fields, which the form does not ask for."""


_ACTIONS: Final = {
    "keep": _Action(
        AccountEligibilityKept,
        "Confirm eligibility",
        "Continue only if you have verified that the user is still eligible. The eligibility review will then be removed "
        "from your dashboard.",
        "The user’s eligibility has been confirmed. The account will remain open.",
    ),
    "confirm-numbers": _Action(
        AccountCorrected,
        "Confirm credential numbers",
        "This user’s DEA number or NPI also appears on a closed account. Continue only if you have verified that the "
        "number belongs to this user.",
        "The credential numbers have been confirmed.",
        (CORRECTION_REASON,),
        values={"numbers_confirmed": True},
    ),
    "confirm-name": _Action(
        AccountCorrected,
        "Confirm new name",
        "Check the new name against the user’s photo ID. Once you confirm the name, it will be used to match "
        "prescriptions to this user.",
        "The new name has been confirmed.",
        _NAME_FIELDS,
    ),
    "name": _Action(
        AccountCorrected,
        "Edit name",
        "Check the name against the user’s photo ID. The corrected name will replace the one on the user’s "
        "registration and will be used to match prescriptions to this user.",
        "The name has been corrected.",
        _NAME_FIELDS,
        errors={"nothing_changed": "No changes were made. Enter the corrected name."},
    ),
    "address": _Action(
        AccountEmailChangeStarted,
        "Change email address",
        "Use this form only for users who cannot sign in, and verify the user’s identity first. The change "
        "takes effect after the user clicks the link sent to the new email address and a second administrator "
        "approves it. A notice will be sent to the current email address right away.",
        "A confirmation link has been sent to the new email address. After the user clicks it, another administrator "
        "must approve the change.",
        (
            Text(
                "new_email",
                "New email address",
                type="email",
                errors={
                    "address_in_use": "This email address is already used by another account or registration.",
                    "address_unchanged": "This is already the user’s email address.",
                },
            ),
            Text(
                "reason",
                "Reason for the change",
                hint="Include how you verified the user’s identity. This will be saved in the account history.",
                rows=3,
            ),
        ),
    ),
    "training": _Action(
        ApprovalTrainingCompleted,
        "Record training",
        "Enter the date the user completed in-person training. The user will then have full access. This action cannot "
        "be undone.",
        "The training has been recorded. The user will be notified by email.",
        (
            Date(
                "trained_on",
                "Training date",
                hint="",
                errors={"in_the_future": "Enter today’s date or an earlier date."},
            ),
        ),
    ),
    "renewal": _Action(
        AccountRenewalRecorded,
        "Record renewal",
        "Continue only if the licensing office confirms that the user has renewed their state controlled substance "
        "registration. The next license list will replace this entry.",
        "The renewal has been recorded.",
        (
            Date("expires_on", "New expiration date", hint=""),
            Text(
                "reason",
                "How did you verify the renewal?",
                hint="This will be saved in the account history, which the user can see.",
                rows=3,
            ),
        ),
    ),
    "reinstate": _Action(
        AccountReinstated,
        "Reinstate account",
        "The user will be able to sign in again, unless a required license or registration has expired.",
        "The account has been reinstated. The user will be notified by email.",
        (_REASON,),
        errors={"address_in_use": "Another account or registration now uses this account’s email address."},
    ),
    "suspend": _Action(
        AccountSuspended,
        "Suspend account",
        "The user will be signed out immediately and will not be able to sign in. Their delegates will no longer be "
        "able to search on their behalf.",
        "The account has been suspended. The user will be notified by email.",
        (Choice("ground", "Reason", options=_VIOLATION_GROUNDS, hints=_GROUND_HINTS), _REASON, _UNTIL),
        is_dangerous=True,
    ),
    "deactivate": _Action(
        AccountDeactivated,
        "Deactivate account",
        "Deactivate an account when it is no longer needed. The user will be signed out immediately. The "
        "account’s records will be retained.",
        "The account has been deactivated. The user will be notified by email.",
        (Choice("ground", "Reason", options=_DEACTIVATION_GROUNDS, hints=_GROUND_HINTS), _REASON),
        is_dangerous=True,
    ),
    "revoke": _Action(
        AccountRevoked,
        "Revoke access",
        "Revoking access closes the account for cause. The user will be signed out immediately. The "
        "account’s records will be retained.",
        "Access has been revoked. The user will be notified by email.",
        (Choice("ground", "Reason", options=_VIOLATION_GROUNDS, hints=_GROUND_HINTS), _REASON),
        is_dangerous=True,
    ),
    "remove-factor": _Action(
        AccountFactorRemoved,
        "Reset MFA",
        "First verify the user’s identity by calling the phone number on the account. After multi-factor "
        "authentication (MFA) is reset, anyone with the password can set up a new authenticator app.",
        "MFA has been reset. The user will be notified by email.",
        (
            Text(
                "reason",
                "How did you verify the user’s identity?",
                hint="This will be saved in the account history.",
                rows=3,
            ),
        ),
        is_dangerous=True,
    ),
}
_CHANGE_SUSPENSION: Final = replace(
    _ACTIONS["suspend"],
    label="Change suspension",
    warning="The values below will replace those of the current suspension.",
)


def _list_available_actions(account: ListedAccount) -> dict[str, str]:
    """Return the label of each action that applies to the account in its current state."""
    is_open = account.state in ("active", "suspended")
    # The user has reported a change that may end eligibility, or the user's agency has dropped them from its list.
    is_eligibility_in_doubt = account.in_question is not None or account.delisted_by is not None
    shares_number_with_closed_account = any(not shared.is_other_open for shared in account.shared_numbers or ())
    # ``account.decisions`` lists the state changes that the back end allows now.
    applies = {
        "keep": is_eligibility_in_doubt,
        "confirm-numbers": is_open and shares_number_with_closed_account,
        # ``registered_as`` is the name on the approved registration, which the user may have changed since.
        "confirm-name": account.registered_as != format_full_name(account.first_name, account.last_name),
        "name": True,
        "address": is_open,
        "training": account.needs_training and account.trained_on is None,
        "renewal": is_open
        and any(held.credential == "csp" and held.reported_status not in SANCTIONS for held in account.credentials),
        "reinstate": "reinstated" in account.decisions,
        "suspend": "suspended" in account.decisions,
        "deactivate": "deactivated" in account.decisions,
        "revoke": "revoked" in account.decisions,
        "remove-factor": account.has_factor,
    }
    labels = {name: action.label for name, action in _ACTIONS.items() if applies[name]}
    if _describe_suspension(account):
        labels["suspend"] = _CHANGE_SUSPENSION.label
    return labels


def _list_dependencies(account: ListedAccount, action_name: str) -> Mapping[str, object]:
    """Return what an action rests on, besides the values that its form replaces."""
    registrations = [
        (held.number, held.expires_on, held.reported_status) for held in account.credentials if held.credential == "csp"
    ]
    new_addresses = [request.value for request in account.requests or () if request.what == "address"]
    mfa_changes = [change for change in account.changes if change.what in ("factor_added", "factor_removed")]
    by_action: dict[str, Mapping[str, object]] = {
        "keep": {"the user’s reported change": account.in_question, "the agency’s roster": account.roster_no},
        "confirm-numbers": {"the numbers that other accounts share": account.shared_numbers},
        "confirm-name": {},
        "name": {},
        "address": {"the email address": account.email, "the requested email address": new_addresses},
        "training": {"the training date": account.trained_on},
        "renewal": {"the state controlled substance registration": registrations},
        "remove-factor": {"the user’s MFA": mfa_changes[:1]},
    }
    status = {"the account’s status": (account.state, account.causes, _describe_suspension(account))}
    return by_action.get(action_name, status)


def _describe_suspension(account: ListedAccount) -> dict[str, object]:
    """Return the values of an administrator's suspension of the account, which are empty if there is none."""
    suspension = next((cause for cause in account.causes if cause.cause == "administrator"), None)
    if suspension is None:
        return {}
    # The newest change comes first. A suspension for a credential has another ground.
    decisions = (
        {"ground": change.ground, "reason": change.reason}
        for change in account.changes
        if change.what == "suspended" and change.ground in _VIOLATION_GROUNDS
    )
    return {"until": suspension.until_on, **next(decisions, {})}


@page("/admin/accounts", "administer")
async def find_accounts(context: RequestContext) -> Response:
    """Search the accounts, or show the newest."""
    states = {state: state.capitalize() for state in ("active", "suspended", "deactivated", "revoked")}
    form = Form(
        context,
        Text(
            "search",
            "Name, email address or ID number",
            hint="Search by full or partial name, email address, DEA number, NPI, license number or state controlled "
            "substance registration number. ID numbers must be entered in full.",
            is_optional=True,
        ),
        Choice("state", "Status", options={"any": "All accounts"} | states),
        Choice(
            "unused", "Last use", options={"any": "Any time"} | _UNUSED_PERIODS, hint=_LAST_USE_HINT, is_optional=True
        ),
        button="Search",
        name="search",
        initial={"state": "any", "unused": "any"},
    )
    state = form.values.get("state")
    unused_days = form.values.get("unused")
    unused_since = context.today - timedelta(days=int(unused_days)) if unused_days in _UNUSED_PERIODS else None
    accounts = await form.search("accounts", state=state if state in states else None, unused_since=unused_since)
    return context.render("accounts/find.html", "Accounts", form=form, found=accounts)


@page("/admin/accounts/{account_id}", "administer")
async def show_account(context: RequestContext) -> Response:
    """Show all about one account. Tasks link here for an operator too, who has no account but can be audited."""
    if context.path["account_id"].startswith(OPERATOR_PREFIX):
        return context.redirect(f"/admin/searches/by/{quote(context.path['account_id'], safe='')}")
    account = await context.read_one("accounts", ListedAccount, context.path["account_id"])
    return context.render(
        "accounts/one.html",
        f"{account.first_name} {account.last_name}",
        account=account,
        acts=_list_available_actions(account),
        grounds=_GROUNDS,
        back=("Accounts", "/admin/accounts"),
    )


@page("/admin/accounts/{account_id}/{act}", "administer")
async def act_on_account(context: RequestContext) -> Response:
    """Ask for the details of a decision, and for its confirmation."""
    if (action := _ACTIONS.get(context.path["act"])) is None:
        raise HTTPException(404)
    account = await context.read_one("accounts", ListedAccount, context.path["account_id"])
    account_path = f"/admin/accounts/{account.account_id}"
    name = f"{account.first_name} {account.last_name}"
    initial = dict(account)
    if action.model is AccountSuspended and (suspension := _describe_suspension(account)):
        action, initial = _CHANGE_SUSPENSION, suspension
    form = Form(
        context,
        *action.fields,
        button=action.label,
        initial=initial,
        depends_on=_list_dependencies(account, context.path["act"]),
        is_dangerous=action.is_dangerous,
        errors=action.errors,
    )
    account_id_field = action.model.about  # Message types differ in what they call this field.
    ids = {account_id_field: account.account_id}
    # Such a message creates a change request, which needs an ID of its own.
    if "change_id" in action.model.model_fields:
        ids["change_id"] = context.new_id()
    if not form.is_posted and context.path["act"] not in _list_available_actions(account):
        return context.redirect(account_path, "This action is not available for the account in its current status.")
    if answer := await form.send(action.model, **ids, **action.values):
        if action.model is AccountReinstated and (answer.result or {}).get("state") == "suspended":
            return context.redirect(
                account_path, "The account will remain suspended until the user’s license or registration is renewed."
            )
        if action.model is AccountRenewalRecorded and (answer.result or {}).get("state") == "suspended":
            return context.redirect(account_path, f"{action.done} The account remains suspended for another reason.")
        return context.redirect(account_path, action.done)
    return context.render(
        "accounts/decide.html",
        action.label,
        form=form,
        account=account,
        act=action,
        grounds=_GROUNDS,
        back=(name, account_path),
    )
