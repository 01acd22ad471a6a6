"""The integrity check notices when clinicians would miss a fill or see a voided one, and a rebuild repairs it."""

from datetime import date, timedelta

import pytest

from handlers.reviews.index_check import IndexResult, check_index
from store.messaging import inbox
from store.reviews import index_check, projection_progress
from tests.helpers.databases import change, rows
from tests.helpers.histories import SearchOffice
from tests.helpers.people import open_account
from tests.helpers.records import NOW, bring, envelope, handle, know_drugs, receive, record
from workers.projection import _projected_messages
from workers.projection._projection_store import ProjectionStore
from workers.projection.projection import TreatmentsProjection

pytestmark = pytest.mark.long

LATER = NOW + timedelta(hours=1)
ORDINARY = {"last_name": "EXAMPLE"}
UNUSUAL = {"last_name": "de la  Peña"}
"""SQL cannot find this spelling in the index, so its fills take the check's slower path."""
OTHER_PRESCRIBER = {"dea": "AB1234563", "last_name": "OTHER", "first_name": "KIM"}
SKIP_NEW_MESSAGES = "UPDATE projections SET passed_seq = (SELECT max(seq) FROM inbox) WHERE name = 'treatments'"


@pytest.fixture(params=[ORDINARY, UNUSUAL], ids=["ordinary", "unusual"])
def patient(request):
    return request.param


@pytest.fixture
async def office(store, patient, monkeypatch):
    """Provide a site with three indexed fills, which take two pages."""
    monkeypatch.setattr(index_check, "_PAGE_RECORDS", 2)
    await know_drugs(store)
    await open_account(store, "D1", dea="AS1234563")
    await bring(store, *(record(number, patient=patient) for number in "123"))
    office = SearchOffice(store)
    await office.read_all()
    return office


async def check(office):
    return await office.store.read(check_index)


async def rebuild(office):
    await office.store.write(projection_progress.start_rebuild)
    await office.read_all()


async def report_numbers(office, patient):
    answer = await office.ask("D1", "Robin", patient["last_name"], "1980-01-01")
    return sorted(fill.prescription_number for fill in answer.report.fills) if answer.report else []


async def test_a_skipped_fill_is_found_and_a_rebuild_brings_it_into_the_report(office, patient):
    assert await check(office) == IndexResult()
    await bring(office.store, record("4", patient=patient))
    await change(office.store, SKIP_NEW_MESSAGES)
    await office.store.write(lambda tx: tx.run("unread.forget_read"))
    assert (await check(office), await report_numbers(office, patient)) == (IndexResult(missing=1), list("123"))
    await rebuild(office)
    assert (await check(office), await report_numbers(office, patient)) == (IndexResult(), list("1234"))


@pytest.mark.parametrize(
    ("fields", "expected"),
    [
        ({"status": "void"}, IndexResult(outdated=1)),
        ({"status": "revise", "patient": {"first_name": "ALEX"}}, IndexResult(missing=1, outdated=1)),
        ({"status": "revise", "days_supply": 10}, IndexResult(missing=1)),
        ({"status": "revise", "prescriber": OTHER_PRESCRIBER}, IndexResult(missing=1)),
    ],
    ids=["void", "patient", "supply", "prescriber"],
)
async def test_a_change_is_a_problem_only_if_the_projection_has_skipped_it(office, patient, fields, expected):
    fields = fields | {"patient": patient | fields.get("patient", {})}
    await bring(office.store, record("2", **fields), now=LATER)
    assert await check(office) == IndexResult()
    await change(office.store, SKIP_NEW_MESSAGES)
    assert await check(office) == expected
    await rebuild(office)
    assert await check(office) == IndexResult()


@pytest.mark.parametrize(
    ("damage", "expected"),
    [
        ("DELETE FROM patient_identities", IndexResult(missing=3)),
        ("DELETE FROM dispensations WHERE prescription_number = '3'", IndexResult(outdated=1)),
        ("UPDATE patient_records SET patient_key = 'other' WHERE prescription_number = '1'", IndexResult(1, 1)),
        ("UPDATE projections SET passed_seq = 102 WHERE name = 'treatments'", IndexResult(is_cursor_ahead=True)),
        ("DELETE FROM record_months", IndexResult(missing=3)),
    ],
)
async def test_other_damage_is_found_and_repaired(office, damage, expected):
    await change(office.store, damage)
    assert await check(office) == expected
    await rebuild(office)
    assert await check(office) == IndexResult()


async def test_a_deferred_record_is_no_problem_before_the_projection_reads_it(office, patient):
    late = envelope(record("4", patient=patient))
    seq = await office.store.write(lambda tx: receive(tx, late))
    await office.store.write(lambda tx: inbox.settle(tx, seq, "waiting", None, NOW))
    await office.read_all()
    await office.store.write(lambda tx: handle(tx, late, seq))
    await office.store.write(lambda tx: inbox.settle(tx, seq, "done", None, NOW))
    assert await check(office) == IndexResult()
    await change(office.store, "DELETE FROM projection_late")
    assert await check(office) == IndexResult(missing=1)


async def test_no_moment_of_arriving_records_or_of_a_rebuild_is_a_problem(office, patient, monkeypatch):
    results = []
    write = ProjectionStore.write

    async def write_and_check(projection, write_results):
        await write(projection, write_results)
        results.append(await check(office))

    monkeypatch.setattr(ProjectionStore, "write", write_and_check)
    monkeypatch.setattr(_projected_messages, "_PAGE_RECORDS", 1)
    monkeypatch.setattr(_projected_messages, "_BACKLOG_MAX", 2)
    changes = [
        record("1", status="void", patient=patient),
        record("2", status="revise", patient={"first_name": "ALEX"}),
        record("4", patient=patient, filled_on=date(2026, 5, 1)),
    ]
    await bring(office.store, *changes, now=LATER)
    await office.read_all()
    assert results and set(results) == {IndexResult()}
    await rebuild(office)
    assert set(results) == {IndexResult(), IndexResult(is_complete=False)}
    assert results[-1] == IndexResult()


@pytest.mark.parametrize("patient", [ORDINARY])
async def test_a_rebuild_also_finds_the_possible_mix_ups_that_were_skipped(office):
    """Both records have the indexed name variant, so only their own values show that they are two people's."""
    for number, middle_name in (("4", "ANN"), ("5", "LEE")):
        person = {
            "middle_name": middle_name,
            "id_qualifier": "06",
            "id": f"S{number}1739{number}",
            "id_jurisdiction": "CT",
        }
        await bring(office.store, record(number, patient=person))
    await change(
        office.store,
        "UPDATE projections SET passed_seq = (SELECT max(seq) FROM inbox) WHERE name IN ('treatments', 'proposals')",
    )
    await rebuild(office)
    projection = TreatmentsProjection(office.store, office.programme, lambda: NOW, "one")
    while await projection.run_once():
        pass
    assert await rows(office.store, "SELECT count(*) FROM patient_proposals") == [(1,)]
