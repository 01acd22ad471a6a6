"""Measure what a recomputation of patients costs, and how long a new fill waits for its alert meanwhile."""

import asyncio
import json
import random
import time
from pathlib import Path
from statistics import mean

from bench.comparison import Reading, compare, in_turn
from bench.figures import Row, Size
from bench.installation import Installation, Template, templates
from bench.load import FILE_KIND, dea_number, fill
from bench.stage import Stage
from bench.state import FILLS_PER_PERSON, write_high_dose
from messages.errors import Misconfigured
from store.reviews import catch_up
from workers.factory import now

_FILLS = 20
_PAUSE_SECONDS_MAX = 1.0
"""An idle scheduler looks for work once a second, so the fills arrive at random points of that second."""
_CHANGED_THRESHOLD = {"PMP_PROGRAMME__ALERT_DAILY_MME": "100"}


async def recomputation(stage: Stage, size: Size) -> list[Row]:
    """Return the cost on PostgreSQL of a full recomputation, and of the one after a week's new products, in one round."""
    if size.drugs is None:
        raise Misconfigured("This benchmark needs --drugs.")
    products, result = size.drugs / "product.txt", stage.folder / "recomputation.json"
    program = ("-P", str(Path(__file__).with_name("recompute.py")))

    async def measure(template: Template, _: int) -> list[Reading]:
        await template.stage.complete(template.where, str(products), str(result), program=program)
        return [Reading(*figure) for figure in json.loads(result.read_text()).items()]

    async with templates(stage.as_installed(), "postgres", size.growth_rows // FILLS_PER_PERSON) as versions:
        return await compare("postgres, recomputation", versions, 1, measure)


async def wait_during_catch_up(stage: Stage, size: Size) -> list[Row]:
    """Return the mean wait with and without a recomputation, on each database."""
    found = []
    for engine in size.engines:
        people = size.growth_rows // FILLS_PER_PERSON
        async with templates(stage.as_installed(), engine, people) as (template, *_):
            waits: dict[bool, list[float]] = {False: [], True: []}
            for round_no in range(size.rounds):
                for is_catching_up in in_turn(list(waits), round_no):
                    waits[is_catching_up] += await _time_alerts(template, is_catching_up=is_catching_up)
        busy_ms, idle_ms = (1000 * mean(waits[is_catching_up]) for is_catching_up in (True, False))
        name = f"{engine}: wait for an alert, during a recomputation ÷ without"
        found.append((name, f"{busy_ms / idle_ms:.2f}", f"{busy_ms:.0f} ms ÷ {idle_ms:.0f} ms"))
    return found


async def _time_alerts(template: Template, *, is_catching_up: bool) -> list[float]:
    chance = random.Random(1)
    async with template.running(**(_CHANGED_THRESHOLD if is_catching_up else {})) as site:
        await time_alert(site, 0)  # The first file of a process takes longer.
        if is_catching_up:
            await site.until("SELECT numbers NOT LIKE 'flagging %' FROM projections WHERE name = 'treatments'")
        waits = []
        for number in range(1, _FILLS + 1):
            await asyncio.sleep(chance.uniform(0, _PAUSE_SECONDS_MAX))
            waits.append(await time_alert(site, number))
        remaining = await site.store.read(catch_up.count_remaining)
    if is_catching_up and not remaining.patients:
        raise Misconfigured("The recomputation ended before the measurement. Raise --growth-rows.")
    return waits


async def time_alert(site: Installation, number: int) -> float:
    """Return the seconds from sending a new patient's high dose until its prescriber has an alert."""
    prescriber = dea_number(900_000 + number)  # The stored fills have none of these numbers.
    body = write_high_dose(number, prescriber, now())
    began = time.monotonic()
    await fill(site.stage.amqp_url, FILE_KIND, [body])
    await site.until(
        f"SELECT count(*) > 0 FROM clinical_alerts WHERE prescriber = '{prescriber}'",
        poll_seconds=0.01,
        deadline_seconds=60,
    )
    return time.monotonic() - began
