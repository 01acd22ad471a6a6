"""Keep an imported fill once, although its pharmacy has a DEA number, an NPI and an NCPDP number (rules 48, 130).

The key of a record has only one of them, and an extract may name another than the pharmacy does. The same record under another
number of the register's entry is its twin. Nearly always no record is stored under those, which one query shows.
"""

from __future__ import annotations

import json
from collections import defaultdict
from collections.abc import Collection, Mapping, Sequence
from datetime import datetime

from store.contract import Transaction
from store.dispensing import dispensations
from store.dispensing.dispensations import Content, LastVersion, columns_of
from store.dispensing.extracts import is_imported
from store.dispensing.order import Said
from store.fill_rows import FillKey, RecordKey, read_fill_key


async def take_over(tx: Transaction, sent: Sequence[tuple[Sequence[Content], int]], *, now: datetime) -> None:
    """Move imported twins to the number that a pharmacy uses, so that its records replace, revise or void them.

    ``sent`` has runs of records of one dispenser, each with its message.
    """
    others = await _in_use(tx, {contents[0].dispenser for contents, _ in sent if contents})
    for contents, seq in sent if others else ():
        for identity, twins in (await _twins(tx, contents, others)).items():
            for twin, last in twins.items():
                if last.is_active and is_imported(last.said.at):
                    await tx.run("other_numbers.copy", **columns_of(twin), number=read_fill_key(identity).dispenser)
                    await _retire(tx, twin, Said(last.said.at, seq), now)


async def replace_twins(tx: Transaction, contents: Sequence[Content], *, now: datetime, seq: int) -> Sequence[Content]:
    """Void the twins from older extracts. Return the rows of an extract without those whose twin wins over them."""
    others = await _in_use(tx, {content.dispenser for content in contents})
    if not others:
        return contents
    found, kept = await _twins(tx, contents, others), []
    for content in contents:
        said, twins = Said(content.said_at, seq), found.get(content.identity, {})
        if all(is_imported(last.said.at) and last.said <= said for last in twins.values()):
            kept.append(content)
            for twin, last in found.pop(content.identity, {}).items():
                if last.is_active:
                    await _retire(tx, twin, said, now)
    return kept


async def _in_use(tx: Transaction, numbers: Collection[str]) -> Mapping[str, Sequence[str]]:
    others = defaultdict(list)
    for row in await tx.rows("other_numbers.in_use", numbers=json.dumps(sorted(numbers))) if numbers else ():
        others[row["number"]].append(row["other_number"])
    return others


async def _twins(
    tx: Transaction, contents: Sequence[Content], others: Mapping[str, Sequence[str]]
) -> dict[RecordKey, dict[FillKey, LastVersion]]:
    """Return the stored twins of each record that has some."""
    identity_by_twin: dict[RecordKey, RecordKey] = {}
    for content in contents:
        for number in others.get(content.dispenser, ()):
            twin_key = (
                number,
                content.prescription_number,
                content.filled_on,
                content.fill_number,
                content.quantity,
                content.partial_fill,
            )
            identity_by_twin[twin_key] = content.identity
    twins: dict[RecordKey, dict[FillKey, LastVersion]] = {}
    for twin, last in (await dispensations.last_versions(tx, identity_by_twin)).items():
        twins.setdefault(identity_by_twin[twin], {})[twin] = last
    return twins


async def _retire(tx: Transaction, twin: RecordKey, said: Said, now: datetime) -> None:
    await dispensations.void_stored(tx, twin, said, now=now)
    await tx.run("other_numbers.mark_moved", **columns_of(twin))
