"""Records that are repeated together with their later revisions and voids change nothing (rule 49).

A story is what a pharmacy sends about one fill on each day. Every story has its own prescription number, so that a few files
carry them all. A record is written as its status and its patient's initial, with ``$`` if it has a date sold.

For longer stories, set ``STORY_DAYS`` to 4.
"""

import os
from datetime import timedelta
from itertools import chain

import pytest

from tests.helpers.databases import rows
from tests.helpers.pharmacy_files import CREATED, dispensing, file, hand_in, register
from tests.unit.handlers.bench import HandlerBench, example_programme

pytestmark = pytest.mark.long

DAYS = int(os.environ.get("STORY_DAYS", "3"))
_CODES = {"N": "00", "R": "01", "V": "02"}
_NAMES = {"a": "ALDER", "b": "BIRCH", "c": "CEDAR"}


def list_next_days(story, patient):
    """Yield what a pharmacy may send about a fill of this patient, or of nobody, and who has the fill then."""
    if not patient:
        yield from ((f"N{other}", other) for other in _NAMES)
        return
    yield from ((f"V{patient}", ""), (f"R{patient}$", patient))
    for other in sorted(_NAMES.keys() - {patient}):
        for records in ("R{1}", "V{0} N{1}", "N{1} V{0}", "N{1} R{0}$ V{0}"):
            yield records.format(patient, other), other
        yield f"R{other} V{other}", ""
        if other not in "".join(story):  # Some software writes the corrected patient into the void too.
            yield f"V{other} N{other}", other


def list_stories():
    stories = {("Na",): "a", ("Na Rb",): "b", ("Na Rb Vb",): ""}
    for _ in range(DAYS - 1):
        stories = {(*story, day): then for story, now in stories.items() for day, then in list_next_days(story, now)}
    return stories


@pytest.fixture
async def bench(store):
    bench = HandlerBench(store, example_programme())
    await register(bench)
    return bench


async def send(bench, stories, first_day, last_day):
    records = [
        dispensing(str(number), _CODES[status], PAT07=_NAMES[patient], DSP17="20260613" if sold else "")
        for number, story in enumerate(stories, 1)
        for status, patient, *sold in chain(*map(str.split, story[max(first_day, 0) : last_day + 1]))
    ]
    await hand_in(bench, file(f"T{bench.seq}", *records, created_at=CREATED + timedelta(minutes=bench.seq)))


async def list_wrong(bench, stories):
    query = "SELECT prescription_number, patient_last_name FROM dispensations WHERE state = 'active'"
    shown = {int(number): name for number, name in await rows(bench.store, query)}
    return [story for number, story in enumerate(stories, 1) if shown.get(number) != _NAMES.get(stories[story])]


@pytest.mark.parametrize("days_per_file", [1, 3])
async def test_each_file_may_repeat_the_last_days(bench, days_per_file):
    stories = list_stories()
    for day in range(DAYS + days_per_file - 1):
        await send(bench, stories, day - days_per_file + 1, day)
        if day >= DAYS - 1:
            assert await list_wrong(bench, stories) == []


@pytest.mark.parametrize("is_one_file", [False, True])
async def test_the_latest_records_may_be_sent_again(bench, is_one_file):
    stories = list_stories()
    for day in range(DAYS):
        await send(bench, stories, day, day)
    for first_day in range(DAYS):
        for days in [(first_day, DAYS)] if is_one_file else [(day, day) for day in range(first_day, DAYS)]:
            await send(bench, stories, *days)
        assert await list_wrong(bench, stories) == []
