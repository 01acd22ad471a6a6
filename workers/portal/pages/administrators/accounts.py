"""Let administrators find a user's account and act on it, for example by suspending it.

Each action has a confirmation page that explains its effect, and sends one message to the back end. A *ground* is the
coded reason for suspending or closing an account.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Final

from starlette.exceptions import HTTPException
from starlette.responses import Response

from handlers.accounts.states import REASON_TEXTS
from messages.account import (
    AccountCorrected,
    AccountDeactivated,
    AccountEligibilityKept,
    AccountEmailChangeStarted,
    AccountFactorRemoved,
    AccountReinstated,
    AccountRevoked,
    AccountSuspended,
)
from messages.approval import ApprovalTrainingCompleted
from messages.lists.accounts import ListedAccount
from messages.message import Message
from messages.values.sentences import format_full_name
from workers.portal.fields import Choice, Date, Field, Text
from workers.portal.forms import Form
from workers.portal.pages.administrators.changes import CORRECTION_REASON
from workers.portal.request_context import RequestContext
from workers.portal.routing import page

_VIOLATION_GROUNDS: Final = {
    "agreement_breach": "Broke the terms of use",
    "policy_breach": "Broke the program’s policy",
    "not_cooperating": "Did not cooperate with an investigation or audit",
    "credential_lost": "Lost a required license or registration",
    "other": "Another reason",
}
_DEACTIVATION_GROUNDS: Final = {
    "on_request": "The user asked for it",
    "left_profession": "Left the profession",
    "not_eligible": "Is no longer eligible",
    "other": "Another reason",
}
_GROUND_HINTS: Final = {ground: f"The email says: “{text}”" for ground, text in REASON_TEXTS.items()}
_REASON: Final = Text("reason", "Explanation", hint="The user reads this in the email.", rows=4, is_optional=True)
_NAME_FIELDS: Final = (Text("first_name", "First name"), Text("last_name", "Last name"), CORRECTION_REASON)
_UNTIL: Final = Date(
    "until",
    "Day on which access returns",
    hint="Leave it empty to suspend the account until an administrator reinstates it.",
    is_optional=True,
    errors={"until_is_past": "Enter a day after today."},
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
        "Keep account open",
        "You have checked that the user is still eligible. The account leaves today’s list.",
        "The account stays open.",
    ),
    "confirm-numbers": _Action(
        AccountCorrected,
        "Confirm numbers",
        "A closed account has the same numbers. Confirm only if you have checked that they are this user’s.",
        "The numbers are confirmed.",
        (CORRECTION_REASON,),
        values={"numbers_confirmed": True},
    ),
    "confirm-name": _Action(
        AccountCorrected,
        "Confirm new name",
        "Check this name against an ID. From then on we compare it with prescriptions, in place of the registered name.",
        "The new name is confirmed.",
        _NAME_FIELDS,
    ),
    "name": _Action(
        AccountCorrected,
        "Correct name",
        "Check the name against an ID. It replaces the name on the approved form, which we compare with prescriptions.",
        "The name is corrected.",
        _NAME_FIELDS,
        errors={"nothing_changed": "You have not changed the name."},
    ),
    "address": _Action(
        AccountEmailChangeStarted,
        "Change email address",
        "This is for users who cannot sign in. First make sure who is asking. The address changes when the user has "
        "opened the link that we send to it, and a second administrator has approved. We tell the present address now.",
        "We sent a link to the new address. When the user has opened it, another administrator must approve.",
        (
            Text(
                "new_email",
                "New email address",
                type="email",
                errors={
                    "address_in_use": "Another account or registration uses this address.",
                    "address_unchanged": "This is already the user’s address.",
                },
            ),
            Text("reason", "Why, and how you checked who asked", hint="This stays in the account’s history.", rows=3),
        ),
    ),
    "training": _Action(
        ApprovalTrainingCompleted,
        "Record training",
        "The training in person gives the user full access. It cannot be taken back.",
        "The training is recorded. The user gets an email.",
        (
            Date(
                "trained_on", "Day of the training", hint="", errors={"in_the_future": "Enter today or an earlier day."}
            ),
        ),
    ),
    "reinstate": _Action(
        AccountReinstated,
        "Reinstate account",
        "The user can sign in again, unless a required license or registration has expired.",
        "The account is reinstated. The user gets an email.",
        (_REASON,),
        errors={"address_in_use": "Another account or registration now uses this account’s email address."},
    ),
    "suspend": _Action(
        AccountSuspended,
        "Suspend account",
        "The user is signed out at once and cannot sign in. Delegates can no longer search in this user’s name.",
        "The account is suspended. The user gets an email.",
        (Choice("ground", "Reason", options=_VIOLATION_GROUNDS, hints=_GROUND_HINTS), _REASON, _UNTIL),
        is_dangerous=True,
    ),
    "deactivate": _Action(
        AccountDeactivated,
        "Deactivate account",
        "Close an account that is no longer needed. The user is signed out at once. The account’s records are kept.",
        "The account is deactivated. The user gets an email.",
        (Choice("ground", "Reason", options=_DEACTIVATION_GROUNDS, hints=_GROUND_HINTS), _REASON),
        is_dangerous=True,
    ),
    "revoke": _Action(
        AccountRevoked,
        "Revoke access",
        "Close the account because of a violation. The user is signed out at once. The account’s records are kept.",
        "Access is revoked. The user gets an email.",
        (Choice("ground", "Reason", options=_VIOLATION_GROUNDS, hints=_GROUND_HINTS), _REASON),
        is_dangerous=True,
    ),
    "remove-factor": _Action(
        AccountFactorRemoved,
        "Remove second factor",
        "First make sure who is asking: call the phone number in the account. "
        "Afterward, the password alone is enough to set up a new authenticator app.",
        "The second factor is removed. The user gets an email.",
        (Text("reason", "How you checked who asked", hint="This stays in the account’s history.", rows=3),),
        is_dangerous=True,
    ),
}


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
        "confirm-name": account.registered_as != format_full_name(account.first_name, account.last_name),
        "name": True,
        "address": is_open,
        "training": account.needs_training and account.trained_on is None,
        "reinstate": "reinstated" in account.decisions,
        "suspend": "suspended" in account.decisions,
        "deactivate": "deactivated" in account.decisions,
        "revoke": "revoked" in account.decisions,
        "remove-factor": account.has_factor,
    }
    labels = {name: action.label for name, action in _ACTIONS.items() if applies[name]}
    if any(cause.cause == "administrator" for cause in account.causes):  # An administrator has already suspended it.
        labels["suspend"] = "Change suspension"
    return labels


@page("/admin/accounts", "administer")
async def find_accounts(context: RequestContext) -> Response:
    """Search the accounts, or show the newest."""
    states = {state: state.capitalize() for state in ("active", "suspended", "deactivated", "revoked")}
    form = Form(
        context,
        Text(
            "search",
            "Name, email address or number",
            hint="Part of a name is enough. A DEA, NPI, CSP or license number must be whole.",
            is_optional=True,
        ),
        Choice("state", "Show", options={"any": "All accounts"} | states),
        button="Search",
        name="search",
        initial={"state": "any"},
    )
    state = form.values.get("state")
    accounts = await form.search("accounts", state=state if state in states else None)
    return context.render("accounts/find.html", "Accounts", form=form, found=accounts)


@page("/admin/accounts/{account_id}", "administer")
async def show_account(context: RequestContext) -> Response:
    """Show all about one account."""
    account = await context.read_one("accounts", ListedAccount, context.path["account_id"])
    return context.render(
        "accounts/one.html",
        f"{account.first_name} {account.last_name}",
        account=account,
        acts=_list_available_actions(account),
        grounds=_VIOLATION_GROUNDS | _DEACTIVATION_GROUNDS,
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
    form = Form(
        context,
        *action.fields,
        button=action.label,
        initial=dict(account),
        is_dangerous=action.is_dangerous,
        errors=action.errors,
    )
    account_id_field = action.model.about  # Message types differ in what they call this field.
    ids = {account_id_field: account.account_id}
    if "change_id" in action.model.model_fields:
        ids["change_id"] = context.new_id()
    if not form.is_posted and context.path["act"] not in _list_available_actions(account):
        return context.redirect(account_path, "This step does not apply to the account as it is now.")
    if answer := await form.send(action.model, **ids, **action.values):
        if action.model is AccountReinstated and (answer.result or {}).get("state") == "suspended":
            return context.redirect(
                account_path, "The account stays suspended until its license or registration is renewed."
            )
        return context.redirect(account_path, action.done)
    return context.render(
        "accounts/decide.html", action.label, form=form, account=account, act=action, back=(name, account_path)
    )
