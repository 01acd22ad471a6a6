"""Keep an imported fill under the number that its pharmacy had before a sale (rules 48 and 98).

For example, a treatment program is sold and becomes a pharmacy. Only its former DEA number stays hidden from law enforcement.
A later extract must leave the program's fills there, whether it names that number, the buyer's, or the NPI that both have.
A new fill with only that NPI may be the seller's or the buyer's, so it is rejected.
"""

from collections.abc import Container, Mapping, Sequence, Set
from typing import Final, NamedTuple

from handlers.data_import.key_conflicts import FillRow
from messages.import_ import RefusedRow
from messages.record_layout import JSON_NAMES
from store.contract import Transaction
from store.dispensing import dispensations, number_holders
from store.dispensing.dispensations import Content
from store.dispensing.dispensers import Dispenser
from store.dispensing.number_holders import FillId, StoredFill
from store.fill_rows import FillKey

_NEEDS_DEA: Final = (
    "is required for this pharmacy, because an opioid treatment program has had its other numbers. Enter the DEA number "
    "under which the fill was dispensed"
)


class _Rank(NamedTuple):
    """How well a number suits a row. The best one is the greatest."""

    keeps_protection: bool
    has_same_key: bool
    has_same_fill: bool
    is_of_row: bool


class _OnFile(NamedTuple):
    """What is stored under the numbers that the rows could belong to."""

    fills: Mapping[FillId, dict[str, StoredFill]]
    protected: Set[str]
    """The earlier numbers that are a treatment program's."""
    protected_now: Set[str]
    """The same among the numbers that the rows name."""
    protected_keys: Container[FillKey]
    """Unlike ``fills``, this includes the records that an earlier release moved away from a protected number."""


async def keep_former_numbers(
    tx: Transaction, rows: Sequence[FillRow], entries: Mapping[str, Dispenser], without_dea: Container[int]
) -> tuple[Sequence[FillRow], Sequence[RefusedRow]]:
    """Return the rows, each under the number that its fill belongs to, and those for which that cannot be told.

    ``entries`` has the pharmacy of each row's number, and ``without_dea`` the positions of the rows that name no DEA number.
    """
    earlier_numbers = {number: _list_earlier_numbers(entry) for number, entry in entries.items()}
    affected = [row for row in rows if earlier_numbers.get(row.content.dispenser)]
    if not affected:
        return rows, ()
    choices = {
        number: sorted({number, entry.numbers[0], *earlier_numbers[number]}) for number, entry in entries.items()
    }
    on_file = await _load_on_file(tx, affected, choices, set().union(*earlier_numbers.values()))

    renumbered = {}
    refused = {}
    for row in affected:
        content, entry = row.content, entries[row.content.dispenser]
        ranks = {number: _rank(content, number, entry, on_file) for number in choices[content.dispenser]}
        best = max(ranks, key=ranks.__getitem__)
        may_be_programs = row.position in without_dea and on_file.protected & earlier_numbers[content.dispenser]
        if may_be_programs and _would_expose(row, best, ranks[best], on_file):
            refused[row.position] = RefusedRow(row=row.position, field=JSON_NAMES["PHA03"], text=_NEEDS_DEA)
            continue
        renumbered[row.position] = row._replace(content=content._replace(dispenser=best))
        # A later row of this batch may revise or void the fill under another number.
        on_file.fills[_identify_fill(_build_key(content, best))][content.quantity] = StoredFill(
            content.quantity, row.status != "void", content.patient_last_name, content.patient_born_on, entry.dispenser
        )
    return [renumbered.get(row.position, row) for row in rows if row.position not in refused], list(refused.values())


async def _load_on_file(
    tx: Transaction, rows: Sequence[FillRow], choices: Mapping[str, Sequence[str]], earlier_numbers: set[str]
) -> _OnFile:
    keys = {_build_key(row.content, number) for row in rows for number in choices[row.content.dispenser]}
    protected = await number_holders.find_treatment_numbers(tx, earlier_numbers)
    return _OnFile(
        fills=await number_holders.load_fills(tx, set(map(_identify_fill, keys))),
        protected=protected,
        protected_keys=await dispensations.lock_last_versions(tx, {key for key in keys if key.dispenser in protected}),
        protected_now=await number_holders.find_treatment_numbers(tx, {row.content.dispenser for row in rows}),
    )


def _would_expose(row: FillRow, number: str, rank: _Rank, on_file: _OnFile) -> bool:
    """Return whether a row would add a new fill under a number that law enforcement can see."""
    is_protected = number in on_file.protected or number in on_file.protected_now
    return row.status != "void" and not rank.has_same_fill and not is_protected


def _rank(content: Content, number: str, entry: Dispenser, on_file: _OnFile) -> _Rank:
    key = _build_key(content, number)
    stored = on_file.fills.get(_identify_fill(key), {})
    own_quantities = {quantity for quantity, fill in stored.items() if fill.owner in ("", entry.dispenser)}
    was_moved = key in on_file.protected_keys and content.quantity not in stored
    is_of_row = number == content.dispenser
    return _Rank(
        keeps_protection=number in on_file.protected and (is_of_row or was_moved or bool(own_quantities)),
        has_same_key=content.quantity in own_quantities,
        has_same_fill=bool(own_quantities),
        is_of_row=is_of_row,
    )


def _list_earlier_numbers(entry: Dispenser) -> set[str]:
    """Return the numbers that a pharmacy has given up, including those that another one has registered since."""
    return {*entry.former_numbers, *entry.shared_numbers}.difference(entry.current_numbers)


def _build_key(content: Content, number: str) -> FillKey:
    return FillKey._make(content.identity)._replace(dispenser=number)


def _identify_fill(key: FillKey) -> FillId:
    return key.dispenser, key.prescription_number, key.filled_on, key.fill_number, key.partial_fill
