"""Store under which numbers a registered treatment program has dispensed, and whose records must be checked (rule 43).

A row is about the records that one dispenser has under one number. A sale replaces the number, so the row of the seller's
number keeps saying what the seller was.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import date
from typing import NamedTuple

from store.contract import Transaction
from store.fields import build_from_row


@dataclass(frozen=True, slots=True)
class PendingCheck:
    """A number whose records may have the wrong marks."""

    number: str
    dispenser: str
    """The dispenser's key, or empty if the number is not registered."""
    is_program: int
    requests: int
    """How often a check was requested. It shows whether another request arrived during the check."""
    is_repair: bool = False
    """Whether the check only repairs the marks that an earlier release left."""


class MarksChange(NamedTuple):
    """The last day on which stored marks under a number changed, and the last message whose records that covered."""

    changed_on: date
    upto_seq: int


async def set_program(tx: Transaction, dispenser: str, numbers: Iterable[str], *, is_program: bool) -> None:
    """Store whether a dispenser is a program under these numbers. If that is new, their records will be checked."""
    for number in sorted(numbers):
        await tx.run("program_numbers.put", number=number, dispenser=dispenser, is_program=int(is_program))


async def request_check(
    tx: Transaction, dispenser: str, numbers: Iterable[str], *, is_known_only: bool = False, is_repair: bool = False
) -> None:
    """Have a dispenser's records under these numbers checked. ``is_known_only`` skips the numbers that have no row."""
    statement = "program_numbers.request_repair" if is_repair else "program_numbers.request"
    if is_known_only:
        statement = "program_numbers.request_if_known"
    for number in sorted(numbers):
        await tx.run(statement, number=number, dispenser=dispenser)


async def watch(tx: Transaction, dispenser: str, number: str) -> None:
    """Have a dispenser's records under a number checked whenever the drug table changes."""
    await tx.run("program_numbers.watch", number=number, dispenser=dispenser)


async def request_check_of_programs(tx: Transaction) -> None:
    """Have the records of all programs and watched numbers checked, because the drug table has changed."""
    await tx.run("program_numbers.request_all")


async def find_programs(tx: Transaction, numbers: Collection[str]) -> set[tuple[str, str]]:
    """Return pairs of one of these numbers and the key of a dispenser that is or was a program under it."""
    rows = await tx.rows("program_numbers.among", numbers=sorted(numbers))
    return {(row["number"], row["dispenser"]) for row in rows if row["is_program"]}


async def load_changes(tx: Transaction, numbers: Collection[str]) -> Mapping[str, MarksChange]:
    """Return the latest change of marks under each of these numbers that has had one."""
    rows = await tx.rows("program_numbers.among", numbers=sorted(numbers)) if numbers else ()
    changes = sorted((row["changed_on"], row["changed_seq"], row["number"]) for row in rows if row["changed_on"])
    return {number: MarksChange(date.fromisoformat(day), seq) for day, seq, number in changes}


async def load_pending_checks(tx: Transaction) -> Sequence[PendingCheck]:
    """Return the numbers whose records must be checked."""
    return [build_from_row(PendingCheck, row) for row in await tx.rows("program_numbers.pending")]


async def record_change(tx: Transaction, check: PendingCheck, change: MarksChange) -> None:
    """Store that marks have changed, so that the number's patients are recounted when the check is finished."""
    await tx.run(
        "program_numbers.record_change",
        number=check.number,
        dispenser=check.dispenser,
        changed_on=change.changed_on,
        changed_seq=change.upto_seq,
    )


async def record_other_change(tx: Transaction, dispenser: str, number: str, change: MarksChange) -> None:
    """Do the same for a change that no check has made."""
    await watch(tx, dispenser, number)
    await record_change(tx, PendingCheck(number, dispenser, is_program=0, requests=0), change)


async def finish_check(tx: Transaction, check: PendingCheck) -> bool:
    """Store that a check is done, unless another was requested meanwhile. Return whether the patients need a recount."""
    key = {"number": check.number, "dispenser": check.dispenser}
    await tx.run("program_numbers.finish", **key, requests=check.requests)
    return await tx.run("program_numbers.take_recount", **key) > 0
