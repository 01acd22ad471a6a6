"""Choose the default answers of the form for one fill (a dispensed prescription). The user can change each of them."""

from collections.abc import Sequence
from typing import Final

from frontends.portal.request_context import RequestContext
from messages.asap.fields import ANIMAL
from messages.lists.accounts import ListedAccount
from messages.lists.pharmacies import OwnPharmacy
from messages.lists.programme import ListedProgramme
from messages.values.identifiers import dea_is_valid

# The form's fields are named after those of ASAP, the pharmacy reporting standard.
_PATIENT_STATE: Final = "PAT15"
_SPECIES: Final = "PAT20"
_REFILLS_AUTHORIZED: Final = "DSP04"
_PRESCRIBER_DEA: Final = "PRE02"
_PRESCRIBER_LAST_NAME: Final = "PRE05"
_PRESCRIBER_FIRST_NAME: Final = "PRE06"


async def load_default_answers(context: RequestContext, pharmacies: Sequence[OwnPharmacy]) -> dict[str, str]:
    """Return what the program's settings, the user's account and the registered practices say about the next fill."""
    programme = await context.read_one("programme", ListedProgramme)
    answers = {_PATIENT_STATE: programme.state or "", _REFILLS_AUTHORIZED: "0"}
    # Only veterinary practices have a number of days between their reports.
    is_veterinary_practice = bool(pharmacies) and all(pharmacy.report_days is not None for pharmacy in pharmacies)
    is_veterinarian = context.user.history == "animals"
    if is_veterinary_practice or is_veterinarian:
        answers[_SPECIES] = ANIMAL
    account = await _load_prescriber_account(context)
    if account is not None:
        answers |= _describe_prescriber(account, pharmacies)
    elif is_veterinary_practice and len(pharmacies) == 1 and dea_is_valid(pharmacies[0].dispenser):
        answers[_PRESCRIBER_DEA] = pharmacies[0].dispenser
    return answers


async def _load_prescriber_account(context: RequestContext) -> ListedAccount | None:
    """Return the user's account if its role prescribes. A pharmacist or a contact without an account does not."""
    if context.user.holder != "account":
        return None
    account = await context.read_one("account", ListedAccount)
    is_prescriber = account.can_add_dea_number
    return account if is_prescriber else None


def _describe_prescriber(account: ListedAccount, pharmacies: Sequence[OwnPharmacy]) -> dict[str, str]:
    """Return the user's name and DEA number. Of several numbers, that of the practice comes before the main one."""
    answers = {_PRESCRIBER_FIRST_NAME: account.first_name, _PRESCRIBER_LAST_NAME: account.last_name}
    dea_numbers = []
    for credential in account.credentials:
        if credential.credential == "dea" and credential.status != "lapsed" and dea_is_valid(credential.number):
            dea_numbers.append(credential.number)
    if len(pharmacies) == 1 and pharmacies[0].dispenser in dea_numbers:
        answers[_PRESCRIBER_DEA] = pharmacies[0].dispenser
    elif dea_numbers:
        answers[_PRESCRIBER_DEA] = dea_numbers[0]
    return answers
