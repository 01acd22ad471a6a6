"""Measure how fast an idle site stores single messages and files, and answers histories, to compare two versions."""

import json
import time
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import AsyncExitStack
from datetime import date, timedelta
from functools import partial
from pathlib import Path

from bench.comparison import Reading, compare
from bench.figures import Row, Size
from bench.histories import DOCTORS
from bench.installation import Installation, Template, templates
from bench.load import FILE_KIND, RECORD_KIND, dea_number, file_bodies, fill, made_at, record_bodies, user
from bench.stage import Stage
from bench.state import person
from messages.envelope import JSON
from messages.history import Criteria
from tests.clinical import products
from tests.helpers.asap_writer import Dispensing, write_transaction
from workers.client import Publisher, new_message_id
from workers.factory import now
from workers.history_client import HistoryClient

_MONTHS, _PATIENTS_A_FILE = 10, 10
"""Each patient has three drugs a month, which makes 30 fills."""
_MONTHLY = (products.MORPHINE_ER_30, products.OXYCODONE_5, products.ALPRAZOLAM_HALF)
_FILLS = _MONTHS * len(_MONTHLY)
_PHARMACIES = 1_500
"""A small state has this many. The files of patients come from number 1,000 on."""

_Work = Callable[[Installation, int], Awaitable[int]]
"""Do one round, and return how many things were done."""


async def versions(stage: Stage, size: Size) -> list[Row]:
    """Return the rates by the clock and by the processor time of all processes."""
    at_once, in_turn = size.records // 10, size.records // 100
    records = record_bodies(size.rounds * (at_once + in_turn))
    storing: dict[str, _Work] = {
        "single records, sent at once": partial(_store_records, _split(records[: size.rounds * at_once], at_once)),
        "single records, one at a time": partial(_store_in_turn, _split(records[size.rounds * at_once :], in_turn)),
    }
    answering: dict[str, _Work] = {}
    if size.journal:
        stage = stage.as_installed()
    else:
        files, patient_files = size.files // 3, size.seconds
        bodies = _split(file_bodies(size.rounds * files, size.file_records), files)
        storing[f"records in files of {size.file_records}"] = partial(_store_files, bodies, size.file_records)
        bodies = _split([_patients_file(no) for no in range(size.rounds * patient_files)], patient_files)
        answering["records stored and projected"] = partial(_project, bodies)
        answering["histories, one at a time"] = partial(_answer, patient_files * _PATIENTS_A_FILE)
    drugs, found = size.drugs or Path(products.__file__).with_name("fda"), []
    for engine in size.engines:
        async with templates(stage, engine, drugs=drugs) as prepared:
            # A scheduler would still work on one version's records during the other version's turn.
            found += await _rates(engine, prepared, ["worker"], storing, size.rounds)
            if answering:
                found += await _rates(engine, prepared, [], answering, size.rounds)
    return found


async def _rates(
    engine: str, prepared: Sequence[Template], commands: Sequence[str], works: Mapping[str, _Work], rounds: int
) -> list[Row]:
    """Start all versions, and let them take turns. At the same time, a process of low priority would starve."""

    async def measure(site: Installation, round_no: int) -> list[Reading]:
        readings = []
        for name, work in works.items():
            cpu_before, began = await site.cpu_seconds(), time.monotonic()
            done = await work(site, round_no)
            readings += [
                Reading(f"{name}, per second", done / (time.monotonic() - began)),
                Reading(f"{name}, per CPU second", done / (await site.cpu_seconds() - cpu_before)),
            ]
        return readings

    async with AsyncExitStack() as stack:
        sites = [await stack.enter_async_context(template.running(*commands)) for template in prepared]
        for site in sites:
            await site.warm_up()
            await _register_pharmacies(site)
        return await compare(f"{engine}, idle", sites, rounds, measure)


async def _register_pharmacies(site: Installation) -> None:
    """Register the pharmacies, because an empty register would skip the work of rule 42."""
    url = site.stage.amqp_url
    details = {"name": "EXAMPLE PHARMACY", "dispenser_kind": "pharmacy", "contact_email": "pharmacy@example.org"}
    entries = [details | {"dea": dea_number(number), "submitters": [user(url)]} for number in range(_PHARMACIES)]
    async with site.processing(len(entries)):
        await fill(url, "dispenser.registered", [json.dumps(entry).encode() for entry in entries])


def _split(bodies: Sequence[bytes], each: int) -> list[Sequence[bytes]]:
    return [bodies[first : first + each] for first in range(0, len(bodies), each)]


async def _store_records(rounds: Sequence[Sequence[bytes]], site: Installation, round_no: int) -> int:
    async with site.processing(len(rounds[round_no])):
        await fill(site.stage.amqp_url, RECORD_KIND, rounds[round_no], asks=True)
    return len(rounds[round_no])


async def _store_in_turn(rounds: Sequence[Sequence[bytes]], site: Installation, round_no: int) -> int:
    async with Publisher(site.stage.amqp_url, app_id="bench") as gateway:
        send = partial(gateway.publish_body, RECORD_KIND, content_type=JSON, reply_to="bench")
        for body in rounds[round_no]:
            async with site.processing(1, poll_seconds=0.002):
                await send(body, message_id=new_message_id())
    return len(rounds[round_no])


async def _store_files(rounds: Sequence[Sequence[bytes]], records_each: int, site: Installation, round_no: int) -> int:
    async with site.processing(len(rounds[round_no])):
        await fill(site.stage.amqp_url, FILE_KIND, rounds[round_no])
    return len(rounds[round_no]) * records_each


async def _project(rounds: Sequence[Sequence[bytes]], site: Installation, round_no: int) -> int:
    fills = await _store_files(rounds, _PATIENTS_A_FILE * _FILLS, site, round_no)
    await site.until_projected(poll_seconds=0.02)
    return fills


async def _answer(people: int, site: Installation, round_no: int) -> int:
    async with Publisher(site.stage.amqp_url, app_id="bench") as portal:
        for number in range(round_no * people, (round_no + 1) * people):
            who = person(number)
            born_on = date.fromisoformat(who.born_on)
            patient = Criteria(last_name=who.last_name, first_name=who.first_name, date_of_birth=born_on)
            answer = await HistoryClient(portal, f"D{number % DOCTORS}").request(patient)
            assert answer.report is not None, answer.outcome
            assert len(answer.report.fills) == _FILLS
    return people


def _patients_file(no: int) -> bytes:
    """Return a file with all fills of ten patients."""
    made, found = made_at(now()), []
    for number in range(no * _PATIENTS_A_FILE, (no + 1) * _PATIENTS_A_FILE):
        who = person(number)
        fixed = {
            "PAT02": "06", "PAT03": f"{number:09d}", "PAT07": who.last_name, "PAT08": who.first_name, "PAT09": "Lee",
            "PAT12": f"{number} Example Street", "PAT14": "Hartford", "PAT15": "CT", "PAT16": who.zip,
            "PAT17": f"860{2_000_000 + number}", "PAT18": who.born_on.replace("-", ""), "PAT19": who.gender, "PAT20": "01",
            "DSP01": "00", "DSP04": "0", "DSP06": "00", "DSP07": "01", "DSP09": "60", "DSP10": "30", "DSP11": "01",
            "DSP12": "05", "DSP13": "00", "DSP16": "04", "PRE01": "1234567893", "PRE02": dea_number(number % DOCTORS),
            "PRE05": "Birch", "PRE06": "Kim",
        }  # fmt: skip
        for month in range(_MONTHS):
            days = dict.fromkeys(("DSP03", "DSP05", "DSP17"), f"{made - timedelta(days=1 + 29 * month):%Y%m%d}")
            for place, ndc in enumerate(_MONTHLY):
                found.append(Dispensing(fixed | days | {"DSP02": f"RX{number}-{month}-{place}", "DSP08": ndc}))
    pharmacy = {"PHA01": "1234567893", "PHA03": dea_number(1000 + no), "PHA04": "EXAMPLE PHARMACY"}
    return write_transaction("4.2B", f"PATIENTS-{no}", made, [(pharmacy, found)])
