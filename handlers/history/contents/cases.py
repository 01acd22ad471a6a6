"""Decide which open cases keep a look out of a patient's copy, and let administrators close those of former users (rule 104).

Nothing closes a case automatically, because a colleague may continue the investigation.
"""

from collections.abc import Iterable, Sequence
from typing import Final

from handlers.context import HandlerContext
from handlers.outcomes import DONE, Done, Refuse
from handlers.registry import handles
from messages.account import AccountCaseClosed
from messages.history_report import WithholdingCase
from messages.lists.accounts import AccountCase
from store.accounts import accounts, suspensions
from store.accounts.accounts import Account
from store.contract import Transaction
from store.history import cases
from store.history.cases import Case
from store.registration import agencies, registrations

_LISTED_MAX: Final = 200
"""Open cases come first, so further ones appear as these are closed."""


@handles(AccountCaseClosed)
async def close_for_former_user(context: HandlerContext[AccountCaseClosed]) -> Done:
    """Close a case whose user cannot. The reason stays out of the account's history, which the user can read."""
    message = context.message
    account = await accounts.get_for_update(context.tx, message.account_id)
    if account is None or not await _is_former_user(context.tx, account):
        text = "You can close a case only if the account is closed, or an administrator has suspended it (rule 104)."
        raise Refuse("user_keeps_case", text, field="account_id")
    if not await cases.close_for_user(
        context.tx,
        Case(message.account_id, message.case_number),
        closed_on=context.received_on,
        closed_by=message.administrator,
        closing_reason=message.reason,
    ):
        raise Refuse("case_not_open", "This account has no open case with this number.", field="case_number")
    return DONE


async def _is_former_user(tx: Transaction, account: Account) -> bool:
    """Return whether an administrator has ended the user's access. A lapsed credential ends it only until the renewal."""
    if account.state == "suspended":
        return "administrator" in await suspensions.list_causes(tx, account.account_id)
    return not account.is_open


async def find_withholding_cases(tx: Transaction, case: Case) -> list[Case]:
    """Return the open cases that withhold the looks for this case: itself, and colleagues' cases with the same number."""
    return [
        open_case
        for open_case in await cases.list_open(tx, case.case_number)
        if await _is_same_investigation(tx, case, open_case.account_id)
    ]


async def _is_same_investigation(tx: Transaction, case: Case, other_id: str) -> bool:
    """Return whether the case's number means the same investigation in the other user's account. Each agency has its own numbers.

    An unknown agency counts as the same one.
    """
    if case.account_id == other_id:
        return True
    own_agencies = await _load_agency_keys(tx, case.account_id)
    other_agencies = await _load_agency_keys(tx, other_id)
    are_both_known = bool(own_agencies and other_agencies)
    return not (are_both_known and own_agencies.isdisjoint(other_agencies))


async def _load_agency_keys(tx: Transaction, account_id: str) -> set[str]:
    """Return the agencies that list or listed a user, with the one on the user's form.

    A name on a form can be spelled in any way, so without a list the agency counts as unknown.
    """
    listing_keys = await agencies.load_listing_keys(tx, account_id)
    registration = await registrations.get(tx, account_id)
    named_agency = registration.applicant.agency_name if registration else None
    return listing_keys | {agencies.normalise_agency(named_agency)} if listing_keys and named_agency else listing_keys


async def select_former_users_cases(tx: Transaction, withheld: Iterable[Case]) -> tuple[WithholdingCase, ...]:
    """Return the former users' cases that are among the reasons why the looks for these cases are withheld."""
    described = {}
    for case in withheld:
        open_cases = await find_withholding_cases(tx, case)
        for involved in (case, *open_cases):
            account = await accounts.get(tx, involved.account_id)
            if account is not None and await _is_former_user(tx, account):
                described[involved] = WithholdingCase(
                    account_id=account.account_id,
                    name=account.name,
                    case_number=involved.case_number,
                    is_open=involved in open_cases,
                )
    return tuple(described[case] for case in sorted(described))


def write_withholding_warning(withholding_cases: Sequence[WithholdingCase]) -> str:
    """Return what the administrator who makes a patient's copy must know about these cases."""
    sentences = [
        f"This copy omits the accesses for case {case.case_number} of {case.name}, who no longer has access. "
        + (
            "If the investigation has ended, close the case on that user's account page, and make a new copy."
            if case.is_open
            else "That case is closed, but a colleague still has an open case with this number."
        )
        for case in withholding_cases
    ]
    return " ".join([*sentences, "Do not tell the patient about an open investigation."])


async def describe_account_cases(tx: Transaction, account_id: str) -> list[AccountCase]:
    """Return an account's open cases, and those that an administrator closed."""
    rows = await cases.list_for_administrators(tx, account_id, limit=_LISTED_MAX)
    account = await accounts.get(tx, account_id) if rows else None
    is_former_user = account is not None and await _is_former_user(tx, account)
    described = []
    for row in rows:
        open_cases = await find_withholding_cases(tx, Case(account_id, row["case_number"]))
        states = {
            "can_be_closed": is_former_user and row["closed_on"] is None,
            "is_continued": any(case.account_id != account_id for case in open_cases),
        }
        columns = {name: row[name] for name in AccountCase.model_fields if name not in states}
        described.append(AccountCase.model_validate(columns | states, strict=False))
    return described
