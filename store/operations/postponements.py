"""Store which scheduled jobs have postponed a penalty, so that any scheduler can repeat their runs."""

from dataclasses import dataclass
from datetime import date, datetime

from store.contract import Transaction
from store.fields import build_from_row, run_with_attribute_parameters


@dataclass(frozen=True, slots=True)
class Postponement:
    """A run that has left out some penalties."""

    sweep: str
    run_on: date
    deadline_at: datetime
    """The earliest of their deadlines."""


async def put(tx: Transaction, postponement: Postponement) -> None:
    """Store a job's postponement in place of its previous one."""
    await run_with_attribute_parameters(tx, "postponements.put", postponement)


async def end(tx: Transaction, sweep: str, run_on: date) -> None:
    """Store that a run has left nothing out. The postponement of a later date stays."""
    await run_with_attribute_parameters(tx, "postponements.end", sweep=sweep, run_on=run_on)


async def load(tx: Transaction) -> dict[str, Postponement]:
    """Return the postponements by job."""
    return {row["sweep"]: build_from_row(Postponement, row) for row in await tx.rows("postponements.all")}
