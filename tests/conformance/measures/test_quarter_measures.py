"""A quarter's figures on cases worked out by hand, what they cannot know, and `pmp measures` (rule 126)."""

import stat
from datetime import UTC, datetime

import pytest

from bench.load import dea_number
from frontends.cli.app import WrongUse
from frontends.cli.program_staff.measures import measures
from handlers.measures.counting import measure
from handlers.measures.quarters import Quarter
from handlers.measures.results import NotMeasurable
from handlers.measures.tables import measures_csv
from handlers.program.policy import Policy
from messages.dispenser import DispenserChanged, DispenserRegistered
from messages.errors import Invalid
from messages.patient import PatientToldApart
from messages.values.date_display import format_date
from store.operations import unprocessed
from store.reviews import projection_progress
from tests.conformance.measures import quarter
from tests.conformance.measures.quarter import OXYCODONE, QUARTER, day, figures_of, fill, values
from tests.conformance.measures.study_file import pharmacy_details
from tests.helpers.databases import change, rows
from tests.helpers.people import open_account, own_numbers
from tests.helpers.records import NOW, bring
from tests.helpers.vendor import rows_in


@pytest.fixture
async def office(store):
    return await quarter.open_office(store)


def each_month(person):
    return [fill(person, quarter.STIMULANT, 3, 3, on) for on in range(-80, 80, 30)]


async def refusal(store, period=QUARTER, now=NOW):
    with pytest.raises(NotMeasurable) as raised:
        await measure(store.read, period, Policy(), now)
    return raised.value.code


async def test_doses_are_those_of_a_history_and_unknowns_are_counted(office):
    await bring(
        office.store,
        fill(1, quarter.PATCH, 15, 30, 0),  # one patch at a time: 30 days of 60 MME
        fill(2, quarter.METHADONE, 140, 14, 0),  # from a treatment program
        fill(3, OXYCODONE, 30, 30, 10),  # loses its days' supply: one day, without a dose
        fill(4, OXYCODONE, 240, 120, 0),  # doubted: 30 days of 30 MME
        fill(4, OXYCODONE, 240, 120, 40),  # 40 days later: 30 days of 90 MME
        fill(5, OXYCODONE, 2, 1, 5, patient={"state": "MA"}),
        *(fill(6, OXYCODONE, quantity, 9, 0) for quantity in (11, 17, 26)),  # 54 * 15 / 9 are exactly 90
        *each_month(7),
    )
    await change(office.store, "UPDATE dispensations SET marks = 'exempt:treatment' WHERE quantity = '140'")
    await change(office.store, "UPDATE dispensations SET days_supply = 0 WHERE quantity = '30'")
    figures = await figures_of(office)
    assert values(figures, "opioid_patients", "opioid_days", "mme") == [4, 100, pytest.approx(1800 + 3600 + 810)]
    assert values(figures, "high_dose_any_day", "long_acting_new", "not_assessed_patients") == [2, 1, 2]
    assert (figures.notes, figures.hints) == ([], [])


async def test_people_who_were_told_apart_are_two(office):
    await bring(office.store, *(fill(1, OXYCODONE, 10, 10, 0, patient={"zip": code}) for code in ("06103", "06510")))
    assert values(await figures_of(office), "opioid_patients", "opioid_overlap_days", "reviews_needed") == [1, 10, 1]
    await office.send(PatientToldApart(patient_id=quarter.key(1), administrator="a@example.org", reason="Two."))
    assert values(await figures_of(office), "opioid_patients", "opioid_overlap_days", "reviews_needed") == [2, 0, 2]


async def test_a_number_counts_for_its_open_account_and_not_for_an_earlier_one(office):
    for account_id in ("EARLIER", "PRESENT"):
        await change(office.store, "UPDATE accounts SET state = 'deactivated' WHERE account_id = 'EARLIER'")
        await open_account(office.store, account_id, last_name="Birch", dea=dea_number(100))
    await bring(office.store, fill(1, OXYCODONE, 10, 10, 0))
    assert [row.account_id for row in (await figures_of(office)).prescribers] == ["PRESENT"]


async def test_rule_102_numbers_are_one_prescriber_unless_one_has_mostly_another_name(office):
    npi, dea = own_numbers("DOC")["npi"], dea_number(100)
    await open_account(office.store, "DOC", last_name="Birch", dea=dea, npi=npi)

    async def listed(*names):
        by_npi = ({"npi": npi, "last_name": name, "first_name": "KIM"} for name in names)
        await bring(office.store, *(fill(1, OXYCODONE, 10, 10, 0, prescriber=prescriber) for prescriber in by_npi))
        found = (await figures_of(office)).prescribers
        return [(row.numbers, row.account_id, row.opioid_patients, row.reviews_needed) for row in found]

    await bring(office.store, *(fill(1, OXYCODONE, 10, 10, 0) for _ in range(4)))
    assert await listed("BIRCH", "REED") == [((npi, dea), "DOC", 1, 1)]
    assert await listed("REED") == [((npi,), "", 1, 1), ((dea,), "", 1, 1)]


@pytest.mark.parametrize(
    ("changed", "fills"),
    [({"prescription_number": "0077"}, 1), ({"quantity": "12"}, 1), ({"partial_fill": 1}, 1), ({"fill_number": 1}, 2)],
)
async def test_a_fill_that_was_reported_twice_counts_once(office, changed, fills):
    await bring(office.store, *each_month(2))
    (others,) = values(await figures_of(office), "opioid_fills")
    for fields in ({}, changed):
        await bring(office.store, fill(1, OXYCODONE, 10, 10, 10) | {"prescription_number": "77"} | fields)
    assert values(await figures_of(office), "opioid_fills") == [others + fills]


async def test_a_pharmacy_with_a_new_number_is_one_provider(office):
    await bring(office.store, *(fill(1, OXYCODONE, 10, 10, -80, pharmacy=number, doctor=number) for number in range(5)))
    await bring(office.store, *each_month(2))
    assert values(await figures_of(office), "multiple_providers") == [1]
    await office.send(DispenserRegistered(**pharmacy_details(0)))
    await office.send(DispenserChanged(dispenser=dea_number(0), **pharmacy_details(1)))
    assert values(await figures_of(office), "multiple_providers") == [0]


@pytest.mark.parametrize(("last_name", "has_many"), [("ASH", 0), ("BEECH", 1)])
async def test_a_prescriber_who_is_named_only_by_the_npi_is_one_provider(office, last_name, has_many):
    ash = {"npi": "1970000216", "last_name": "ASH", "first_name": "AL"}
    await bring(office.store, *(fill(1, OXYCODONE, 10, 10, -80, pharmacy=number, doctor=number) for number in range(3)))
    for pharmacy, prescriber in ((3, ash | {"dea": dea_number(500)}), (4, ash | {"last_name": last_name})):
        await bring(office.store, fill(1, OXYCODONE, 10, 10, -80, pharmacy=pharmacy, prescriber=prescriber))
    await bring(office.store, *each_month(2))
    assert values(await figures_of(office), "multiple_providers") == [has_many]


async def test_a_quarter_without_true_figures_is_refused(store):
    assert await refusal(store) == "no_drugs"
    office = await quarter.open_office(store)
    await bring(store, fill(1, OXYCODONE, 10, 10, 0))
    assert await refusal(store, now=datetime(2026, 4, 1, 3, tzinfo=UTC)) == "not_over"  # March 31 in Hartford
    assert await refusal(store) == "not_ready"
    await office.read_all()
    assert await refusal(store, QUARTER.previous) == "no_fills"
    await bring(store, fill(1, OXYCODONE, 10, 10, 120))  # a later fill that waits changes nothing
    assert values(await measure(store.read, QUARTER, Policy(), NOW), "opioid_fills") == [1]
    await store.write(lambda tx: unprocessed.set_watermark(tx, "files", datetime(2026, 3, 20, tzinfo=UTC)))
    assert await refusal(store) == "not_ready"
    await store.write(lambda tx: unprocessed.set_watermark(tx, "files", NOW))

    async def read_during_rebuild(unit):
        result = await store.read(unit)
        await store.write(projection_progress.start_rebuild)
        return result

    with pytest.raises(NotMeasurable, match="rebuilt"):
        await measure(read_during_rebuild, QUARTER, Policy(), NOW)


async def test_what_lies_before_the_data_or_the_duty_is_unknown(office):
    await bring(office.store, fill(1, quarter.MORPHINE_ER, 10, 10, 40), fill(1, OXYCODONE, 10, 10, 70))
    figures = await figures_of(office, begins_on=day(90))
    text = measures_csv(figures, is_exact=True)
    for line in ("long_acting_patients,1,0", "long_acting_new,unknown,unknown", "reviews_made,unknown,"):
        assert line in text.splitlines()
    assert [note in text for note in figures.notes] == [True] * 3
    assert "January 2026" in figures.notes[0]
    assert figures.prescribers[0].reviews_needed is None
    figures = await figures_of(office, begins_on=day(50))
    assert values(figures, "reviews_needed") == [1]
    assert format_date(day(50)) in figures.notes[-1]


@pytest.mark.long
async def test_the_command_hides_small_cells_and_is_audited(office, store_url, tmp_path, monkeypatch):
    monkeypatch.setenv("PMP_STORE", store_url)
    formula = {"dea": dea_number(100), "last_name": "BIRCH", "first_name": "=SUM(1)"}
    # A published example: 30 days of 90 MME, and 7 days of 15 more, are 2,805 MME.
    for person in range(11):
        both = fill(person, quarter.MORPHINE_ER, 90, 30, 0), fill(person, OXYCODONE, 7, 7, 0)
        await bring(office.store, *(record | {"prescriber": formula} for record in both))
    await bring(office.store, fill(0, quarter.ALPRAZOLAM, 3, 3, 0, prescriber=formula))
    await office.read_all()

    async def written(name, **options):
        await measures(str(QUARTER), tmp_path / name, why="Grant report", **options)
        assert stat.S_IMODE((tmp_path / name).stat().st_mode) == 0o600
        return rows_in(tmp_path / name)

    names = ("mme", "high_dose_average", "benzodiazepine_overlap_days", "buprenorphine_patients")
    public = {row["measure"]: row["all"] for row in await written("public.csv")}
    exact = {row["measure"]: row["all"] for row in await written("exact.csv", exact=True)}
    assert [public[name] for name in names] == [str(11 * 2805), "11", "hidden", "0"]
    assert [exact[name] for name in names] == [str(11 * 2805), "11", "3", "0"]
    prescriber, *_ = await written("staff.csv", by_prescriber=True)
    assert (prescriber["name"], prescriber["reviews_needed"]) == ("'=SUM(1) BIRCH", "11")
    acts = await rows(office.store, "SELECT act, object, why FROM operator_acts ORDER BY no")
    assert acts[2:4] == [
        ("measures begun", "2026-Q1, exact", "Grant report"),
        ("measures finished", "2026-Q1, exact: 18 rows", "Grant report"),
    ]
    with pytest.raises(NotMeasurable):
        await measures("2199-Q4", tmp_path / "early.csv", why="Grant report")
    with pytest.raises(WrongUse):
        await measures("2026-Q5", tmp_path / "early.csv", why="Grant report")
    assert not [*tmp_path.glob("early*")]


@pytest.mark.parametrize("text", ["", "2026", "2026-Q0", "0000-Q1", "9999-Q4", "2026-Q1\n", "٢٠٢٦-Q1"])
def test_a_text_that_names_no_quarter(text):
    with pytest.raises(Invalid):
        Quarter.parse(text)
