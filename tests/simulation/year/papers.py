"""What the year's story says, as messages: the simulation's records with residents, compounds, animals and inpatients."""

from datetime import date, timedelta
from typing import Any

from handlers.patients.keys import Person, patient_key
from tests.helpers.asap_writer import Dispensing
from tests.simulation.sent import Line
from tests.simulation.story.cast import Patient, with_check
from tests.simulation.story.filing import asap_values, json_record
from tests.simulation.year.model import Record
from tests.simulation.year.story import SentMessage

NEW_YEAR = date(2026, 1, 1)
PHARMACY = {"PHA01": "1234567893", "PHA02": "0700006", "PHA03": "AB1234563", "PHA04": "EXAMPLE PHARMACY"}
DRUGS = {"II": "00000000201", "III": "00000000301", "IV": "00000000401", "V": "00000000501", "other": "00000000901"}
COMPOUND = "99999000001"
HOSPITAL = "AH1234563"
ACUTE_CARE, HOSPITAL_PHARMACY = "09", "04"
"""PAT21 and PHA14 of an exempt record (rule 43)."""


def on(day: int) -> date:
    """Return the date so many days after New Year."""
    return NEW_YEAR + timedelta(days=day)


def number_of(prescriber: str) -> tuple[str, str]:
    """Return a DEA number and a suffix. Every third prescriber is a resident, who uses the hospital's number."""
    number = int(prescriber[1:])
    return (HOSPITAL, f"R{number}") if number % 3 == 2 else (with_check("AX", 100_000 + number), "")


def facts_of(patient: str) -> dict[str, str]:
    """Return what a review says of a patient. P1, P11, P21 … differ from the patient before them by the ZIP code only."""
    number, is_namesake = int(patient[1:]), patient.endswith("1")
    letters = "".join(chr(ord("A") + int(digit)) for digit in f"{number - is_namesake}")
    # The last names are only a typo apart, so with one birth date, a search for one patient could excuse another's (rule 107).
    born_on = date(1980, 1, 1) - timedelta(days=number - is_namesake)
    return {
        "last_name": f"EXAM-PLE{letters}", "first_name": "ROBIN", "date_of_birth": born_on.isoformat(), "gender": "F",
        "zip": "06105" if is_namesake else "06103",
    }  # fmt: skip


def id_of(patient: str) -> str:
    """Return the patient id that the answers tell a portal."""
    return patient_key(Person(*facts_of(patient).values()))


def _ingredients_of(record: Record) -> list[str]:
    """Return what every fifth drug is mixed of: its own drug last, and milder ones before it. Others have none."""
    order = list(DRUGS.values())
    return order[order.index(DRUGS[record.schedule]) :][::-1] if record.number % 5 == 0 else []


def _written(record: Record, status: Any = "new") -> tuple[Line, Patient, list[str]]:
    ingredients = _ingredients_of(record)
    line = Line(
        PHARMACY["PHA03"], f"{record.number}", record.patient, number_of(record.prescriber)[0], on(record.written),
        on(record.filled), record.days, COMPOUND if ingredients else DRUGS[record.schedule], status=status,
    )  # fmt: skip
    facts = facts_of(record.patient)
    return line, Patient(facts["last_name"], "ROBIN", date.fromisoformat(facts["date_of_birth"]), "F"), ingredients


def record_of(sent: SentMessage) -> dict[str, Any]:
    """Return a record in JSON."""
    line, patient, ingredients = _written(sent.fill, sent.what)
    found = json_record(line, patient)
    found["patient"] |= {"zip": facts_of(sent.fill.patient)["zip"]}
    found["prescriber"] |= {"dea_suffix": number_of(sent.fill.prescriber)[1] or None}
    if sent.fill.of == "animal":
        found["patient"] |= {"species": "02", "animal_name": "REX"}
    if sent.fill.of == "inpatient":
        found["patient"] |= {"location": ACUTE_CARE}
        found["dispenser"] |= {"details": {"type": HOSPITAL_PHARMACY}}
    if ingredients:
        parts = [{"number": place, "product_id": ndc, "quantity": "1"} for place, ndc in enumerate(ingredients, 1)]
        found |= {"product_qualifier": "06", "ingredients": parts}
    return found


def dispensing_of(record: Record) -> Dispensing:
    """Return a record in a file. Its patient's name is written without the hyphen."""
    line, patient, ingredients = _written(record)
    values = asap_values(line, patient) | {
        "PAT07": patient.last_name.replace("-", " "), "PAT16": facts_of(record.patient)["zip"],
        "PRE03": number_of(record.prescriber)[1],
    }  # fmt: skip
    parts = [
        {"CDI01": f"{place}", "CDI02": "01", "CDI03": ndc, "CDI04": "1"} for place, ndc in enumerate(ingredients, 1)
    ]
    return Dispensing(values | ({"DSP07": "06"} if parts else {}), parts)
