"""Store what is known about opioid treatment programs besides the registry's facility type (rule 98).

A row is about a registered dispenser, by its key, or about a number that the registry lacks. The other column is empty. When a
dispenser registers such a number, it inherits the status, and the number's row becomes ``lapsed``.

The table ``other_sites`` has the numbers whose records came with the NPI or NCPDP number of a dispenser that does not have them.
"""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from typing import Final, Literal

from store.contract import Transaction
from store.fields import build_from_row

PROGRAM: Final = "treatment_programme"
"""The facility type of a treatment program."""
TREATMENT_MARK: Final = "exempt:treatment"
"""The mark of a record that a program dispensed to treat opioid dependence (rule 43)."""

Status = Literal["records", "shared", "exemption", "omitted", "imported", "denied", "lapsed"]
"""These say why a dispenser's fills are hidden until somebody decides:

- ``records``: Its own records say that it is a program, or report methadone as treatment of dependence.
- ``shared``: Its records have the NPI or NCPDP number of a dispenser that is or may be a program.
- ``exemption``: It was given the exemption of a program.
- ``omitted``: The registry had it as a program, and a later change did not say what it is.
- ``imported``: An import says that it is a program, but could not replace a facility type that was edited here.

The others hide nothing:

- ``denied``: Somebody has answered one of those signs, and said that the dispenser is not a program.
- ``lapsed``: The row no longer says anything.
"""
UNDECIDED: Final = frozenset({"records", "shared", "exemption", "omitted", "imported"})


@dataclass(frozen=True, slots=True)
class PossibleProgram:
    """A dispenser whose fills are hidden although the registry does not have it as a treatment program."""

    number: str
    name: str
    """It is empty if the number is not registered."""
    status: Status


async def load_statuses(tx: Transaction, dispensers: Collection[str]) -> Mapping[str, Status]:
    """Return the status of those of these dispensers that have one, by their keys."""
    if not dispensers:
        return {}
    rows = await tx.rows("treatment_statuses.of_dispensers", dispensers=sorted(dispensers))
    return {row["dispenser"]: row["status"] for row in rows}


async def load_status(tx: Transaction, dispenser: str) -> Status | None:
    """Return the status of one dispenser."""
    statuses = await load_statuses(tx, [dispenser])
    return statuses.get(dispenser)


async def set_status(tx: Transaction, dispenser: str, status: Status) -> None:
    """Replace the status of a dispenser."""
    await tx.run("treatment_statuses.put", dispenser=dispenser, number="", status=status)


async def add_claim(tx: Transaction, *, dispenser: str = "", number: str = "", status: Status = "records") -> bool:
    """Give a dispenser or an unregistered number a status, unless it is undecided or denied. Return whether that happened."""
    return await tx.run("treatment_statuses.claim", dispenser=dispenser, number=number, status=status) > 0


async def inherit_claim(tx: Transaction, number: str, dispenser: str) -> None:
    """Pass a number's claim on to the dispenser that registers it. An earlier decision was not about that number."""
    claim = await tx.row("treatment_statuses.of_number", number=number)
    if claim is None or claim["status"] not in UNDECIDED:
        return
    await tx.run("treatment_statuses.put", dispenser="", number=number, status="lapsed")
    if await load_status(tx, dispenser) not in UNDECIDED:
        await set_status(tx, dispenser, claim["status"])


async def add_other_sites(tx: Transaction, sites: Collection[tuple[str, str]]) -> None:
    """Store pairs of a dispenser's key and a number whose records came with that dispenser's NPI or NCPDP number."""
    if sites:
        await tx.insert_all("treatment_statuses.put_other_site", sorted(sites))


async def lock_other_sites(tx: Transaction, dispenser: str) -> None:
    """Wait for the transactions that store records with this dispenser's NPI or NCPDP number, and hold up later ones."""
    await tx.rows("treatment_statuses.lock_sites", dispenser=dispenser)


async def lock_and_check_program(tx: Transaction, dispenser: str) -> bool:
    """Return whether a dispenser is or may be a program. ``lock_other_sites`` then waits until this transaction has ended."""
    await tx.rows("treatment_statuses.share_sites", dispenser=dispenser)
    (entry,) = await tx.rows("number_holders.entry", dispenser=dispenser)
    return entry["facility"] == PROGRAM or await load_status(tx, dispenser) in UNDECIDED


async def load_other_sites(tx: Transaction, dispenser: str) -> list[str]:
    """Return the other numbers that have active records, and were reported with a dispenser's NPI or NCPDP number."""
    numbers = sorted(row["number"] for row in await tx.rows("treatment_statuses.other_sites", dispenser=dispenser))
    return [number for number in numbers if await tx.row("treatment_statuses.active_record", dispenser=number)]


async def load_undecided(tx: Transaction) -> Sequence[PossibleProgram]:
    """Return the dispensers and numbers that await an administrator's decision."""
    return [build_from_row(PossibleProgram, row) for row in await tx.rows("treatment_statuses.undecided")]
