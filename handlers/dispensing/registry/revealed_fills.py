"""Warn when a change of the pharmacy registry shows law enforcement fills that were hidden as a treatment program's (rule 98).

Such a change is not rejected, because it is also how a wrong type of facility is corrected.
"""

from collections.abc import Collection, Iterable, Mapping

from store.contract import Transaction
from store.dispensing import number_holders
from store.dispensing.dispensers import Dispenser


async def find_hidden_numbers(tx: Transaction, registered: Iterable[Dispenser]) -> Mapping[str, set[str]]:
    """Return the numbers whose fills are hidden, by the key of each dispenser that has any. Call this before the change."""
    numbers = {entry.dispenser: {*entry.numbers, *entry.shared_numbers} for entry in registered}
    if not numbers:
        return {}
    hidden = await number_holders.find_treatment_numbers(tx, set().union(*numbers.values()))
    return {key: own & hidden for key, own in numbers.items() if own & hidden}


async def describe_revealed_fills(tx: Transaction, dispenser: str, hidden_before: Collection[str]) -> str:
    """Return a warning if the dispenser has active records under a number that is no longer hidden, or else an empty text."""
    if not hidden_before:
        return ""
    visible = set(hidden_before) - await number_holders.find_treatment_numbers(tx, hidden_before)
    if not any([await number_holders.has_active_records(tx, number, dispenser) for number in sorted(visible)]):
        return ""
    return (
        "Law enforcement can now see stored fills of this dispenser that were hidden as those of an opioid treatment "
        "program. If a treatment program dispensed them, set the facility type to opioid treatment program immediately."
    )
