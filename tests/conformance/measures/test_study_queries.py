"""Plain SQL on a study's file gives the quarterly measures and Medicaid's annual report (rule 129)."""

from pathlib import Path
from random import Random

import pytest

from bench.load import dea_number
from frontends.cli.program_staff.measures import measures
from handlers.measures import study
from messages.patient import PatientMerged
from store.contract import is_postgres
from store.reviews import reviews
from tests.conformance.measures import quarter
from tests.conformance.measures.quarter import OXYCODONE, QUARTER, day, fill, key
from tests.conformance.measures.study_file import CLINIC, Exporter, query
from tests.helpers.databases import change
from tests.helpers.people import open_account, own_numbers
from tests.helpers.records import NOW, bring
from tests.helpers.vendor import rows_in

MEDICAID_REPORT = Path(__file__).parents[3] / "examples/medicaid_report.sql"
NPI = own_numbers("DOC")["npi"]
PEOPLE = 30
PRODUCTS = [
    *[OXYCODONE] * 7, *[quarter.ALPRAZOLAM] * 2, quarter.MORPHINE_ER, quarter.METHADONE, quarter.PATCH, quarter.INJECTION,
    quarter.BUPRENORPHINE, quarter.STIMULANT, quarter.UNKNOWN,
]  # fmt: skip

# Day 0 is January 1, and day 89 is March 31.
FILLS = """
    CREATE VIEW fills AS
    SELECT *, julianday(filled_on) - julianday('2026-01-01') AS first, CAST(nullif(daily_mme, '') AS REAL) AS dose,
        drug_class LIKE '%opioid%' AS is_opioid
    FROM study WHERE animal = 'no' AND state IN ('CT', '') AND {payment}"""
PATIENT_MEASURES = """
    WITH RECURSIVE calendar(day) AS (SELECT 0 UNION ALL SELECT day + 1 FROM calendar WHERE day < 89),
    days AS (
        SELECT patient, sum(is_opioid) AS opioids, total(dose) AS mme, max(drug_class LIKE '%benzodiazepine%') AS has_benzo
        FROM fills JOIN calendar ON day >= first AND day < first + days_covered GROUP BY patient, day HAVING opioids > 0
    ), patients AS (
        SELECT count(*) AS days, sum(mme) AS mme, max(mme) AS peak, sum(opioids > 1) AS overlap, sum(has_benzo) AS with_benzo
        FROM days GROUP BY patient
    ), filled AS (SELECT * FROM fills WHERE first BETWEEN 0 AND 89)
    SELECT (SELECT sum(is_opioid) FROM filled) AS opioid_fills,
        count(*) AS opioid_patients, sum(days) AS opioid_days, sum(mme) AS mme,
        sum(round(mme / days, 6) >= 90) AS high_dose_average, sum(round(peak, 6) >= 90) AS high_dose_any_day,
        sum(overlap) AS opioid_overlap_days,
        sum(with_benzo) AS benzodiazepine_overlap_days, sum(with_benzo > 0) AS benzodiazepine_overlap_patients,
        (SELECT count(DISTINCT patient) FROM filled WHERE long_acting = 'yes') AS long_acting_patients,
        (SELECT count(DISTINCT patient) FROM filled AS f WHERE long_acting = 'yes' AND NOT EXISTS (
            SELECT 1 FROM fills WHERE patient = f.patient AND is_opioid
                AND first < f.first AND first + days_covered > f.first - 60
        )) AS long_acting_new,
        (SELECT count(*) FROM (
            SELECT 1 FROM fills WHERE is_opioid AND first BETWEEN -92 AND 89 GROUP BY patient
            HAVING count(DISTINCT nullif(prescriber, '')) >= 5 AND count(DISTINCT pharmacy) >= 5
        )) AS multiple_providers,
        (SELECT count(DISTINCT patient) FROM filled WHERE drug_class LIKE '%buprenorphine%') AS buprenorphine_patients,
        (SELECT count(DISTINCT patient) FROM fills
            WHERE not_assessed <> '' AND first <= 89 AND first + coalesce(nullif(days_supply, ''), 365) > 0
        ) AS not_assessed_patients
    FROM patients"""
REVIEW_MEASURES = """
    WITH reviews AS (
        SELECT prescriber, max(review_made = 'yes') AS is_made FROM study
        WHERE review_needed = 'yes' AND written_on BETWEEN '2026-01-01' AND '2026-03-31' GROUP BY prescriber, patient, written_on
    ), prescribers AS (SELECT count(*) AS needed, sum(is_made) AS made FROM reviews GROUP BY prescriber)
    SELECT sum(needed) AS reviews_needed, sum(made) AS reviews_made, count(*) AS prescribers_needing_reviews,
        sum(made = needed) AS prescribers_with_all_reviews
    FROM prescribers"""


@pytest.fixture
async def exporter(store, store_url, tmp_path, monkeypatch):
    return await Exporter.begin(store, store_url, tmp_path / "out", monkeypatch)


async def add_reviews(store, made):
    """Store a review for each person, doctor and day."""

    async def unit(tx):
        for person, doctor, on in sorted(set(made)):
            numbers = reviews.Numbers(dea_number(100 + doctor), "" if doctor else NPI)
            who = {"part": "", "reviewer_id": "R", "prescriber_id": "R", "numbers": numbers}
            await reviews.insert(tx, key(person), **who, reviewed_on=day(on), reviewed_at=NOW, seq=0)

    await store.write(unit)


def draw_fill(chance, person):
    """Return a record, and its person, doctor and day written. Every fifth person has two spellings."""
    ndc, days, on = chance.choice(PRODUCTS), chance.choice((1, 3, 7, 30, 30, 90)), chance.randrange(-130, 130)
    doctor, written = chance.randrange(7), on - chance.choice((0, 0, 1, 12))
    patient = {
        "state": chance.choice(["CT"] * 12 + ["MA"]),
        "last_name": "EXAMPLE" if person % 5 else chance.choice(("EXAMPLE", "SAMPLE")),
    }
    if chance.random() < 0.04:
        patient |= {"species": "02", "animal_name": "REX"}
    fields = {"pharmacy": chance.randrange(CLINIC), "payment_type": chance.choice(("02", "02", "04"))}
    if ndc in (quarter.METHADONE, quarter.BUPRENORPHINE) and chance.random() < 0.6:
        fields |= {"pharmacy": CLINIC, "treatment_type": "02"}
    if ndc == OXYCODONE and chance.random() < 0.1:
        parts = [{"product_id": part, "quantity": "7", "dosage_units": "01"} for part in (ndc, quarter.ALPRAZOLAM)]
        ingredients = [part | {"number": number} for number, part in enumerate(parts, 1)]
        fields |= {"product_qualifier": "06", "product_id": "99999000001", "ingredients": ingredients}
    if doctor == 0 and chance.random() < 0.5:
        fields["prescriber"] = {"npi": NPI, "last_name": "BIRCH", "first_name": "KIM"}
    quantity = chance.choice((2 * days, 6 * days, 20))
    record = fill(person, ndc, quantity, days, on, doctor=doctor, patient=patient, written_on=day(written).isoformat())
    pharmacy = {"dispenser": {"dea": dea_number(fields.pop("pharmacy"))}}
    return record | fields | pharmacy, (person, doctor, written)


@pytest.mark.long
async def test_rule_129_sql_reproduces_every_measure_of_the_middle_quarter(exporter, store, store_url, monkeypatch):
    monkeypatch.setattr(study, "_PAGE_RECORDS", 40)
    chance = Random(int(is_postgres(store_url)))  # another quarter for each engine
    await exporter.register_pharmacies()
    await open_account(store, "DOC", last_name="Birch", dea=dea_number(100), npi=NPI)
    drawn = [draw_fill(chance, person) for person in range(PEOPLE) for _ in range(chance.choice((1, 2, 4, 30)))]
    await bring(store, *(record for record, _ in drawn))
    await bring(store, *(record | {"status": "void"} for record, _ in drawn[::20]))
    await bring(
        store,
        *(fill(40, OXYCODONE, quantity, 9, 0) for quantity in (11, 17, 26)),  # 54 * 15 / 9 are exactly 90 MME/day.
        *(fill(41, OXYCODONE, 240, 120, on) for on in (0, 40)),
        fill(42, OXYCODONE, 33, 30, -200),
        fill(43, quarter.MORPHINE_ER, 10, 10, 5),
    )
    await change(store, "UPDATE dispensations SET days_supply = 0 WHERE quantity = '33'")
    await add_reviews(
        store, (prescription for _, prescription in drawn if prescription[1] == 1 or chance.random() < 0.6)
    )
    for person in range(0, PEOPLE, 5):
        same = {"patient_id": key(person), "same_as": (key(person, "SAMPLE"),)}
        await exporter.office.send(PatientMerged(**same, administrator="a@example.org", reason="One person."))

    rows = await exporter.export("2025-10-01", "2026-06-30", with_treatment_programs=True)
    await measures(str(QUARTER), exporter.folder / "measures.csv", why="Comparison", exact=True)

    assert {"clinic_methadone", "benzodiazepine+opioid"} <= {row["drug_class"] for row in rows}
    published = rows_in(exporter.folder / "measures.csv")
    assert all(float(row["all"]) > 0 for row in published)
    for column, payment in (("all", "true"), ("medicaid", "payment_type = '02'")):
        _, (of_patients,), (of_reviews,) = query(rows, FILLS.format(payment=payment), PATIENT_MEASURES, REVIEW_MEASURES)
        expected = {row["measure"]: float(row[column]) for row in published if row[column]}
        computed = of_patients | (of_reviews if column == "all" else {})
        assert computed == pytest.approx(expected, abs=0.051)


async def test_the_example_queries_give_medicaids_annual_report(exporter, store):
    def paid(*arguments, **fields):
        return fill(*arguments, payment_type="02", **fields)

    child = {"date_of_birth": "2016-01-01"}
    await bring(
        store,
        paid(1, OXYCODONE, 60, 10, 0),  # 90 MME/day on days 0 to 9
        paid(1, OXYCODONE, 20, 10, 5),  # 30 MME/day on days 5 to 14, so 1,200 MME in 15 days
        paid(1, quarter.ALPRAZOLAM, 30, 30, 0),  # needs the same review as the first fill
        paid(2, OXYCODONE, 180, 30, -112, doctor=1),  # 90 MME/day on the year's first 10 days
        paid(3, quarter.STIMULANT, 30, 30, 0, doctor=1, patient=child),
        paid(4, quarter.INJECTION, 5, 5, 0, doctor=2),
        paid(5, quarter.UNKNOWN, 8, 8, 0, doctor=2),
        fill(6, OXYCODONE, 60, 10, 0),
        paid(7, OXYCODONE, 60, 10, 0, patient={"state": "MA"}),
        paid(8, OXYCODONE, 60, 10, 0, patient={"species": "02", "animal_name": "REX"}),
    )
    await add_reviews(store, [(1, 0, 0), (1, 0, 4), (3, 1, -5)])
    rows = await exporter.export("2025-10-01", "2026-09-30")

    _, checked, doses, types = query(rows, *MEDICAID_REPORT.read_text("utf-8").split(";\n\n"))

    assert [tuple(row.values()) for row in checked] == [(3, 33.3, 33.3, 4, 2, 1)]
    assert [tuple(row.values()) for row in doses] == [(2, 1200 + 900, (80 + 90) / 2, 1, 2)]
    assert [tuple(row.values()) for row in types] == [
        ("0-18", "stimulant", 1, 1, 30),
        ("65+", "benzodiazepine", 1, 1, 30),
        ("65+", "opioid", 2, 3, 8.3),
        ("65+", "unknown", 1, 1, 8),
    ]
