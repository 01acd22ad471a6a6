"""Remember who has had each number that a dispenser has given up, for example in a sale (rule 48).

For example, pharmacy A gives up its DEA number, and pharmacy B registers it a month later. Until then, the number still
identifies A. Afterward it identifies B, and is *shared*: the *owner* of a record under it is whoever had the number when the
record was first stored. If A was a treatment program, the number stays protected (rule 98).

A row of ``number_holders`` says that a dispenser had a number from the message ``since_seq`` on. ``facility`` is its type of
facility on the day when it gave the number up, or ``denied`` if it had been decided by then that it is not a treatment program.
A number that was never given up has no rows.

``dispenser`` is a dispenser's key, except in the table of records, where that column has the number.
"""

from collections import defaultdict
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import batched
from typing import Literal, NamedTuple

from store.contract import Row, Transaction
from store.dispensing import treatment_statuses
from store.dispensing.treatment_statuses import PROGRAM, UNDECIDED, Status
from store.fields import build_from_row
from store.fill_rows import RecordKey

_State = Literal["held", "unused", "erased"]
"""A holder is ``unused`` if it had no records under the number when another one took it, and ``erased`` if it was a mistake."""


@dataclass(frozen=True, slots=True)
class _Holder:
    dispenser: str
    since_seq: int


@dataclass(slots=True)
class NumberHistory:
    """What remains of a dispenser's changes of numbers."""

    identifying: set[str] = field(default_factory=set)
    """The numbers that identify it, whether or not it has them now."""
    shared: set[str] = field(default_factory=set)
    """The numbers under which both it and another dispenser may have records."""


class StoredFill(NamedTuple):
    """One record of a fill. ``owner`` is a dispenser's key, or empty if the record's number was never registered."""

    quantity: str
    is_active: bool
    patient_last_name: str
    patient_born_on: str
    owner: str
    earlier_births: frozenset[str] = frozenset()
    """The birth dates in its earlier versions."""
    lacks_original: bool = False
    """Whether it is a revision whose new record has not arrived."""


FillId = tuple[str, str, str, int, int]
"""A record's key without its quantity: dispenser number, prescription number, date filled, fill number and partial fill."""

_SLICE_FILLS = 5000  # This bounds the size of one statement.


async def replace_numbers(tx: Transaction, dispenser: str, numbers: Collection[str], *, seq: int) -> set[str]:
    """Record which numbers a dispenser takes and gives up. Return all numbers that identify it afterward.

    Call this before its entry in the register changes.
    """
    entry = await tx.row("number_holders.entry", dispenser=dispenser)
    status = await treatment_statuses.load_status(tx, dispenser)
    old_numbers = {entry["dea"], entry["npi"], entry["ncpdp"]} - {""} if entry else set()
    new_numbers = set(numbers)
    for number in sorted(new_numbers - old_numbers):
        await _inherit_protection(tx, number, dispenser)
        await _take(tx, number, dispenser, seq)
    if entry is None:
        return new_numbers
    for number in sorted(old_numbers - new_numbers):
        await _give_up(tx, number, dispenser, _choose_last_facility(entry["facility"], status))
    history = await _load_history(tx, dispenser)
    return new_numbers | history.identifying


def _choose_last_facility(facility: str, status: Status | None) -> str:
    """Return what a dispenser was under a number that it gives up. A later decision may be only about a buyer (rule 98)."""
    if facility == PROGRAM or status in UNDECIDED:
        return PROGRAM
    return "denied" if status == "denied" else facility


async def _inherit_protection(tx: Transaction, number: str, dispenser: str) -> None:
    """Keep a number protected that was unregistered until now, or that the dispenser takes back."""
    await treatment_statuses.inherit_claim(tx, number, dispenser)
    if await was_given_up_as(tx, number, dispenser, PROGRAM):
        await treatment_statuses.set_status(tx, dispenser, "omitted")  # It was a program, so this needs a decision.


async def was_given_up_as(tx: Transaction, number: str, dispenser: str, facility: str) -> bool:
    """Return whether a dispenser gave up this number with this ``facility``."""
    return await tx.row("number_holders.given_up_as", number=number, dispenser=dispenser, facility=facility) is not None


async def keep_protected(tx: Transaction, number: str, dispenser: str) -> None:
    """Store that a dispenser was a treatment program when it gave up this number."""
    await tx.run("number_holders.keep_protected", number=number, dispenser=dispenser)


async def _take(tx: Transaction, number: str, dispenser: str, seq: int) -> None:
    holders = await _load_holders_latest_first(tx, number)
    if not holders:  # Nobody has given the number up, so it needs no row.
        return
    latest = holders[0]
    if latest.dispenser == dispenser:  # A change is taken back.
        await _put(tx, number, latest)
        return
    if not await _has_records(tx, number, latest):
        await _set_state(tx, number, latest, "unused")
    await _release(tx, number, latest)
    await _put(tx, number, _Holder(dispenser, seq))


async def _give_up(tx: Transaction, number: str, dispenser: str, facility: str) -> None:
    holders = await _load_holders_latest_first(tx, number)
    holder = holders[0] if holders else _Holder(dispenser, since_seq=0)  # The first holder has had it from the start.
    was_taken_by_mistake = len(holders) > 1 and not await _has_records(tx, number, holder)
    if was_taken_by_mistake:
        await _erase(tx, number, [holder])
    else:
        await _put(tx, number, holder, facility)


async def erase_number(tx: Transaction, number: str, dispenser: str) -> None:
    """Forget that a dispenser ever had a former number. The records under it belong to the number's other holder, if any."""
    holders = await _load_holders_latest_first(tx, number)
    await _erase(tx, number, [holder for holder in holders if holder.dispenser == dispenser])


async def _erase(tx: Transaction, number: str, holders: Sequence[_Holder]) -> None:
    """Erase holders of a number. If it identified one of them, it goes back to the holder before."""
    is_released = False
    for holder in holders:
        await _set_state(tx, number, holder, "erased")
        is_released |= await _release(tx, number, holder)
    remaining = await _load_holders_latest_first(tx, number) if is_released else ()
    if remaining:
        previous = remaining[0]
        await _set_state(tx, number, previous, "held")
        await tx.run("dispensers.put_number", number=number, dispenser=previous.dispenser)


async def _release(tx: Transaction, number: str, holder: _Holder) -> bool:
    """Stop a number from identifying a holder. Return whether it did identify that holder."""
    return await tx.run("number_holders.release", number=number, dispenser=holder.dispenser) > 0


async def _load_holders_latest_first(tx: Transaction, number: str) -> list[_Holder]:
    return [build_from_row(_Holder, row) for row in await tx.rows("number_holders.of_number", number=number)]


async def _has_records(tx: Transaction, number: str, latest: _Holder) -> bool:
    return await tx.row("number_holders.used_since", dispenser=number, since_seq=latest.since_seq) is not None


async def has_active_records(tx: Transaction, number: str, dispenser: str) -> bool:
    """Return whether a dispenser owns an active record under a number."""
    return await tx.row("number_holders.active_of_owner", number=number, owner=dispenser) is not None


async def _put(tx: Transaction, number: str, holder: _Holder, facility: str = "") -> None:
    await tx.run(
        "number_holders.put",
        number=number,
        since_seq=holder.since_seq,
        dispenser=holder.dispenser,
        facility=facility,
        state="held",
    )


async def _set_state(tx: Transaction, number: str, holder: _Holder, state: _State) -> None:
    await tx.run(
        "number_holders.set_state", number=number, since_seq=holder.since_seq, dispenser=holder.dispenser, state=state
    )


async def load_histories(tx: Transaction, dispensers: Collection[str]) -> defaultdict[str, NumberHistory]:
    """Return the history of each of these dispensers, by its key. Most histories are empty."""
    histories = defaultdict[str, NumberHistory](NumberHistory)
    if not dispensers:
        return histories
    for row in await tx.rows("number_holders.of_dispensers", dispensers=sorted(dispensers)):
        history = histories[row["dispenser"]]
        if row["identifies"] == row["dispenser"]:
            history.identifying.add(row["number"])
        if row["other_holders"]:
            history.shared.add(row["number"])
    return histories


async def _load_history(tx: Transaction, dispenser: str) -> NumberHistory:
    return (await load_histories(tx, [dispenser]))[dispenser]


async def load_aliases(tx: Transaction, numbers: Collection[str]) -> Mapping[str, Sequence[str]]:
    """Return the other numbers, current and former, of these numbers' dispensers. One that was never used may be left out."""
    aliases = defaultdict(list)
    for row in await tx.rows("number_holders.aliases", numbers=sorted(numbers)):
        aliases[row["number"]].append(row["other_number"])
    return aliases


async def find_treatment_numbers(tx: Transaction, numbers: Collection[str]) -> set[str]:
    """Return those of these numbers under which an opioid treatment program may have records (rule 98).

    This is the only definition of a program's records. It covers the dispensers that the registry has as programs, those whose
    status is undecided, and any number with a record that is marked as a program's, unless a decision has overruled the mark.

    A program's former number stays among them after another dispenser has registered it, because the program's software may
    still be using it.
    """
    rows = await tx.rows("number_holders.treatment_programs", numbers=sorted(numbers))
    return {row["number"] for row in rows}


async def load_fills(tx: Transaction, fills: Collection[FillId]) -> defaultdict[FillId, dict[str, StoredFill]]:
    """Return the records of some fills by their quantity, without those that were moved to another number."""
    stored = defaultdict[FillId, dict[str, StoredFill]](dict)
    fill_ids = sorted(fills)
    for batch in batched(fill_ids, _SLICE_FILLS):
        for row in await tx.rows("number_holders.fills", fills=batch):
            if row["marks"] == "moved":
                continue
            stored[_identify_fill(row)][row["quantity"]] = StoredFill(
                quantity=row["quantity"],
                is_active=row["state"] == "active",
                patient_last_name=row["patient_last_name"],
                patient_born_on=row["patient_born_on"],
                owner=row["owner"],
                earlier_births=frozenset((row["earlier_births"] or "").split(",")),
                lacks_original=bool(row["lacks_original"]),
            )
    return stored


async def select_own_rows(tx: Transaction, dispenser: str, rows: Sequence[Row]) -> Sequence[Row]:
    """Return these records without those that another dispenser stored while it had one of this dispenser's numbers."""
    shared = (await _load_history(tx, dispenser)).shared
    stored = await load_fills(tx, {_identify_fill(row) for row in rows if row["dispenser"] in shared})

    def is_own(row: Row) -> bool:
        fill = stored[_identify_fill(row)].get(row["quantity"])
        return fill is not None and fill.owner == dispenser

    return [row for row in rows if row["dispenser"] not in shared or is_own(row)]


async def find_owners(tx: Transaction, keys: Collection[RecordKey]) -> dict[RecordKey, str]:
    """Return the key of each record's owner, which is the same under all of its numbers.

    A number that the registry lacks stands for itself. It may be another site's, even if it came with a registered NPI.
    """
    rows = await tx.rows("number_holders.holders", numbers={key[0] for key in keys}) if keys else ()
    holders = {row["number"]: row["dispenser"] for row in rows}
    return await assign_owners(tx, keys, holders, {row["number"] for row in rows if row["other_holders"]})


async def assign_owners(
    tx: Transaction, keys: Collection[RecordKey], holders: Mapping[str, str], shared_numbers: Collection[str]
) -> dict[RecordKey, str]:
    """Do the same as ``find_owners``, given each number's holder, and the numbers that others have had too."""
    owners = {key: holders.get(key[0], key[0]) for key in keys}
    shared_fills = {
        (dispenser, number, filled_on, fill_number, partial_fill)
        for dispenser, number, filled_on, fill_number, _quantity, partial_fill in keys
        if dispenser in shared_numbers
    }
    for fill_id, records in (await load_fills(tx, shared_fills)).items():
        dispenser, number, filled_on, fill_number, partial_fill = fill_id
        for quantity, record in records.items():
            owners[dispenser, number, filled_on, fill_number, quantity, partial_fill] = record.owner or dispenser
    return owners


async def find_owner_numbers(tx: Transaction, rows: Sequence[Row], holders: Mapping[str, str]) -> list[str]:
    """Return for each record a number that identifies its owner today. That is the record's own number, if possible.

    ``holders`` has the key of the dispenser that each shared number identifies. Records under other numbers cost no statement.
    """
    stored = await load_fills(tx, {_identify_fill(row) for row in rows if row["dispenser"] in holders})
    current_numbers: dict[str, str] = {}
    numbers = []
    for row in rows:
        record_number = row["dispenser"]
        fill = stored[_identify_fill(row)].get(row["quantity"])
        if fill is None or fill.owner == holders[record_number]:
            numbers.append(record_number)
            continue
        if fill.owner not in current_numbers:
            current_numbers[fill.owner] = await _load_current_number(tx, fill.owner)
        numbers.append(current_numbers[fill.owner])
    return numbers


async def _load_current_number(tx: Transaction, dispenser: str) -> str:
    (entry,) = await tx.rows("number_holders.entry", dispenser=dispenser)
    return str(entry["dea"] or entry["npi"] or entry["ncpdp"])


def _identify_fill(row: Row) -> FillId:
    return row["dispenser"], row["prescription_number"], row["filled_on"], row["fill_number"], row["partial_fill"]
