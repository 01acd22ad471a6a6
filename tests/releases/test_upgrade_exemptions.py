"""An upgrade from 0.14.0 repairs the marks of exempt records, and finds the signs from before the drug table (rules 43, 98)."""

from datetime import UTC, datetime

import pytest

from store.dispensing import number_holders
from tests.helpers.databases import change, rows
from tests.helpers.histories import SearchOffice
from tests.releases.stores.copies import restore, settings_of
from tests.unit.handlers.bench import HandlerBench
from workers import factory

pytestmark = pytest.mark.long

PHARMACY = "BX1234563"
NOW = datetime(2026, 6, 16, 15, tzinfo=UTC)
FIRST_FILE = "seq = 67"
"""Its records were filled on June 5, and have caused all missed reviews."""
AS_METHADONE = "UPDATE drugs SET ingredient = 'methadone' WHERE ndc = '004060512'"


def as_asap(treatment_type=""):
    """Return a statement that makes RX1 an ASAP record that was sold on June 5."""
    dsp = f"DSP*00*RX1*20260605*0*20260605*0*01*00406051201*30*30*01*****04*20260605*******{treatment_type}"
    original = f"PAT*******ROWAN*JO~{dsp}~PRE**AS1234563***BIRCH*KIM"
    return f"UPDATE dispensations SET original = '{original}' WHERE prescription_number = 'RX1'"


def exemption(reason, from_on, to_on="9999-12-31"):
    values = f"'{PHARMACY}', '{reason}', '{from_on}', '{to_on}', 1"
    return f"INSERT INTO dispenser_exemptions (dispenser, reason, from_on, to_on, seq) VALUES ({values})"


def status(name):
    return f"INSERT INTO treatment_statuses VALUES ('{PHARMACY}', '', '{name}')"


@pytest.fixture
async def store(empty_store_url, tmp_path):
    """This is the database of 0.14.0, which has not been migrated yet."""
    await restore("format15", empty_store_url)
    async with factory.open_store(settings_of(empty_store_url, tmp_path)) as store:
        yield store


async def upgrade(store, *statements):
    """Migrate after these statements, and run the jobs. Return the marks of RX1, and whether the pharmacy is protected."""
    for statement in statements:
        await change(store, statement)
    await store.migrate()
    await factory.use_patient_secret(store)
    office = SearchOffice(store, now=NOW)
    await office.read_all()
    missed_before = set(await rows(store, "SELECT * FROM missed_reviews"))
    for _ in range(2):  # The first run requests the checks of treatment marks.
        assert await HandlerBench(store, office.programme).sweep(NOW.date(), "exemption_marks") == []
    await office.read_all()
    assert set(await rows(store, "SELECT * FROM missed_reviews")) <= missed_before
    ((marks,),) = await rows(store, "SELECT marks FROM dispensations WHERE prescription_number = 'RX1'")
    return marks, bool(await store.read(lambda tx: number_holders.find_treatment_numbers(tx, [PHARMACY])))


async def test_the_records_of_an_exemption_get_their_mark_and_lose_their_missed_reviews(store):
    ended = exemption("administered", "2026-06-01", "2026-06-08")
    assert await upgrade(store, as_asap(), ended) == ("exempt:administered", False)
    assert await rows(store, "SELECT * FROM missed_reviews WHERE written_on = '2026-06-05'") == []


@pytest.mark.parametrize(("name", "expected"), [("exemption", ("exempt:treatment", True)), ("denied", ("", False))])
async def test_methadone_that_was_sold_during_a_program_s_exemption_is_treatment_again(store, name, expected):
    ended = exemption("treatment", "2026-06-01", "2026-06-08")
    assert await upgrade(store, AS_METHADONE, as_asap(), ended, status(name)) == expected


@pytest.mark.parametrize(
    ("reason", "from_on"), [("administered", "2026-09-01"), ("treatment", "2026-09-01"), ("short_supply", "2026-06-01")]
)
async def test_a_record_that_its_exemption_does_not_cover_loses_its_mark_without_a_missed_review(
    store, reason, from_on
):
    marks, _ = await upgrade(
        store,
        as_asap(),
        exemption(reason, from_on),
        f"UPDATE dispensations SET marks = 'exempt:{reason}' WHERE {FIRST_FILE}",
        "UPDATE patient_records SET has_duty = 0",
        "UPDATE treatments SET missed = ''",
        "DELETE FROM missed_reviews",
    )
    assert marks == "returned"


@pytest.mark.parametrize(
    ("statements", "is_protected"),
    [((AS_METHADONE,), True), ((AS_METHADONE, status("denied")), False), ((), False)],
    ids=["methadone", "decided", "other drug"],
)
async def test_methadone_for_dependence_from_before_the_drug_table_is_hidden_but_still_counts(
    store, statements, is_protected
):
    assert await upgrade(store, as_asap("02"), *statements) == ("", is_protected)
