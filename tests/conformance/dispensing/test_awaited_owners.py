"""A report describes only its own patient's rejected records, and ignores those of strangers (rules 82, 93)."""

import pytest

from handlers.history.contents import awaited_fills
from handlers.outcomes import Done
from handlers.patients.keys import Person, patient_key
from messages.patient import PatientToldApart
from tests.helpers.histories import SearchOffice
from tests.helpers.people import PRESCRIBER, open_account
from tests.helpers.reporting_month import ReportingMonth, fill

HOME = {"PAT08": "WILLIAM", "PAT12": "1 ELM ST", "PAT16": "06103", "PAT17": "", "PAT02": "", "PAT03": "", "PAT19": "M"}
STAMFORD = HOME | {"PAT12": "9 OTHER ROAD", "PAT16": "06901"}
TEST_PATIENT = STAMFORD | {"PAT07": "PATIENT", "PAT08": "TEST"}
OWN, SIMILAR, NONE = "described", "only mentioned", "no caution"


@pytest.fixture
async def month(store):
    month = await ReportingMonth.begin(store)
    await open_account(store, "ADA", PRESCRIBER, dea="AS1234563")
    return month


async def reject(month, *patients):
    await month.send_file(10, *(fill(9, number=f"R{no}", DSP16="", **one) for no, one in enumerate(patients)))


async def read(month, **typed):
    """Return what the report of William Example says about rejected records."""
    office = SearchOffice(month.store, now=month.now)
    await office.read_all()
    report = (await office.ask("ADA", "William", "Example", "1980-01-01", **typed)).report
    texts = [caution.text for caution in report.cautions if caution.code == "records_rejected"]
    return NONE if not texts else OWN if "Not counted below" in texts[0] else SIMILAR


@pytest.mark.parametrize(
    ("rejected", "expected"),
    [
        (STAMFORD, (NONE, OWN)),
        (STAMFORD | {"PAT12": "4 NEW LANE"}, (NONE, OWN)),
        (STAMFORD | {"PAT19": "U"}, (SIMILAR, SIMILAR)),
        (STAMFORD | {"PAT16": "06511"}, (SIMILAR, SIMILAR)),
    ],
    ids=["same address", "same town", "unknown sex", "third town"],
)
async def test_an_administrators_separation_decides_whose_record_it_is(month, rejected, expected):
    await month.send_file(3, fill(1, **HOME), fill(2, **STAMFORD))
    office = SearchOffice(month.store, now=month.now)
    await office.read_all()
    key = patient_key(Person("EXAMPLE", "WILLIAM", "1980-01-01", "M", ""))
    decision = PatientToldApart(patient_id=key, administrator="a@example.org", reason="They are two men.")
    assert isinstance(await office.send(decision), Done)
    await reject(month, rejected)
    assert (await read(month, zip="06103"), await read(month, zip="06901")) == expected


@pytest.mark.parametrize(("middle", "expected"), [("", (SIMILAR, SIMILAR)), ("P", (SIMILAR, OWN))])
async def test_a_record_that_fits_two_namesakes_is_neithers(month, middle, expected):
    await month.send_file(3, fill(1, PAT09="JOHN", **HOME), fill(2, PAT09="PAUL", **HOME))
    await reject(month, HOME | {"PAT09": middle})
    assert (await read(month, middle_name="John"), await read(month, middle_name="Paul")) == expected


@pytest.mark.parametrize(
    ("rejected", "expected"),
    [
        pytest.param({"PAT12": "4 NEW LANE"}, OWN, id="moved"),
        pytest.param({"PAT19": "U"}, OWN, id="unknown sex"),
        pytest.param({"PAT09": "PAUL"}, SIMILAR, id="other middle name"),
        pytest.param({"PAT08": "BILL", "PAT18": ""}, SIMILAR, id="nickname without a birth date"),
        pytest.param({"PAT08": "BILL", "PAT18": "19800102"}, SIMILAR, id="nickname with a mistyped birth date"),
        pytest.param({"PAT08": "MARY", "PAT18": "", "PAT19": "F", "PAT09": ""}, NONE, id="spouse"),
        pytest.param({"PAT08": "WILSON", "PAT18": "", "PAT09": ""}, NONE, id="son with a similar name"),
        pytest.param({"PAT08": "JOHN", "PAT18": "", "PAT09": ""}, NONE, id="son with the middle name"),
        pytest.param({"PAT08": "BILL", "PAT18": "20050607"}, NONE, id="son with the nickname"),
        pytest.param({"PAT08": "", "PAT18": "19830607"}, NONE, id="brother without a first name"),
    ],
)
async def test_a_record_from_the_patients_town_is_compared(month, rejected, expected):
    patient = HOME | {"PAT09": "JOHN"}
    await month.send_file(3, fill(1, **patient))
    await reject(month, patient | rejected)
    assert await read(month) == expected


async def test_a_revision_of_the_patients_only_record_is_described(month):
    await month.send_file(3, fill(1, **HOME))
    await month.send_file(10, fill(1, status="01", DSP10="20", DSP16="", **HOME | {"PAT12": "4 NEW LANE"}))
    assert await read(month) == OWN


@pytest.mark.parametrize(("own", "expected"), [([], NONE), ([HOME], OWN)])
async def test_many_records_of_a_stranger_with_the_same_birth_date_change_nothing(month, own, expected):
    await month.send_file(3, fill(1, **HOME))
    await reject(month, *[TEST_PATIENT] * 200, *own)
    assert await read(month) == expected


@pytest.mark.parametrize(
    ("first_name", "own", "expected"), [("TEST", [], NONE), ("TEST", [HOME], OWN), ("WILLIAM", [], SIMILAR)]
)
async def test_among_very_many_people_a_name_must_sound_alike(month, monkeypatch, first_name, own, expected):
    monkeypatch.setattr(awaited_fills, "_COMPARED_MAX", 2)
    await month.send_file(3, fill(1, **HOME))
    await reject(month, *(STAMFORD | {"PAT07": name, "PAT08": first_name} for name in ("OAK", "FIR", "YEW")), *own)
    assert await read(month) == expected
