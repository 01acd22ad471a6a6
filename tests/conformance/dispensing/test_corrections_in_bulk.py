"""Corrections and open errors are handled in bulk, with the same result as one by one."""

import random
import re
from collections import Counter
from datetime import timedelta

import pytest

from store.dispensing import dispensations, submissions
from store.dispensing.dispensations import Content, build_step
from store.dispensing.record_steps import apply_steps
from store.dispensing.submissions import OpenError
from store.engines.postgres import PostgresTransaction
from store.engines.sqlite import SqliteTransaction
from store.operations import audit, effects
from store.operations.recording import Recording
from store.statements import load_retired_writes
from tests.helpers.correction_files import add_up, write_cases
from tests.helpers.databases import change, rows
from tests.helpers.pharmacy_files import PHARMACY, hand_in
from tests.unit.handlers.bench import NOW, HandlerBench, example_programme

pytestmark = pytest.mark.long

OTHER_PHARMACY = {"PHA03": "AS1234563", "PHA04": "OTHER PHARMACY"}
RECORD = Content(
    "AB1234563", "1", "2026-06-12", 0, "30", 0, "active", "2026-06-15", "2026-06-10", 10, "00093005801", "AB1234563",
    "", "EXAMPLE", "ROBIN", "1980-01-01", "F", "06103", "01", "04", "DSP", "", reported_at="2026-06-15T10:00:00.000000Z",
)  # fmt: skip


@pytest.fixture
def statements(monkeypatch):
    """Count the calls of each statement."""
    calls = Counter()

    def count_calls(method):
        def counted(tx, statement, /, *arguments, **values):
            calls[statement] += 1
            return method(tx, statement, *arguments, **values)

        return counted

    for engine in (SqliteTransaction, PostgresTransaction):
        for name in ("rows", "run", "insert_all"):
            monkeypatch.setattr(engine, name, count_calls(getattr(engine, name)))
    return calls


@pytest.mark.parametrize("pharmacies", [[PHARMACY], [PHARMACY, OTHER_PHARMACY]], ids=["one pharmacy", "a chain"])
async def test_ten_times_the_records_take_no_more_statements(store, statements, pharmacies):
    # Both sizes must have more warnings than a report lists, because that takes one more statement.
    bench = HandlerBench(store, example_programme(faults_listed_max=10))
    counts = {}
    for records in (12, 120):
        for case in write_cases(str(records), pharmacies, records, NOW.astimezone(bench.programme.policy.zone)):
            statements.clear()
            report = await hand_in(bench, case.body)
            assert add_up(report, list(case.counted_as)) == case.counted_as, case.name
            counts.setdefault(case.name, []).append(statements.total())
    assert {name: (small, large) for name, (small, large) in counts.items() if large > small} == {}
    assert await store.read(submissions.count_open_errors) == 0


def draw_steps(chance, seq):
    reported_at = f"2026-06-15T{chance.randrange(10, 14)}:00:00.000000Z"
    steps = []
    for run in range(chance.randint(1, 8)):
        days_supply, last_name = chance.choice((10, 20)), chance.choice(("EXAMPLE", "OTHER"))
        content = RECORD._replace(
            prescription_number=chance.choice(("1", "1", "01", "001", "2")),
            days_supply=days_supply,
            patient_last_name=last_name,
            patient_born_on=chance.choice(("1980-01-01", "1970-01-01")),
            original=f"DSP {days_supply} {last_name}",
            marks=chance.choice(("", "late")),
            reported_at=reported_at,
        )
        steps.append(build_step(content, chance.choice(("new", "revise", "void")), seq, run))
    return steps


class RollBack(Exception):
    pass


async def play(store, seed, *, is_one_by_one):
    """Return the results, records and histories after five random messages, and store nothing."""

    async def unit(tx):
        chance = random.Random(seed)
        results = []
        for seq in range(1, 6):
            steps = draw_steps(chance, seq)
            for batch in [[step] for step in steps] if is_one_by_one else [steps]:
                results += await apply_steps(tx, batch, now=NOW, seq=seq, stores_unknown=bool(seed % 2))
        records = sorted(map(tuple, await tx.rows("every.dispensations")))
        versions = await tx.rows("every.dispensation_versions", after=0, limit=1000)
        by_record = sorted(versions, key=lambda version: version["prescription_number"])
        raise RollBack(results, records, [tuple(version)[1:] for version in by_record])

    with pytest.raises(RollBack) as outcome:
        await store.write(unit)
    return outcome.value.args


async def test_a_batch_has_the_same_result_as_its_steps_one_by_one(store):
    for seed in range(40):
        assert await play(store, seed, is_one_by_one=False) == await play(store, seed, is_one_by_one=True), seed


async def test_a_deleted_version_is_noticed_although_an_earlier_release_left_others(store):
    keys = example_programme().audit_keys

    async def revise(tx):
        recording = Recording(tx, keys.first)
        await dispensations.revise(recording, RECORD, now=NOW, seq=1, counts=dispensations.Counts())
        entry = audit.AuditEntry(actor="pmp", act="test", outcome="done", changes=recording.changes)
        await audit.append(tx, [entry], now=NOW, keys=keys)

    async def list_missing(tx):
        return [str(missing) async for missing in effects.find_missing_rows(tx, keys)]

    await store.write(revise)
    uncounted = dispensations.build_key_parameters(RECORD) | {"by_seq": 1, "superseded_at": ""}
    retired = load_retired_writes()["dispensations.keep"]  # Earlier releases did not count the versions that it added.
    await change(
        store, re.sub(r"\?(\d+)", lambda match: repr(retired.ordered(uncounted)[int(match[1]) - 1]), retired.sql)
    )
    await store.write(revise)
    assert await store.read(list_missing) == []
    await change(store, "DELETE FROM dispensation_versions WHERE no = (SELECT max(no) FROM dispensation_versions)")
    assert await store.read(list_missing) == ["dispensation_versions (1 in total)"]


async def test_errors_without_a_prescription_number_keep_their_first_day_and_close_together(store):
    errors = [OpenError("AB1234563", "", "2026-06-12", "0", "0", "R01")] * 3
    for seq in (1, 2):
        day = NOW.date() + timedelta(days=seq)
        await store.write(
            lambda tx, seq=seq, day=day: submissions.store_errors(
                tx, errors, sender="gateway", reported_on=day, now=NOW, seq=seq
            )
        )
    still_open = "SELECT seq, reported_on FROM open_errors WHERE corrected_at IS NULL"
    assert await rows(store, still_open) == [(2, "2026-06-16")] * 3
    for filled_on, remaining in (("2026-06-11", 3), ("2026-06-12", 0)):
        records = [("gateway", "AB1234563", "7", filled_on, "0", "0")]
        await store.write(lambda tx, records=records: submissions.close_corrected(tx, records, now=NOW, seq=3))
        assert len(await rows(store, still_open)) == remaining
