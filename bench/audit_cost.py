"""Measure what the audit trail costs. The same batches of records run with and without it, by turns.

    python -m bench.audit_cost [--batches 40] [--rounds 5]

Prints the processor seconds for each record, and their ratio. The target is below 1.10 (rule 60).
"""

from __future__ import annotations

import argparse
import asyncio
import logging
import statistics
import tempfile
import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime
from pathlib import Path

from bench.load import record_bodies
from handlers.context import Programme
from handlers.program.policy import Policy
from handlers.program.publishers import Publishers
from handlers.secrets import Vault
from messages.codec import Limits
from messages.envelope import JSON, Envelope
from messages.message import GROUPS
from store.engines.sqlite import open_sqlite
from store.operations import audit
from store.operations.audit import Keys
from workers.consuming.attempt import Attempt
from workers.consuming.processor import Processor
from workers.factory import use_patient_secret
from workers.runtime import logs

BATCH = 250
KEY = b"a made-up key"


async def _nothing(*_: object, **__: object) -> None:
    return None


async def measured(batches: Sequence[Sequence[Envelope]], *, audited: bool) -> float:
    """Process all batches on an empty store. Return the processor seconds for each record."""
    append = audit.append
    with tempfile.TemporaryDirectory() as folder, ThreadPoolExecutor(1) as threads:
        store = await open_sqlite(Path(folder) / "pmp.db")
        await store.migrate()
        await use_patient_secret(store)
        programme = Programme(
            Policy(),
            Vault({}),
            (),
            publishers=Publishers({"bench": ("*",)}, {"bench": GROUPS}),
            audit_keys=Keys({"": KEY}),
        )
        processor = Processor(store, programme, lambda: datetime.now(UTC), threads, Limits())
        if not audited:
            audit.append = _nothing
        try:
            before = time.process_time()
            for batch in batches:
                await processor.process(Attempt(batch, datetime.now(UTC)))
            return (time.process_time() - before) / sum(len(batch) for batch in batches)
        finally:
            audit.append = append
            await store.close()


def main() -> None:
    """Measure by turns, so other work of the machine affects both."""
    asked = argparse.ArgumentParser(description=__doc__)
    asked.add_argument("--batches", type=int, default=40)
    asked.add_argument("--rounds", type=int, default=5)
    given = asked.parse_args()
    logs.configure(logging.WARNING)
    bodies = record_bodies(given.batches * BATCH)
    envelopes = [
        Envelope(f"m{n}", "dispensation.record_submitted", "bench", body, JSON) for n, body in enumerate(bodies)
    ]
    batches = [envelopes[start : start + BATCH] for start in range(0, len(envelopes), BATCH)]
    with_trail, without = [], []
    for _ in range(given.rounds):
        without.append(asyncio.run(measured(batches, audited=False)))
        with_trail.append(asyncio.run(measured(batches, audited=True)))
    ratio = statistics.median(with_trail) / statistics.median(without)
    print(
        f"CPU a record: {statistics.median(without) * 1e6:.1f} µs without the trail, "
        f"{statistics.median(with_trail) * 1e6:.1f} µs with it: {ratio:.3f}"
    )


if __name__ == "__main__":
    main()
