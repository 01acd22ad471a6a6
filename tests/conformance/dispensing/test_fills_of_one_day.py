"""Two fills of one prescription and day count twice, and a fill whose number was corrected counts once (rule 93)."""

from dataclasses import replace
from datetime import timedelta

import pytest

from tests.helpers.asap_writer import write_void
from tests.helpers.databases import change, rows
from tests.helpers.histories import OFFICE, SearchOffice, TreatmentsProjection
from tests.helpers.idle import run_until_idle
from tests.helpers.merges import repeat_migration
from tests.helpers.people import open_account
from tests.helpers.pharmacy_files import file, hand_in
from tests.helpers.records import OPIOID, know_drugs
from tests.helpers.reporting_month import ReportingMonth, fill
from tests.unit.handlers.bench import example_programme

WORDS = {
    "new": {},
    "revised": {"status": "01"},
    "voided": {"status": "02"},
    "lowered": {"status": "01", "DSP09": "36"},
    "smaller": {"DSP09": "36"},
    "renamed": {"status": "01", "PAT08": "MAX"},
    "padded": {"number": "007"},
    "padded-lowered": {"number": "007", "status": "01", "DSP09": "36"},
    "rejected": {"DSP16": ""},
    "rejected-revision": {"status": "01", "DSP16": ""},
    "undated": {"DSP05": "2026"},
    "unnumbered": {"DSP06": "x"},
}
FULL, LOWERED = 60, 54  # The daily MME of 40 and of 36 tablets.


@pytest.fixture
async def month(store):
    await know_drugs(store)
    await open_account(store, "ADA", dea="AS1234563")
    month = await ReportingMonth.begin(store)
    month.programme = replace(OFFICE, policy=example_programme(alert_daily_mme=90).policy)
    return month


def build_records(history):
    """Return the records of a text such as "1 new, 2 revised", which has their fill numbers."""
    fields = {"number": "7", "DSP04": "2", "DSP08": OPIOID, "DSP09": "40", "DSP10": "10", "PRE02": "AS1234563"}
    return [fill(2, **fields | {"DSP06": no} | WORDS[word]) for no, word in map(str.split, history.split(","))]


async def deliver(month, files, order, prefix="T"):
    """Submit files that were created in their order, and count after each."""
    month.go_to(3)
    for index in order:
        created_at = month.now - timedelta(hours=20 - index)
        await hand_in(month, file(f"{prefix}{index}", *files[index], created_at=created_at))
        await run_until_idle(TreatmentsProjection(month.store, month.programme, lambda: month.now, "one"))


async def read_dose(month, *, caution=None):
    answer = await SearchOffice(month.store, month.programme, month.now).ask("ADA", "Robin", "Example", "1980-01-01")
    assert caution is None or caution in {found.code for found in answer.report.cautions}
    dose = answer.report.summary.active_mme
    assert bool(await rows(month.store, "SELECT 1 FROM clinical_alerts")) == (dose >= 90)
    return dose


@pytest.mark.parametrize("direction", [1, -1], ids=["in order", "reversed"])
@pytest.mark.parametrize(
    ("history", "dose"),
    [
        ("1 new, 2 rejected, 2 revised", 2 * FULL),
        ("1 new, 2 rejected, 2 lowered", FULL + LOWERED),
        ("1 new, 2 undated, 2 revised", 2 * FULL),
        ("1 new, 2 unnumbered, 2 revised", 2 * FULL),
        ("1 new, 1 revised, 2 new", 2 * FULL),
        ("1 new, 2 new, 2 lowered, 2 voided", FULL + LOWERED),
        ("1 new, 2 new, 1 lowered, 1 voided", FULL + LOWERED),
        ("1 new, 2 new, 2 padded-lowered", FULL + LOWERED),
        ("1 new, 2 new, 2 revised, 2 voided, 2 smaller", FULL + LOWERED),
        ("1 new, 2 voided, 2 new", 2 * FULL),
        ("1 new, 2 new, 2 voided, 2 new, 2 revised", 2 * FULL),
        ("1 new, 2 new, 2 voided, 2 revised", FULL),
        ("1 new, 2 new, 2 new, 2 voided, 2 revised", FULL),
        ("1 new, 2 rejected, 2 voided, 2 revised", FULL),
        ("1 new, 2 rejected-revision, 2 revised", FULL),
        ("1 new, 2 revised, 2 rejected", FULL),
        ("1 rejected, 1 revised, 2 revised", FULL),
        ("1 unnumbered, 1 new, 2 revised", FULL),
        ("1 new, 2 revised, 1 padded", FULL),
        ("1 padded, 2 revised, 1 rejected", FULL),
    ],
)
async def test_only_a_revision_without_a_new_record_corrects_an_earlier_fill(month, history, dose, direction):
    files = [[record] for record in build_records(history)]
    await deliver(month, files, range(len(files))[::direction])
    assert await read_dose(month) == dose


@pytest.mark.parametrize("direction", [1, -1], ids=["in order", "reversed"])
@pytest.mark.parametrize(
    "history",
    [
        "2 revised, 1 new",  # The first record of fill 1 was lost, or was in a failed file.
        "1 padded, 2 revised, 1 new",
        "1 new, 2 revised, 2 voided, 2 new",
        "1 new, 2 revised, 2 voided, 2 smaller",
        "1 new, 2 revised, 2 voided, 2 new, 2 revised",
    ],
)
async def test_a_corrected_number_counts_once_although_either_record_is_sent_as_new_later(month, history, direction):
    files = [[record] for record in build_records(history)]
    await deliver(month, files, range(len(files))[::direction])
    assert await read_dose(month, caution="possible_duplicate") == FULL


async def test_a_corrected_number_counts_once_although_its_original_was_sent_under_the_npi(month):
    original, revised = build_records("1 new, 2 revised")
    month.go_to(3)
    await hand_in(month, file("NPI", original, created_at=month.now - timedelta(hours=21), PHA03=""))
    await deliver(month, [[revised], [original]], [0, 1])
    assert await read_dose(month, caution="possible_duplicate") == FULL


@pytest.mark.parametrize(
    ("history", "order", "before", "after"),
    [
        ("1 new, 2 rejected, 2 revised", [0, 2, 1], FULL, 2 * FULL),
        ("1 rejected, 2 unnumbered, 2 revised, 3 new", [1, 2, 3, 0], FULL, 2 * FULL),
    ],
)
async def test_the_alert_follows_a_rejected_record_that_arrives_last(month, history, order, before, after):
    files = [[record] for record in build_records(history)]
    await deliver(month, files, order[:-1])
    assert await read_dose(month) == before
    await deliver(month, files, order[-1:])
    assert await read_dose(month) == after


@pytest.mark.parametrize("delivered_before", [0, 2, 3], ids=["void first", "in order", "void last"])
async def test_a_rejected_record_of_a_voided_file_is_no_fill_of_its_own(month, delivered_before):
    files = [[record] for record in build_records("1 new, 2 rejected, 2 revised")]
    await deliver(month, files, range(delivered_before))
    await hand_in(month, write_void("4.2B", "T1", month.now - timedelta(hours=18, minutes=30)))
    await deliver(month, files, range(delivered_before, 3))
    await run_until_idle(TreatmentsProjection(month.store, month.programme, lambda: month.now, "one"))
    assert await read_dose(month, caution="possible_duplicate") == FULL


@pytest.mark.parametrize("word", ["new", "rejected"])
async def test_a_record_whose_file_was_sent_twice_and_voided_is_no_fill_of_its_own(month, word):
    files = [[record] for record in build_records(f"1 new, 2 {word}, 2 revised")]
    await deliver(month, files, [0, 1, 1])
    await hand_in(month, write_void("4.2B", "T1", month.now - timedelta(hours=18, minutes=30)))
    await deliver(month, files, [2])
    assert await read_dose(month, caution="possible_duplicate") == FULL


async def test_the_alert_follows_a_rejected_record_that_has_the_time_of_its_revision(month):
    first, rejected, revised = build_records("1 new, 2 rejected, 2 revised")
    await deliver(month, [[first], [revised]], [0, 1])
    await deliver(month, [[first], [rejected]], [1], prefix="U")
    assert await read_dose(month) == 2 * FULL


@pytest.mark.parametrize(
    ("histories", "dose"),
    [
        (["1 new, 1 lowered, 1 lowered"], LOWERED),
        (["1 new, 1 revised, 1 lowered"], LOWERED),
        (["1 revised", "1 revised, 1 lowered"], LOWERED),
        (["1 new, 1 lowered, 1 lowered, 1 voided, 1 new"], FULL),
        (["1 new, 2 rejected, 2 revised"], 2 * FULL),
        (["1 new, 2 revised, 2 rejected"], FULL),
        (["1 new", "2 revised, 2 voided, 2 new"], FULL),
        (["1 new, 2 new, 2 lowered, 2 lowered"], FULL + LOWERED),
        (["1 new, 2 unnumbered", "2 revised"], 2 * FULL),
        (["1 unnumbered, 1 new, 2 revised"], FULL),
    ],
)
async def test_the_records_of_one_file_count_in_their_order(month, histories, dose):
    await deliver(month, list(map(build_records, histories)), range(len(histories)))
    assert await read_dose(month) == dose


async def test_a_void_misses_a_record_whose_patient_was_revised(month):
    await deliver(month, [[record] for record in build_records("1 new, 1 renamed, 1 voided")], range(3))
    assert await rows(month.store, "SELECT patient_first_name, state FROM dispensations") == [("MAX", "active")]


@pytest.mark.parametrize("is_from_old_release", [True, False])
async def test_a_rejected_record_of_unknown_status_leaves_the_number_of_fills_uncertain(month, is_from_old_release):
    files = [[record] for record in build_records("1 new, 2 rejected, 2 revised")]
    await deliver(month, files, (0, 1))
    upgraded_at = "max(seq)" if is_from_old_release else "max(seq) - 1"
    await change(month.store, f"INSERT INTO earlier_messages SELECT {upgraded_at} FROM rejected_new_records")
    await repeat_migration(month, "1320", skipped_statements=1)
    await deliver(month, files, (2,))
    answer = await SearchOffice(month.store, month.programme, month.now).ask("ADA", "Robin", "Example", "1980-01-01")
    assert answer.report.summary.active_mme == (FULL if is_from_old_release else 2 * FULL)
    assert ("possible_duplicate" in {caution.code for caution in answer.report.cautions}) == is_from_old_release
    assert await rows(month.store, "SELECT has_doubted_fill FROM clinical_alerts") == [(is_from_old_release,)]
