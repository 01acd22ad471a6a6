"""Administrators find a user, and decide about the account. Each decision has a page that says what it will do."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Final

from starlette.exceptions import HTTPException
from starlette.responses import Response

from handlers.accounts.states import GROUNDS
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
from messages.values.sentences import whole_name
from workers.portal.fields import Choice, Date, Field, Text
from workers.portal.forms import Form
from workers.portal.pages.administrators.changes import CORRECTION_REASON
from workers.portal.request_context import Visit
from workers.portal.routing import page

_BREACHES: Final = {
    "agreement_breach": "Broke the terms of use",
    "policy_breach": "Broke the program’s policy",
    "not_cooperating": "Did not cooperate with an investigation or audit",
    "credential_lost": "Lost a required license or registration",
    "other": "Another reason",
}
_DEPARTURES: Final = {
    "on_request": "The user asked for it",
    "left_profession": "Left the profession",
    "not_eligible": "Is no longer eligible",
    "other": "Another reason",
}
_MAILED: Final = {ground: f"The e-mail says: “{text}”" for ground, text in GROUNDS.items()}
_REASON: Final = Text("reason", "Explanation", hint="The user reads this in the e-mail.", rows=4, is_optional=True)
_NAME: Final = (Text("first_name", "First name"), Text("last_name", "Last name"), CORRECTION_REASON)
_UNTIL: Final = Date(
    "until",
    "Day on which access returns",
    hint="Leave it empty to suspend the account until an administrator reinstates it.",
    is_optional=True,
    errors={"until_is_past": "Enter a day after today."},
)


@dataclass(frozen=True, slots=True)
class _Act:
    """What an administrator can do to an account: the words of its button, what it will do, and what it did."""

    model: type[Message]
    label: str
    warning: str
    done: str
    fields: tuple[Field, ...] = ()
    is_dangerous: bool = False
    errors: Mapping[str, str] = field(default_factory=dict)
    values: Mapping[str, bool] = field(default_factory=dict)
    """What the message says besides the fields."""


_ACTS: Final = {
    "keep": _Act(
        AccountEligibilityKept,
        "Keep account open",
        "You have checked that the user is still eligible. The account leaves today’s list.",
        "The account stays open.",
    ),
    "confirm-numbers": _Act(
        AccountCorrected,
        "Confirm numbers",
        "A closed account has the same numbers. Confirm only if you have checked that they are this user’s.",
        "The numbers are confirmed.",
        (CORRECTION_REASON,),
        values={"numbers_confirmed": True},
    ),
    "confirm-name": _Act(
        AccountCorrected,
        "Confirm new name",
        "Check this name against an ID. From then on we compare it with prescriptions, in place of the registered name.",
        "The new name is confirmed.",
        _NAME,
    ),
    "name": _Act(
        AccountCorrected,
        "Correct name",
        "Check the name against an ID. It replaces the name on the approved form, which we compare with prescriptions.",
        "The name is corrected.",
        _NAME,
        errors={"nothing_changed": "You have not changed the name."},
    ),
    "address": _Act(
        AccountEmailChangeStarted,
        "Change e-mail address",
        "This is for users who cannot sign in. First make sure who is asking. The address changes when the user has "
        "opened the link that we send to it, and a second administrator has approved. We tell the present address now.",
        "We sent a link to the new address. When the user has opened it, another administrator must approve.",
        (
            Text(
                "new_email",
                "New e-mail address",
                type="email",
                errors={
                    "address_in_use": "Another account or registration uses this address.",
                    "address_unchanged": "This is already the user’s address.",
                },
            ),
            Text("reason", "Why, and how you checked who asked", hint="This stays in the account’s history.", rows=3),
        ),
    ),
    "training": _Act(
        ApprovalTrainingCompleted,
        "Record training",
        "The training in person gives the user full access. It cannot be taken back.",
        "The training is recorded. The user gets an e-mail.",
        (
            Date(
                "trained_on", "Day of the training", hint="", errors={"in_the_future": "Enter today or an earlier day."}
            ),
        ),
    ),
    "reinstate": _Act(
        AccountReinstated,
        "Reinstate account",
        "The user can sign in again, unless a required license or registration has expired.",
        "The account is reinstated. The user gets an e-mail.",
        (_REASON,),
        errors={"address_in_use": "Another account or registration now uses this account’s e-mail address."},
    ),
    "suspend": _Act(
        AccountSuspended,
        "Suspend account",
        "The user is signed out at once and cannot sign in. Delegates can no longer search in this user’s name.",
        "The account is suspended. The user gets an e-mail.",
        (Choice("ground", "Reason", options=_BREACHES, hints=_MAILED), _REASON, _UNTIL),
        is_dangerous=True,
    ),
    "deactivate": _Act(
        AccountDeactivated,
        "Deactivate account",
        "Close an account that is no longer needed. The user is signed out at once. The account’s records are kept.",
        "The account is deactivated. The user gets an e-mail.",
        (Choice("ground", "Reason", options=_DEPARTURES, hints=_MAILED), _REASON),
        is_dangerous=True,
    ),
    "revoke": _Act(
        AccountRevoked,
        "Revoke access",
        "Close the account because of a violation. The user is signed out at once. The account’s records are kept.",
        "Access is revoked. The user gets an e-mail.",
        (Choice("ground", "Reason", options=_BREACHES, hints=_MAILED), _REASON),
        is_dangerous=True,
    ),
    "remove-factor": _Act(
        AccountFactorRemoved,
        "Remove second factor",
        "First make sure who is asking: call the phone number in the account. "
        "Afterward, the password alone is enough to set up a new authenticator app.",
        "The second factor is removed. The user gets an e-mail.",
        (Text("reason", "How you checked who asked", hint="This stays in the account’s history.", rows=3),),
        is_dangerous=True,
    ),
}


def _offered(account: ListedAccount) -> dict[str, str]:
    """Return the label of each act that fits the account now."""
    is_open = account.state in ("active", "suspended")
    fits = {
        "keep": account.in_question is not None or account.delisted_by is not None,
        "confirm-numbers": is_open and any(not shared.is_other_open for shared in account.shared_numbers or ()),
        "confirm-name": account.registered_as != whole_name(account.first_name, account.last_name),
        "name": True,
        "address": is_open,
        "training": account.needs_training and account.trained_on is None,
        "reinstate": "reinstated" in account.decisions,
        "suspend": "suspended" in account.decisions,
        "deactivate": "deactivated" in account.decisions,
        "revoke": "revoked" in account.decisions,
        "remove-factor": account.has_factor,
    }
    labels = {name: act.label for name, act in _ACTS.items() if fits[name]}
    if any(one.cause == "administrator" for one in account.causes):
        labels["suspend"] = "Change suspension"
    return labels


@page("/admin/accounts", "administer")
async def find_accounts(visit: Visit) -> Response:
    """Search the accounts, or show the newest."""
    states = {state: state.capitalize() for state in ("active", "suspended", "deactivated", "revoked")}
    form = Form(
        visit,
        Text(
            "search",
            "Name, e-mail address or number",
            hint="Part of a name is enough. A DEA, NPI, CSP or license number must be whole.",
            is_optional=True,
        ),
        Choice("state", "Show", options={"any": "All accounts"} | states),
        button="Search",
        name="search",
        initial={"state": "any"},
    )
    state = form.values.get("state")
    found = await form.search("accounts", state=state if state in states else None)
    return visit.render("accounts/find.html", "Accounts", form=form, found=found)


@page("/admin/accounts/{account_id}", "administer")
async def show_account(visit: Visit) -> Response:
    """Show all about one account."""
    account = await visit.read_one("accounts", ListedAccount, visit.path["account_id"])
    return visit.render(
        "accounts/one.html",
        f"{account.first_name} {account.last_name}",
        account=account,
        acts=_offered(account),
        grounds=_BREACHES | _DEPARTURES,
        back=("Accounts", "/admin/accounts"),
    )


@page("/admin/accounts/{account_id}/{act}", "administer")
async def decide(visit: Visit) -> Response:
    """Ask for the details of a decision, and for its confirmation."""
    if (act := _ACTS.get(visit.path["act"])) is None:
        raise HTTPException(404)
    account = await visit.read_one("accounts", ListedAccount, visit.path["account_id"])
    home, name = f"/admin/accounts/{account.account_id}", f"{account.first_name} {account.last_name}"
    form = Form(
        visit, *act.fields, button=act.label, initial=dict(account), is_dangerous=act.is_dangerous, errors=act.errors
    )
    ids = {act.model.about: account.account_id}
    if "change_id" in act.model.model_fields:
        ids["change_id"] = visit.new_id()
    if not form.is_posted and visit.path["act"] not in _offered(account):
        return visit.redirect(home, "This step does not apply to the account as it is now.")
    if answer := await form.send(act.model, **ids, **act.values):
        if act.model is AccountReinstated and (answer.result or {}).get("state") == "suspended":
            return visit.redirect(home, "The account stays suspended until its license or registration is renewed.")
        return visit.redirect(home, act.done)
    return visit.render("accounts/decide.html", act.label, form=form, account=account, act=act, back=(name, home))
