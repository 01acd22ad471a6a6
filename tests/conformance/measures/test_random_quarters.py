"""The measures of a random quarter equal a slow, plain count by days (rule 126)."""

from fractions import Fraction
from random import Random

import pytest

from bench.load import dea_number
from handlers.measures import pages
from messages.patient import PatientMerged
from store.contract import is_postgres
from store.reviews import reviews
from tests.conformance.measures import plain_count, quarter
from tests.conformance.measures.quarter import day, key
from tests.helpers.people import open_account, own_numbers
from tests.helpers.records import NOW, bring

PEOPLE, DOCTORS = 45, 7
PRODUCTS = [
    *[(quarter.OXYCODONE, "opioid", 15)] * 6,
    *[(quarter.ALPRAZOLAM, "benzodiazepine", 0)] * 2,
    (quarter.MORPHINE_ER, "long", 30),
    (quarter.METHADONE, "long", 47),
    (quarter.INJECTION, "opioid", None),
    (quarter.BUPRENORPHINE, "buprenorphine", 0),
    (quarter.STIMULANT, "stimulant", 0),
    (quarter.UNKNOWN, "unknown", 0),
]
EDGES = (-150, -93, -92, -89, -61, -60, -30, -29, -1, 0, 1, 60, 88, 89, 90)
NPI = own_numbers("DOC")["npi"]


def random_fill(chance, person):
    """Return a record, and what it means: None if it does not count. Every fifth person has two spellings."""
    (ndc, kind, mme), days = chance.choice(PRODUCTS), chance.choice((1, 3, 4, 7, 30, 30, 90))
    on = chance.choice(EDGES) if chance.random() < 0.4 else chance.randrange(-110, 100)
    quantity, written = chance.choice((2 * days, 3 * days, 6 * days, 20)), day(on - chance.choice((0, 0, 1, 12)))
    doctor, pharmacy, state = chance.randrange(DOCTORS), chance.randrange(7), chance.choice(["CT"] * 12 + ["MA"])
    is_medicaid, is_animal = chance.random() < 0.4, chance.random() < 0.04
    patient = {"state": state, "last_name": "EXAMPLE" if person % 5 else chance.choice(("EXAMPLE", "SAMPLE"))}
    record = quarter.fill(
        person, ndc, quantity, days, on, pharmacy=pharmacy, doctor=doctor, written_on=written.isoformat(),
        payment_type="02" if is_medicaid else "04",
        patient=patient | ({"species": "02", "animal_name": "REX"} if is_animal else {}),
    )  # fmt: skip
    if doctor == 0 and chance.random() < 0.5:
        record["prescriber"] = {"npi": NPI, "last_name": "BIRCH", "first_name": "KIM"}
    in_all = None if mme is None else Fraction(mme * quantity)
    meant = plain_count.Fill(person, kind, in_all, written, day(on), days, doctor, pharmacy, state, is_medicaid)
    return record, None if is_animal else meant


async def add_reviews(store, made):
    async def unit(tx):
        for person, doctor, on in sorted(made):
            numbers = reviews.Numbers(dea_number(100 + doctor), "" if doctor else NPI)
            who = {"part": "", "reviewer_id": "R", "prescriber_id": "R", "numbers": numbers}
            await reviews.insert(tx, key(person), **who, reviewed_on=on, reviewed_at=NOW, seq=0)

    await store.write(unit)


async def test_rule_126_every_figure_equals_the_plain_count(store, store_url, monkeypatch):
    monkeypatch.setattr(pages, "_MONTH_RECORDS", 4)
    seed = int(is_postgres(store_url))  # another quarter for each engine
    chance, office = Random(seed), await quarter.open_office(store)
    await open_account(store, "DOC", last_name="Birch", dea=dea_number(100), npi=NPI)
    drawn = [random_fill(chance, person) for person in range(PEOPLE) for _ in range(chance.choice((1, 2, 4, 16)))]
    await bring(store, *(record for record, _ in drawn))
    await bring(store, *(record | {"status": "void"} for record, _ in drawn[::20]))
    fills = [meant for place, (_, meant) in enumerate(drawn) if meant and place % 20]
    made = {
        (fill.person, fill.prescriber, day((fill.written_on - day(0)).days + chance.choice((-2, -1, 0, 0, 1))))
        for fill in fills
        if fill.prescriber != 1
    } | {(fill.person, 1, fill.written_on) for fill in fills if fill.prescriber == 1}
    await add_reviews(store, made)
    for person in range(0, PEOPLE, 5):
        same = {"patient_id": key(person), "same_as": (key(person, "SAMPLE"),)}
        await office.send(PatientMerged(**same, administrator="a@example.org", reason="One person."))

    figures = await quarter.figures_of(office)

    for place, (value, is_small) in plain_count.of_people(fills).items():
        cell = figures.cells[place]
        assert (float(cell.value), cell.is_small) == (pytest.approx(float(value)), is_small), place
    expected = [plain_count.of_prescriber(fills, made, doctor) for doctor in range(DOCTORS)]
    rows = {number: row for row in figures.prescribers for number in row.numbers}
    for doctor, counts in enumerate(expected):
        row = rows[dea_number(100 + doctor)]
        found = row.reviews_needed, row.reviews_made, row.opioid_patients, row.opioid_fills, row.opioid_days
        assert (*found, float(row.mme), row.not_assessed_fills) == pytest.approx(tuple(map(float, counts))), doctor
    needed, in_time = [counts[0] for counts in expected], [counts[1] for counts in expected]
    assert quarter.values(figures, "reviews_needed", "reviews_made") == [sum(needed), sum(in_time)]
    assert quarter.values(figures, "prescribers_needing_reviews", "prescribers_with_all_reviews") == [
        sum(map(bool, needed)),
        sum(0 < counts[0] == counts[1] for counts in expected),
    ]
