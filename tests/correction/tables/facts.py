"""The people, dispensers and records of the tables' story, each in its usual form."""

import random
from dataclasses import replace
from datetime import date
from typing import Any, NamedTuple

from tests.correction.story import LORAZEPAM, OXYCODONE, OXYMORPHONE, Record, npi_of, prescriber_fields, registry_entry
from tests.simulation.sent import Line
from tests.simulation.story.cast import (
    ADMIN,
    PHARMACIST,
    PHYSICIAN,
    POLICE,
    Cast,
    Dispenser,
    Patient,
    Person,
    with_check,
)
from tests.simulation.story.filing import asap_values
from tests.simulation.story.script import on

_GABAPENTIN, _METHADONE = "99901000401", "99901077801"
METHADONE_ROW = "99901-0778,EXAMPLE METHADONE,II,opioid,any_supply,yes,methadone,10 mg,tablet"
"""The example drugs have no methadone."""

_CAST = Cast(random.Random(0))
INTERNIST = replace(_CAST.person(PHYSICIAN), last_name="Alder")
SURGEON = replace(_CAST.person(PHYSICIAN), last_name="Dogwood")
PSYCHIATRIST = replace(_CAST.person(PHYSICIAN), last_name="Cedar")
"""One record has her former last name."""
RETAIL_PHARMACIST, ADMINISTRATOR, INVESTIGATOR = map(_CAST.person, (PHARMACIST, ADMIN, POLICE))


def _make_dispenser(number: int, name: str) -> Dispenser:
    return Dispenser(with_check("BP", 111_111 * number), name, "pharmacy", f"contact{number}@dispensers.example.org")


RETAIL = _make_dispenser(1, "RETAIL")
"""It voids its last file, so that day is missing."""
CLINIC = _make_dispenser(2, "CLINIC")
"""Its exemption ``administered`` ends after its first day."""
PROGRAM = _make_dispenser(3, "PROGRAM")
SOLD_PROGRAM = _make_dispenser(4, "SOLD PROGRAM")
"""It becomes a pharmacy, with the numbers of ``BUYER``."""
EXEMPT_PROGRAM = _make_dispenser(5, "EXEMPT PROGRAM")
"""Its exemption ``treatment`` ends after its fill."""
UNMARKED_PROGRAM = _make_dispenser(6, "UNMARKED PROGRAM")
"""Its only sign of a program is methadone for dependence."""
TYPED_PROGRAM = _make_dispenser(7, "TYPED PROGRAM")
"""Its only sign of a program is the dispenser type in its record."""
BUYER = replace(_make_dispenser(8, "BUYER"), contact=SOLD_PROGRAM.contact)
DISPENSERS = (RETAIL, CLINIC, PROGRAM, SOLD_PROGRAM, EXEMPT_PROGRAM, UNMARKED_PROGRAM, TYPED_PROGRAM)

BELOW_THRESHOLD = Patient("BELOWICK", "OTTOLINE", date(1961, 7, 14), "F")
"""One more prescriber would raise a clinical alert."""
AT_THRESHOLD = Patient("VANDERHOLT", "IMOGEN", date(1958, 4, 12), "F")
"""She has just enough prescribers, pharmacies and MME for alerts, once ``MAIDEN_NAME`` is merged with her."""
MAIDEN_NAME = replace(AT_THRESHOLD, last_name="QUORVINGTON")
MISTYPED = replace(MAIDEN_NAME, last_name="QUORVINGTEN", born_on=date(1958, 4, 17))
"""This similar record has a mistyped ZIP code too, so only the sound of the maiden name leads to it."""
MOVED = Patient("THARNLEY", "WILHELMINE", date(1972, 11, 3), "F")
MOVED_FORMERLY = replace(MOVED, last_name="ZEPHRAND")
"""Nothing links this name and its address to ``MOVED``, but a user who knows both names searches for both."""
SEARCHED_FIRST = Patient("BRASKETT", "YSOLDE", date(1990, 2, 23), "F")
"""Her prescriber searches for her before her first fill."""
REVIEWED_FIRST = Patient("MORDWELL", "ZEBULON", date(1949, 8, 30), "M")
"""His prescriber's EHR records a review before his first fill."""
IN_TREATMENT = Patient("OKONKWELL", "DEVON", date(1984, 9, 2), "M")
"""He has the methadone of every program, and law enforcement gets his report."""
_OTHER_PATIENT = Patient("HALVERSTON", "PEREGRINE", date(1977, 1, 19), "M")


def _make_home(number: int, zip_code: str) -> Record:
    return {"PAT12": f"{11 + 7 * number} EXAMPLE ST", "PAT16": zip_code, "PAT17": f"86055501{number:02}"}


HOMES = {
    BELOW_THRESHOLD: _make_home(1, "06103"),
    AT_THRESHOLD: _make_home(2, "06360"),
    MAIDEN_NAME: _make_home(2, "06360"),
    MISTYPED: _make_home(2, "06630") | {"PAT17": ""},
    MOVED: _make_home(3, "06810"),
    MOVED_FORMERLY: _make_home(4, "06457") | {"PAT12": "77 HARBOR RD"},
    SEARCHED_FIRST: _make_home(5, "06511"),
    REVIEWED_FIRST: _make_home(6, "06010"),
    IN_TREATMENT: _make_home(7, "06320"),
    _OTHER_PATIENT: _make_home(8, "06790"),
}


def ncpdp_of(dispenser: Dispenser) -> str:
    return dispenser.dea[2:]  # Both numbers have the same check digit.


def former_dea_of(dispenser: Dispenser) -> str:
    return with_check("FP", int(dispenser.dea[2:8]))


def make_entry(dispenser: Dispenser) -> dict[str, Any]:
    return registry_entry(dispenser) | {"ncpdp": ncpdp_of(dispenser)}


def pharmacy_fields(dispenser: Dispenser) -> Record:
    return {"PHA01": npi_of(dispenser), "PHA02": ncpdp_of(dispenser), "PHA03": dispenser.dea, "PHA04": dispenser.name}


class _Supply(NamedTuple):
    ndc: str
    quantity: int
    days: int = 30


def _make_record(
    number: str, patient: Patient, prescriber: Person, dispenser: Dispenser, day: int, supply: _Supply, **fields: str
) -> Record:
    line = Line(
        dispenser.dea, number, "", prescriber.dea, on(day), on(day), supply.days, supply.ndc, quantity=str(supply.quantity)
    )  # fmt: skip
    people = HOMES[patient] | prescriber_fields(prescriber) | pharmacy_fields(dispenser)
    return asap_values(line, patient) | people | {"DSP17": f"{on(day):%Y%m%d}"} | fields


def _make_methadone(number: str, dispenser: Dispenser, quantity: int, **fields: str) -> Record:
    return _make_record(number, IN_TREATMENT, PSYCHIATRIST, dispenser, 0, _Supply(_METHADONE, quantity), **fields)


FIRST_RECORDS = (
    _make_record(
        "BELOW1", BELOW_THRESHOLD, INTERNIST, RETAIL, -80, _Supply(OXYCODONE, 180, days=90)
    ),  # A review is due.
    _make_record("BELOW2", BELOW_THRESHOLD, INTERNIST, RETAIL, 0, _Supply(_GABAPENTIN, 90)),
    _make_record("AT1", MAIDEN_NAME, SURGEON, RETAIL, 0, _Supply(OXYMORPHONE, 270, days=90)),  # 90 MME a day
    _make_record("AT2", AT_THRESHOLD, INTERNIST, RETAIL, 0, _Supply(_GABAPENTIN, 60)),
    _make_record("MOVED1", MOVED_FORMERLY, SURGEON, RETAIL, 0, _Supply(OXYCODONE, 90)),
    _make_record("MOVED2", MOVED, PSYCHIATRIST, RETAIL, 0, _Supply(LORAZEPAM, 60)),
    _make_record("RENAMED1", _OTHER_PATIENT, PSYCHIATRIST, RETAIL, 0, _Supply(_GABAPENTIN, 30), PRE05="BIRCH"),
    _make_record("NEW1", SEARCHED_FIRST, INTERNIST, RETAIL, 0, _Supply(OXYCODONE, 20, days=5)),
    _make_record("NEW2", REVIEWED_FIRST, INTERNIST, RETAIL, 0, _Supply(OXYCODONE, 28, days=7)),
    _make_record("EXEMPT1", SEARCHED_FIRST, SURGEON, CLINIC, 0, _Supply(LORAZEPAM, 10, days=5)),
    _make_record("EXEMPT3", _OTHER_PATIENT, SURGEON, CLINIC, 0, _Supply(LORAZEPAM, 14, days=7), DSP17=""),
    _make_methadone("PROGRAM1", PROGRAM, 60),
    _make_methadone("SOLD1", SOLD_PROGRAM, 90),
    _make_methadone("EXEMPT2", EXEMPT_PROGRAM, 120),
    _make_methadone("UNMARKED1", UNMARKED_PROGRAM, 30, DSP24="02"),
    _make_methadone("TYPED1", TYPED_PROGRAM, 15, PHA14="05"),
)
"""No report is owed for these days, because the pharmacies are registered on day 0. So an import can bring them too."""
SECOND_RECORDS = (
    _make_record("TREATED1", IN_TREATMENT, PSYCHIATRIST, RETAIL, 1, _Supply(LORAZEPAM, 30)),
    _make_record("BELOW3", BELOW_THRESHOLD, SURGEON, CLINIC, 1, _Supply(LORAZEPAM, 30)),
    _make_record("AT3", AT_THRESHOLD, PSYCHIATRIST, CLINIC, 1, _Supply(LORAZEPAM, 60)),
)
VOIDED_RECORD = _make_record("VOIDED1", BELOW_THRESHOLD, PSYCHIATRIST, RETAIL, 2, _Supply(OXYMORPHONE, 120))
KEPT_RECORD = _make_record("KEPT1", REVIEWED_FIRST, PSYCHIATRIST, CLINIC, 2, _Supply(LORAZEPAM, 6, days=3))
MISTYPED_RECORD = _make_record("MISTYPED1", MISTYPED, INTERNIST, RETAIL, 6, _Supply(OXYCODONE, 12, days=3))


def is_controlled(record: Record) -> bool:
    """Return whether a record needs its prescriber's DEA number (check R22)."""
    return record["DSP08"] != _GABAPENTIN
