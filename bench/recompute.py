"""Time the recomputations on PostgreSQL: ``python -P bench/recompute.py PRODUCT_FILE RESULT_FILE``.

This file also runs on the code of another version, so it uses only names that 0.16.0 has.
"""

import asyncio
import json
import sys
import time
from pathlib import Path

from bench import usage
from bench.installation import SESSIONS
from handlers.context import ProgramSettings
from handlers.secrets import Vault
from store.contract import Store
from store.reviews import treatments
from tests.helpers.databases import change, rows
from tests.helpers.drug_files import load
from workers.factory import now, open_store, use_patient_secret
from workers.infrastructure.process import tune_interpreter
from workers.projection.projection import TreatmentsProjection
from workers.settings import load_settings

_FIRST_DAY, _LAST_DAY = "20181001", "20181007"


def _read_new_products(file: Path) -> str:
    """Return the rows of the FDA's directory that came on the market in one week."""
    header, *lines = file.read_text("latin-1").strip("\n").split("\n")
    column = header.split("\t").index("STARTMARKETINGDATE")
    return "\n".join([header, *(line for line in lines if _FIRST_DAY <= line.split("\t")[column] <= _LAST_DAY)])


async def _read_cpu_seconds(store: Store) -> float:
    sessions = await rows(store, f"{SESSIONS} UNION SELECT pg_backend_pid()")
    return time.process_time() + sum(usage.cpu_seconds(pid) for (pid,) in sessions)


async def _time_projection(projection: TreatmentsProjection, name: str) -> dict[str, float]:
    cpu_before = await _read_cpu_seconds(projection.store)
    longest_seconds, has_work = 0.0, True
    while has_work:
        began = time.monotonic()
        has_work = bool(await projection.run_once()) or not await projection.is_done()
        longest_seconds = max(longest_seconds, time.monotonic() - began)
    cpu_seconds = await _read_cpu_seconds(projection.store) - cpu_before
    return {f"{name}, CPU ms": 1000 * cpu_seconds, f"{name}, longest step in ms": 1000 * longest_seconds}


async def _measure(new_products: str) -> dict[str, float]:
    settings = load_settings()
    async with open_store(settings) as store:
        await use_patient_secret(store)
        await change(store, "ANALYZE")
        projection = TreatmentsProjection(store, ProgramSettings(settings.programme, Vault({}), ()), now, "bench")
        await store.write(treatments.request_recount)
        tune_interpreter()
        figures = await _time_projection(projection, "all patients")
        assert (await load(store, new_products, now=now())).number, "The week has no monitored product."
        return figures | await _time_projection(projection, "a week's new products")


if __name__ == "__main__":
    Path(sys.argv[2]).write_text(json.dumps(asyncio.run(_measure(_read_new_products(Path(sys.argv[1]))))), "utf-8")
