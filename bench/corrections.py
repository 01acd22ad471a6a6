"""Measure what revisions, voids, duplicates and rejected records cost, compared with new records and with a smaller file."""

import json
from collections.abc import Sequence
from functools import partial

from bench.comparison import Reading, compare_on_each_store
from bench.figures import Row, Size
from bench.installation import Installation, Template
from bench.load import FILE_KIND, dea_number, fill, made_at
from bench.stage import Stage
from messages.errors import Misconfigured
from tests.helpers.correction_files import Case, add_up, write_cases
from tests.helpers.databases import rows
from workers.factory import now

_PHARMACIES = {"one pharmacy": 1, "a chain": 50}


async def corrections(stage: Stage, size: Size) -> list[Row]:
    """Return the CPU time for each record of every kind of file, for one pharmacy and for a chain."""
    records = size.big_file_records
    workload = f"files of {records // 10:,} and {records:,}"
    return await compare_on_each_store(stage.as_installed(), size, workload, partial(_measure, records))


async def _measure(records: int, template: Template, _round: int) -> list[Reading]:
    readings = []
    for sender, pharmacies in _PHARMACIES.items():
        async with template.running("worker", "relay") as site:
            await site.warm_up()
            small = await _time_series(site, "1", pharmacies, records // 10)
            large = await _time_series(site, "2", pharmacies, records)
        readings.append(Reading(f"{sender}, new: CPU milliseconds", large["new"] * 1000))
        for name, seconds in large.items():
            if name != "new":
                readings.append(Reading(f"{sender}, {name}: CPU ÷ new", seconds / large["new"]))
            readings.append(Reading(f"{sender}, {name}: CPU ÷ in the small file", seconds / small[name]))
    return readings


async def _time_series(site: Installation, label: str, pharmacies: int, records: int) -> dict[str, float]:
    cases = write_cases(label, list_pharmacies(pharmacies), records, made_at(now()))
    return {case.name: await time_file(site, case) / records for case in cases}


def list_pharmacies(number: int) -> Sequence[dict[str, str]]:
    """Return the PHA segments of so many pharmacies."""
    return [{"PHA03": dea_number(no), "PHA04": "EXAMPLE PHARMACY"} for no in range(number)]


async def time_file(site: Installation, case: Case) -> float:
    """Return the CPU seconds until a file has its status report and is in the journal. Check that report."""
    [(earlier_files,)] = await rows(site.store, "SELECT count(*) FROM submissions")
    began = await site.cpu_seconds()
    await fill(site.stage.amqp_url, FILE_KIND, [case.body])
    is_stored = f"SELECT count(*) > {earlier_files} AND NOT EXISTS (SELECT 1 FROM journal_changes) FROM submissions"
    await site.until(is_stored, poll_seconds=0.1)
    seconds = await site.cpu_seconds() - began
    [(report,)] = await rows(site.store, "SELECT report FROM submissions ORDER BY no DESC LIMIT 1")
    if add_up(json.loads(report), list(case.counted_as)) != case.counted_as:
        raise Misconfigured(f"The status report of the file with {case.name} has other counts than expected.")
    return seconds
