"""An administrator corrects the name or the numbers of an account (rule 125)."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Final

from handlers.accounts.change_requests import open_request
from handlers.accounts.numbers import recount_prescriber
from handlers.accounts.suspensions import record
from handlers.context import Context, HandlerContext
from handlers.outcomes import DONE, Done, Refuse
from handlers.registration.amending import (
    LABELS,
    NUMBER_FIELDS,
    accepted_values,
    approved_registration,
    differences,
    review_credentials,
    with_only,
)
from handlers.registration.form import check_numbers
from handlers.registration.newer_data import find_reassigned_credentials, is_same_number
from handlers.registry import handles
from handlers.rights.users import held_account
from messages.account import AccountCorrected, AccountProfileChanged
from messages.registration import Applicant
from messages.results import StartedCorrection
from messages.values.typed import plain_number
from store.accounts import accounts, credentials, numbers
from store.accounts.accounts import Account
from store.accounts.change_requests import ChangeRequest
from store.accounts.credentials import Kind
from store.contract import Transaction
from store.registration import registrations
from store.registration.registrations import Registration
from store.reviews import additional_dea_numbers

_Values = Mapping[str, str | None]
_NUMBERS: Final = frozenset(LABELS) - {"first_name", "last_name"}


@dataclass(frozen=True, slots=True)
class _Plan:
    """What a correction does to an account as it is now."""

    registration: Registration
    old: _Values
    changed: _Values
    dropped: Sequence[str]
    """Further DEA numbers."""
    checked: Registration
    """The new values alone, for the comparison with other people's numbers."""
    lines: Sequence[str]

    @property
    def summary(self) -> str:
        return "; ".join(self.lines)


@handles(AccountCorrected)
async def correct_account(context: HandlerContext[AccountCorrected]) -> Done:
    """Correct a name at once. Numbers wait for a second administrator, because FHIR and the EHR launch find a user by them."""
    message = context.message
    account = await held_account(context, message.account_id)
    plan = await _plan(context, account, message)
    await check_numbers(context, plan.checked, are_confirmed=bool(message.numbers_confirmed))
    if not plan.lines:
        raise Refuse("nothing_changed", "The account has these values already.")
    text = "\n".join((*plan.lines, message.reason))
    if not plan.dropped and _NUMBERS.isdisjoint(plan.changed):
        await record(context, account.account_id, "corrected", "administrator", message.administrator, text)
        await apply_correction(context, account, message)
        return DONE
    request = ChangeRequest(
        f"correction-{context.seq}",
        account.account_id,
        "numbers",
        plan.summary,
        asked_at=context.now,
        form=plan.checked.applicant,
        correction=message,
        started_by=message.administrator,
        reason=message.reason,
    )
    await open_request(context, account, request)
    await record(context, account.account_id, "change_asked", "administrator", message.administrator, text)
    return Done(StartedCorrection(change_id=request.change_id).as_json())


async def check_correction(context: Context, account: Account, request: ChangeRequest, *, is_confirmed: bool) -> None:
    """Refuse the approval of a correction that is no longer possible, or would do something else than its request says."""
    assert request.correction is not None
    plan = await _plan(context, account, request.correction)
    await check_numbers(context, plan.checked, are_confirmed=is_confirmed or bool(request.correction.numbers_confirmed))
    if plan.summary != request.value or await _would_replace_newer_number(context, request, plan):
        text = "The account has changed since this correction was started. Reject it, or start it again (rule 125)."
        raise Refuse("not_ready", text, field="change_id")


async def _would_replace_newer_number(context: Context, request: ChangeRequest, plan: _Plan) -> bool:
    """Return whether a correction would replace a number that the licensing system set after it was started."""
    for kind in await find_reassigned_credentials(context, request):
        corrected = plan.changed.get(NUMBER_FIELDS[kind])
        current = await credentials.number_of(context.tx, request.account_id, kind)
        if corrected and not is_same_number(kind, corrected, current):
            return True
    return False


async def apply_correction(context: Context, account: Account, message: AccountCorrected) -> None:
    """Correct the approved form and the account, and e-mail the user the reason."""
    tx, plan = context.tx, await _plan(context, account, message)
    if message.numbers_confirmed:
        await numbers.confirm(tx, account.account_id, by=message.administrator)
    form = plan.registration.applicant.model_copy(update=plan.changed)
    await registrations.amend(tx, replace(plan.registration, applicant=form))
    if message.first_name or message.last_name:
        renamed = message.model_dump(include={"account_id", "first_name", "last_name"})
        await accounts.set_profile(tx, account, AccountProfileChanged(**renamed))
    for number in plan.dropped:
        await additional_dea_numbers.remove(tx, account.account_id, number)
    kinds = {kind: value for kind, name in NUMBER_FIELDS.items() if (value := plan.changed.get(name))}
    for kind, number in kinds.items():
        await _hold(tx, account.account_id, kind, number, was=plan.old[NUMBER_FIELDS[kind]])
    await recount_prescriber(tx, account.account_id)
    if account.state in ("active", "suspended"):  # the address of a closed account may be another person's by now
        name, text = (await held_account(context, account.account_id)).name, "\n".join(plan.lines)
        context.notify("account.corrected", account.email, {"name": name, "changes": text, "reason": message.reason})
        await review_credentials(context, account.account_id, kinds, by=message.administrator)
    context.publish("account.profile_changed", {"account_id": account.account_id})


def would_undo(form: Applicant, message: AccountCorrected) -> bool:
    """Return whether a form has a number that a correction replaces or removes."""
    right = message.model_dump(include=set(_NUMBERS), exclude_none=True) | dict.fromkeys(message.removed, "")
    if plain_number(form.dea_number or "") in map(plain_number, message.removed_dea_numbers):
        return True
    return any(plain_number(getattr(form, name) or value) != plain_number(value) for name, value in right.items())


async def _present_values(
    tx: Transaction, account: Account, registration: Registration, message: AccountCorrected
) -> _Values:
    """Return the values that a correction replaces: those of the form, or of the account where only that differs."""
    values = registration.applicant.model_dump(include=set(LABELS))
    for name in ("first_name", "last_name"):
        if getattr(message, name) == values[name]:
            values[name] = getattr(account, name)
    for kind, name in NUMBER_FIELDS.items():
        held, given = await credentials.number_of(tx, account.account_id, kind), getattr(message, name)
        on_form = plain_number(values[name] or "")
        if held not in (None, on_form) and on_form in ("", plain_number(given or "")):
            values[name] = held
    return values


async def _plan(context: Context, account: Account, message: AccountCorrected) -> _Plan:
    """Return what a correction does. Refuse it if a new value would be refused on a registration."""
    registration = await approved_registration(context, account)
    old = await _present_values(context.tx, account, registration, message)
    given = message.model_dump(include=set(LABELS) - set(message.removed), exclude_none=True)
    given = {name: value for name, value in given.items() if value != old[name]}
    if "institution_dea_suffix" in given and (institution := old["institution_dea_number"]):
        given.setdefault("institution_dea_number", institution)  # or the suffix would be read as that of the own number
    new = {**old, **await accepted_values(context, registration, given, message.removed)}
    new |= dict.fromkeys(message.removed)
    pair = {"institution_dea_number", "institution_dea_suffix"}  # they identify a person only together
    checked = given.keys() | (pair if pair & given.keys() else set())
    changed = {name: value for name, value in new.items() if value != old[name]}
    dropped = await _further_numbers(context, message)
    lines = [*differences(old, new), *(f"Further DEA number: removed (was {number})" for number in dropped)]
    if message.numbers_confirmed:
        lines.append("Numbers confirmed as this user's")
    asked = with_only(registration, {name: new[name] for name in checked})
    return _Plan(registration, old, changed, dropped, asked, lines)


async def _further_numbers(context: Context, message: AccountCorrected) -> list[str]:
    """Return the further DEA numbers to remove, as records have them."""
    main = await credentials.number_of(context.tx, message.account_id, "dea")
    further = {
        plain_number(number): number
        for number in await additional_dea_numbers.of_account(context.tx, message.account_id)
    }
    wanted = set(map(plain_number, message.removed_dea_numbers))
    if main in wanted or wanted - further.keys():
        raise Refuse("number_unknown", "The account has no such further DEA number.", field="removed_dea_numbers")
    return sorted(further[key] for key in wanted)


async def _hold(tx: Transaction, account_id: str, kind: Kind, number: str, *, was: str | None) -> None:
    """Replace the number of a credential. Nothing counts under a wrong DEA number any more."""
    wrong = {plain_number(was or ""), await credentials.number_of(tx, account_id, kind)} - {plain_number(number)}
    await credentials.set_number(tx, account_id, kind, number)
    if kind == "dea":
        for further in await additional_dea_numbers.of_account(tx, account_id):
            if plain_number(further) in wrong:
                await additional_dea_numbers.remove(tx, account_id, further)
        await additional_dea_numbers.count_as(tx, account_id, number)
