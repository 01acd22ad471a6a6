"""Choose the default answers of the form for one fill (a dispensed prescription). The user can change each of them."""

from __future__ import annotations

from collections.abc import Sequence

from messages.asap.fields import ANIMAL
from messages.lists.accounts import ListedAccount
from messages.lists.pharmacies import OwnPharmacy
from messages.lists.programme import ListedProgramme
from messages.values.identifiers import dea_is_valid
from workers.portal.request_context import RequestContext


async def load_default_answers(context: RequestContext, pharmacies: Sequence[OwnPharmacy]) -> dict[str, str]:
    """Return what the program's settings, the user's account and the registered practices say about the next fill."""
    programme = await context.read_one("programme", ListedProgramme)
    answers = {"PAT15": programme.state or "", "DSP04": "0"}
    # Only veterinary practices have a number of days between their reports.
    is_veterinary_practice = bool(pharmacies) and all(pharmacy.report_days is not None for pharmacy in pharmacies)
    if is_veterinary_practice or context.user.history == "animals":  # That is the access type of veterinarians.
        answers["PAT20"] = ANIMAL
    account = await _load_prescriber_account(context)
    if account is not None:
        answers |= _describe_prescriber(account, pharmacies)
    elif is_veterinary_practice and len(pharmacies) == 1 and dea_is_valid(pharmacies[0].dispenser):
        answers["PRE02"] = pharmacies[0].dispenser
    return answers


async def _load_prescriber_account(context: RequestContext) -> ListedAccount | None:
    """Return the user's account if its role prescribes. A pharmacist or a contact without an account does not."""
    if context.user.holder != "account":
        return None
    account = await context.read_one("account", ListedAccount)
    return account if account.can_add_dea_number else None


def _describe_prescriber(account: ListedAccount, pharmacies: Sequence[OwnPharmacy]) -> dict[str, str]:
    """Return the user's name and DEA number. Of several numbers, that of the practice comes before the main one."""
    answers = {"PRE06": account.first_name, "PRE05": account.last_name}
    dea_numbers = []
    for credential in account.credentials:
        if credential.credential == "dea" and credential.status != "lapsed" and dea_is_valid(credential.number):
            dea_numbers.append(credential.number)
    if len(pharmacies) == 1 and pharmacies[0].dispenser in dea_numbers:
        answers["PRE02"] = pharmacies[0].dispenser
    elif dea_numbers:
        answers["PRE02"] = dea_numbers[0]
    return answers
