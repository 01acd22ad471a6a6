"""Make up the fills of 2026-Q1, with drugs whose MME are easy to work out."""

from datetime import date, timedelta
from functools import partial

from bench.load import dea_number
from handlers.measures.counting import measure
from handlers.measures.quarters import Quarter
from handlers.patients.keys import Person, patient_key
from handlers.program.policy import Policy
from store.dispensing.drugs import Composition
from tests.helpers.drug_table import put_drugs
from tests.helpers.histories import SearchOffice
from tests.helpers.records import NOW, drug, record
from tests.helpers.seeds import SerialNumbers
from workers.factory import use_patient_secret

QUARTER = Quarter(2026, 1)
_DRUGS = [
    drug(f"1111100{no:02}01", schedule, drug_class, Composition(*composition))
    for no, (schedule, drug_class, *composition) in enumerate(
        [
            ("II", "opioid", "oxycodone", "10 mg", "tablet"),  # 15 MME
            ("II", "opioid", "morphine", "30 mg", "ER tablet"),  # 30 MME
            ("II", "opioid", "methadone", "10 mg", "tablet"),  # 47 MME
            ("II", "opioid", "fentanyl", "25 mcg/h", "patch"),  # 60 MME a day, for three days
            ("II", "opioid", "morphine", "10 mg/mL", "injection"),  # no factor
            ("IV", "benzodiazepine", "alprazolam", "0.5 mg", "tablet"),
            ("III", "opioid", "buprenorphine", "8 mg", "sublingual tablet"),
            ("II", "stimulant", "methylphenidate", "36 mg", "ER tablet"),
        ]
    )
]
OXYCODONE, MORPHINE_ER, METHADONE, PATCH, INJECTION, ALPRAZOLAM, BUPRENORPHINE, STIMULANT = (one.ndc for one in _DRUGS)
UNKNOWN = "99901077701"
_NUMBERS = SerialNumbers()


def day(number):
    """Return a day. January 1 is 0, and March 31 is 89."""
    return QUARTER.first_on + timedelta(days=number)


def born_on(person):
    return (date(1940, 1, 1) + timedelta(days=401 * (person % 50) + 37 * (person // 50))).isoformat()


def key(person, last_name="EXAMPLE"):
    return patient_key(Person(last_name, "ROBIN", born_on(person), "F", "06103"))


def fill(person, ndc, quantity, days, on, *, pharmacy=0, doctor=0, patient=None, **fields):
    """Return a record."""
    return record(
        str(next(_NUMBERS)), filled_on=day(on), product_id=ndc, quantity=str(quantity), days_supply=days,
        patient={"date_of_birth": born_on(person)} | (patient or {}), dispenser={"dea": dea_number(pharmacy)},
        prescriber={"dea": dea_number(100 + doctor), "last_name": "BIRCH", "first_name": "KIM"},
    ) | fields  # fmt: skip


async def open_office(store):
    await use_patient_secret(store)
    await store.write(partial(put_drugs, drugs=_DRUGS, now=NOW))
    return SearchOffice(store)


async def figures_of(office, **policy):
    await office.read_all()
    return await measure(office.store.read, QUARTER, Policy(**policy), NOW)


def values(figures, *names):
    return [figures.cells[name, "all"].value for name in names]
