"""Random histories of patients: what the projection computed step by step must equal a full recount in every column.

.venv/bin/python -m tests.conformance.histories 5000     # so many histories on SQLite; prints each seed that differs
"""

import asyncio
import logging
import sys
import tempfile
from dataclasses import replace
from pathlib import Path
from random import Random
from typing import Any
from unittest.mock import patch

import structlog

from handlers.patients.keys import use_secret
from handlers.reviews import backlog
from messages.errors import StoreAway
from store.contract import Store
from store.reviews import treatments
from tests.conformance.shared_keys import NAMES, ZIPS, StoreAndModel, key, open_both
from tests.helpers.databases import Fault, FaultyStore, rows, sqlite_store
from workers.projection import _projected_messages, _stale_patients
from workers.projection.projection import TreatmentsProjection

_STEPS = 60
_DAYS = 90
_ACTS = ("fill",) * 8 + ("revise", "void", "review", "review", "review", "apart", "rejoin", "merge", "split")
_TABLES = {
    "treatments": "*",
    "missed_reviews": "*",
    "patient_records": "*",
    "clinical_alerts": "patient_id, rule, raised_on, prescriber",
}


async def compare(store: Store, seed: int) -> int:
    """Live one history; return how often the tables were compared.

    Raises:
        AssertionError: names the seed and the rows that differ.
    """
    if seed % 2:
        return await _live(store, seed)
    # Small limits divide a few records as a large backlog is divided.
    with (
        patch.multiple(_projected_messages, _PAGE_RECORDS=1, _BACKLOG_MAX=5),
        patch.multiple(_stale_patients, _MISSED_REVIEWS_AT_ONCE=1),
        patch.multiple(backlog, _SLICE_MAX=2, _VARIANTS_MAX=2, _CHANGES_MAX=2),
    ):
        return await _live(store, seed)


async def _live(store: Store, seed: int) -> int:
    chance, both = Random(seed), await open_both(store)
    numbers: dict[str, int] = {"treatment_gap_days": chance.choice((2, 10, 30)), "alert_daily_mme": 0}
    if chance.random() < 0.5:  # With alerts, new records are counted in another way.
        numbers |= {
            "alert_daily_mme": 50, "alert_dispensers": 1, "alert_prescribers": 1, "alert_opioid_with_benzodiazepine": True,
            "alert_window_days": 20,
        }  # fmt: skip
    policy = both.projection.programme.policy.model_copy(update=numbers)
    both.projection = replace(both.projection, programme=replace(both.projection.programme, policy=policy))
    compared = 0
    for _ in range(_STEPS):
        await _act(both, chance)
        if chance.random() < 0.3:
            await _crash(both, chance)
            await both.project()
            before = await _tables(store)
            await store.write(treatments.request_recount)
            await both.project()
            after = await _tables(store)
            compared += 1
            for table in _TABLES:
                assert before[table] == after[table], (seed, table, before[table] ^ after[table])
    await both.project()
    before = await _tables(store)
    await both.rebuilt()  # A recount keeps the records of each patient. This begins with empty tables.
    assert before == await _tables(store), (seed, "rebuilt")
    return compared + 1


async def _act(both: StoreAndModel, chance: Random) -> None:
    name, code, number = chance.choice(NAMES), chance.choice(ZIPS), str(chance.randrange(_DAYS))
    match chance.choice(_ACTS):
        case "fill" if number not in both.records:
            await both.fill(number, name, code, int(number) - chance.choice((0, 0, 1, 40)))
        case "revise" if both.records:
            number = chance.choice(sorted(both.records))
            await both.fill(number, name, code, int(number), status="revise")
        case "void" if both.records:
            await both.void(chance.choice(sorted(both.records)))
        case "review":
            await both.review(chance.randrange(_DAYS), name=name, zip_code=code)
        case "apart":
            await both.separate(name)
        case "rejoin" if name in both.apart:
            await both.rejoin(name)
        case "merge":
            await both.merge(key(NAMES[0]), key(NAMES[1]))
        case "split" if both.aliases:
            one = chance.choice(sorted(both.aliases))
            await both.split(both.aliases[one], one)


async def _crash(both: StoreAndModel, chance: Random) -> None:
    """Let a process with the lease fail at some write, before or after its commit."""
    one = both.projection
    fault = Fault(StoreAway("away"), committed=chance.random() < 0.5)
    faulty = FaultyStore(both.store, [None] * chance.randrange(7) + [fault])
    try:
        while await TreatmentsProjection(faulty, one.programme, one.clock, one.machine).run_once() and faulty.faults:
            pass
    except StoreAway:
        return


async def _tables(store: Store) -> dict[str, set[tuple[Any, ...]]]:
    return {table: set(await rows(store, f"SELECT {columns} FROM {table}")) for table, columns in _TABLES.items()}


async def _main(seeds: range) -> int:
    structlog.configure(wrapper_class=structlog.make_filtering_bound_logger(logging.ERROR))
    compared = differ = 0
    with tempfile.TemporaryDirectory(dir="/dev/shm" if Path("/dev/shm").is_dir() else None) as folder:
        for seed in seeds:
            path = Path(folder) / f"{seed}.db"
            async with sqlite_store(path) as store:
                try:
                    compared += await compare(store, seed)
                except AssertionError as error:
                    differ += 1
                    print(f"{error}"[:700], flush=True)
            for file in Path(folder).iterdir():
                file.unlink()
    print(f"{len(seeds)} histories, {compared} comparisons, {differ} histories differ")
    return int(differ > 0)


if __name__ == "__main__":
    use_secret("")
    first = int(sys.argv[2]) if len(sys.argv) > 2 else 0
    raise SystemExit(asyncio.run(_main(range(first, first + int(sys.argv[1])))))
