"""Keep an NPI or a personal DEA number with one person (rules 3, 102)."""

from __future__ import annotations

from collections.abc import Collection
from typing import Final

from handlers.outcomes import Refuse
from store.accounts import credentials, numbers
from store.contract import Transaction
from store.registration import registrations

LABELS: Final = {
    "dea_number": "DEA number",
    "npi": "NPI",
    "institution_dea_suffix": "institution's DEA number and suffix",
}


async def check_unused(tx: Transaction, account_id: str, wanted: Collection[str], *, field: str) -> None:
    """Refuse the message if another open account has one of the numbers that an account is about to get."""
    await numbers.lock(tx)
    for number in wanted:
        if any(one.is_open and one.registration_id != account_id for one in await numbers.holders(tx, number)):
            text = "Another open account has this NPI or DEA number (rule 3). One of the two must be closed first."
            raise Refuse("number_in_use", text, field=field)


async def check_may_reopen(tx: Transaction, account_id: str) -> None:
    """Refuse to reinstate a closed account if an open one has one of its numbers by now."""
    registration = await registrations.get(tx, account_id)
    own = [] if registration is None else [*numbers.personal(registration.applicant).values()]
    if held := await credentials.number_of(tx, account_id, "dea"):
        own.append(held)
    await check_unused(tx, account_id, own, field="account_id")
