"""Store what is known about opioid treatment programs besides the registry's facility type (rule 98).

A row is about a registered dispenser, by its key, or about a number that the registry lacks. The other column is empty. When a
dispenser registers such a number, it inherits the status, and the number's row becomes ``registered``.
"""

from __future__ import annotations

import json
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from typing import Final, Literal

from store.contract import Transaction
from store.fields import build_from_row

PROGRAM: Final = "treatment_programme"
"""The facility type of a treatment program."""
TREATMENT_MARK: Final = "exempt:treatment"
"""The mark of a record that a program dispensed to treat opioid dependence (rule 43)."""

Status = Literal["records", "exemption", "omitted", "denied"]
"""``denied`` is the decision that a dispenser is not a program. The others say why its fills are hidden until somebody decides:

- ``records``: Its own records say that it is a program.
- ``exemption``: It was given the exemption of a program.
- ``omitted``: The registry had it as a program, and a later change did not say what it is.
"""
UNDECIDED: Final = frozenset({"records", "exemption", "omitted"})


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
    rows = await tx.rows("treatment_statuses.of_dispensers", dispensers=json.dumps(sorted(dispensers)))
    return {row["dispenser"]: row["status"] for row in rows}


async def load_status(tx: Transaction, dispenser: str) -> Status | None:
    """Return the status of one dispenser."""
    statuses = await load_statuses(tx, [dispenser])
    return statuses.get(dispenser)


async def set_status(tx: Transaction, dispenser: str, status: Status) -> None:
    """Replace the status of a dispenser."""
    await tx.run("treatment_statuses.put", dispenser=dispenser, number="", status=status)


async def add_claim(tx: Transaction, *, dispenser: str = "", number: str = "") -> None:
    """Store that the records of a dispenser, or those under an unregistered number, say that they are a program's."""
    await tx.run("treatment_statuses.claim", dispenser=dispenser, number=number, status="records")


async def inherit_claim(tx: Transaction, number: str, dispenser: str) -> None:
    """Pass a number's claim on to the dispenser that registers it. An earlier decision was not about that number."""
    has_claim = await tx.run("treatment_statuses.register_number", number=number) > 0
    if has_claim and await load_status(tx, dispenser) not in UNDECIDED:
        await set_status(tx, dispenser, "records")


async def load_undecided(tx: Transaction) -> Sequence[PossibleProgram]:
    """Return the dispensers and numbers that await an administrator's decision."""
    return [build_from_row(PossibleProgram, row) for row in await tx.rows("treatment_statuses.undecided")]
