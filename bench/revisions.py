"""Measure the longest wait of a patient report while one large file of revisions is stored and journaled."""

import asyncio
import gzip
import statistics
import time
from contextlib import suppress
from datetime import date
from functools import partial

from bench import state
from bench.comparison import Reading, compare_on_each_store
from bench.corrections import list_pharmacies, time_file
from bench.figures import Row, Size
from bench.histories import DOCTORS
from bench.installation import Template
from bench.load import FILE_KIND, fill, made_at
from bench.stage import Stage
from messages.errors import Unanswered
from messages.history import Criteria
from tests.helpers.correction_files import write_cases
from workers.client import Publisher
from workers.factory import now
from workers.history_client import HistoryClient

_PAUSE_SECONDS = 0.3
"""The pause after each reply. Requests that queued behind each other would hide what the file causes."""
_AFTERMATH_SECONDS = 3.0
"""The file's change records are published after its commit."""


async def revisions(stage: Stage, size: Size) -> list[Row]:
    """Return the waits of a user, and the time until the file is stored."""
    records = size.big_file_records
    workload = f"a file of {records:,} revisions"
    return await compare_on_each_store(stage.as_installed(), size, workload, partial(_measure, records))


async def _measure(records: int, template: Template, _round: int) -> list[Reading]:
    cases = write_cases("1", list_pharmacies(1), records, made_at(now()))
    # The largest file, with about 249,000 records, is only accepted if it is compressed.
    compressed = (case._replace(body=gzip.compress(case.body, 1)) for case in cases)
    originals = next(compressed)
    revised = next(case for case in compressed if case.name == "revisions")
    # A scheduler would spend most of the run on the projection of the original records.
    async with template.running("worker", "relay") as site, Publisher(site.stage.amqp_url, app_id="bench") as portal:
        async with site.processing(1):
            await fill(site.stage.amqp_url, FILE_KIND, [state.state_file(0, 1, now())])
        await time_file(site, originals)
        await _time_report(portal, 0)  # The first one of a process takes longer.

        async def store_revisions() -> float:
            began = time.monotonic()
            await time_file(site, revised)
            seconds = time.monotonic() - began
            await asyncio.sleep(_AFTERMATH_SECONDS)
            return seconds

        storing = asyncio.create_task(store_revisions())
        waits_ms: list[float] = []
        while not storing.done():
            waits_ms.append(await _time_report(portal, len(waits_ms)))
            await asyncio.sleep(_PAUSE_SECONDS)
    return [
        Reading("patient report, longest wait, ms", max(waits_ms)),
        Reading("patient report, median wait, ms", statistics.median(waits_ms)),
        Reading("seconds until the file is stored", storing.result()),
    ]


async def _time_report(portal: Publisher, turn: int) -> float:
    """Return the milliseconds until the report on the small file's patient arrives, or the client gives up."""
    (number,) = state.patients_of(0, 1)
    who = state.person(number)
    patient = Criteria(
        last_name=who.last_name, first_name=who.first_name, date_of_birth=date.fromisoformat(who.born_on)
    )
    began = time.monotonic()
    with suppress(Unanswered):
        answer = await HistoryClient(portal, f"D{turn % DOCTORS}").request(patient)  # Each has a search limit.
        assert answer.report is not None, answer.outcome
    return (time.monotonic() - began) * 1000
