"""Find the number under which a pharmacy's record is stored, if the pharmacy's numbers have changed (rule 48).

A stored record keeps its key. So a fill that was reported under AB1234563, and is sent again under FE1234563 after a sale, is
treated as if it were sent under AB1234563. The same holds before the register knows the new number, if the submission has
another number that it knows. All other pharmacies cost no statement here.
"""

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from store.contract import Transaction
from store.dispensing import number_holders
from store.dispensing.dispensations import Content
from store.dispensing.dispensers import Dispenser
from store.dispensing.equivalent_keys import is_other_patient
from store.dispensing.number_holders import FillId, StoredFill


class SentRecord(NamedTuple):
    """A record with its status (new, revise or void), and the registered dispenser for which it was accepted."""

    content: Content
    status: str
    dispenser: Dispenser


class _Candidate(NamedTuple):
    """A stored record of the same fill. The best candidate is the greatest."""

    has_same_quantity: bool
    is_active: bool
    has_same_number: bool
    number: str


class _KnownFills:
    """The stored records of some fills, and those that the message has brought so far."""

    def __init__(self, stored: dict[FillId, dict[str, StoredFill]]) -> None:
        self._records_by_fill = stored

    def find(self, content: Content, number: str) -> Mapping[str, StoredFill]:
        """Return the records of the same fill under a number, by their quantity."""
        return self._records_by_fill.get(_identify_fill(content, number), {})

    def remember(self, record: SentRecord, number: str) -> None:
        """Add a record, because a later one of the same message may repeat it under another number."""
        content = record.content
        records = self._records_by_fill.setdefault(_identify_fill(content, number), {})
        before = records.get(content.quantity)
        if before and before.is_active and record.status == "new":  # A duplicate changes nothing.
            return
        records[content.quantity] = StoredFill(
            content.quantity,
            is_active=record.status != "void",
            patient_last_name=content.patient_last_name,
            patient_born_on=content.patient_born_on,
            owner=record.dispenser.dispenser,
            earlier_births=before.earlier_births | {before.patient_born_on} if before else frozenset(),
            lacks_original=record.status == "revise" and (before is None or before.lacks_original),
        )


def may_be_stored_elsewhere(dispenser: Dispenser, number: str) -> bool:
    """Return whether the records that a dispenser sends under this number must go through ``locate_records``."""
    return bool(dispenser.former_numbers or dispenser.shared_numbers) or number not in dispenser.numbers


async def locate_records(tx: Transaction, records: Sequence[SentRecord]) -> list[Content | None]:
    """Return each record under the number by which it must be stored, or None if its key is another dispenser's record."""
    if not records:
        return []
    # Otherwise two transactions could store one fill under two numbers.
    await tx.rows("dispensers.lock", dispensers={record.dispenser.dispenser for record in records})
    fills = {_identify_fill(record.content, number) for record in records for number in _list_numbers(record)}
    known = _KnownFills(await number_holders.load_fills(tx, fills))
    located: list[Content | None] = []
    for record in records:
        number = _choose_number(record, known)
        if number is None:
            located.append(None)
            continue
        content = record.content
        located.append(content if number == content.dispenser else content._replace(dispenser=number))
        known.remember(record, number)
    return located


def _identify_fill(content: Content, number: str) -> FillId:
    return number, content.prescription_number, content.filled_on, content.fill_number, content.partial_fill


def _list_numbers(record: SentRecord) -> set[str]:
    """Return the numbers under which the record may be stored.

    A record that is sent under a current number, such as the NPI, is never moved to another current one, such as the DEA number.
    """
    dispenser, sent_under = record.dispenser, record.content.dispenser
    numbers = {*dispenser.numbers, *dispenser.shared_numbers}
    if sent_under in dispenser.current_numbers:
        numbers.difference_update(dispenser.current_numbers)
    return numbers | {sent_under}


def _choose_number(record: SentRecord, known: _KnownFills) -> str | None:
    """Return the number under which to store a record, or None if its key is another dispenser's record."""
    content, dispenser = record.content, record.dispenser
    same_key = known.find(content, content.dispenser).get(content.quantity)
    if same_key is not None and _belongs_to_other(same_key, dispenser):
        return None
    # A pharmacy that reported a fill under two numbers voids one of them. Repeating that void must not remove the other.
    if same_key is not None and record.status == "void":
        return content.dispenser
    if candidates := _list_candidates(record, known):
        return max(candidates).number
    return content.dispenser


def _list_candidates(record: SentRecord, known: _KnownFills) -> list[_Candidate]:
    """Return the dispenser's records of the same fill. One with another quantity counts, so that check R32 finds the pair."""
    content, dispenser = record.content, record.dispenser
    # A revision may correct the patient, unless it has a record of its own to revise. That record may also arrive after it.
    may_change_patient = record.status == "revise" and not known.find(content, content.dispenser)
    candidates = []
    for number in _list_numbers(record):
        has_same_number = number == content.dispenser
        for fill in known.find(content, number).values():
            has_same_quantity = fill.quantity == content.quantity
            if _belongs_to_other(fill, dispenser):
                continue
            may_be_original = fill.lacks_original and record.status == "new" and number in dispenser.current_numbers
            may_be_any_patients = has_same_number or (has_same_quantity and (may_change_patient or may_be_original))
            if not may_be_any_patients and _is_another_patients(fill, record):
                continue
            # A new key under a number that another dispenser has now would be that dispenser's record.
            if has_same_quantity or has_same_number or number in dispenser.numbers:
                candidates.append(_Candidate(has_same_quantity, fill.is_active, has_same_number, number))
    return candidates


def _is_another_patients(fill: StoredFill, record: SentRecord) -> bool:
    """Return whether a stored record has never been this patient's. A file from before its correction may be sent again.

    A void in such a file was meant for the wrong patient's record, so it must not remove the corrected one.
    """
    content = record.content
    if record.status != "void" and content.patient_born_on in fill.earlier_births:
        return False
    return is_other_patient(fill, content.patient_last_name, content.patient_born_on)


def _belongs_to_other(fill: StoredFill, dispenser: Dispenser) -> bool:
    """Return whether a record is another dispenser's. One under a number that was never registered has no owner."""
    return bool(fill.owner) and fill.owner != dispenser.dispenser
