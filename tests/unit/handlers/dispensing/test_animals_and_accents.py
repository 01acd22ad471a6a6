"""What is stored of patients whom pharmacies' software writes in unusual ways (rules 45, 56)."""

import pytest

from handlers.dispensing.checks.parsing import Detail, read_file
from handlers.dispensing.checks.register_checks import RegisterChecks
from handlers.program.policy import Policy
from store.dispensing.drugs import Drug
from tests.helpers.records import NOW

FILE = (
    "TH*4.2B*T1*01**20260614*2130*P**~~IS*8605550100*EXAMPLE PHARMACY~PHA***BX1234563*EXAMPLE PHARMACY~"
    "PAT*******{name}*Noel****4 Example Road**Hartford*CT*06103**19710305*F*{species}***{animal}~"
    "DSP*00*1*20260614*0*20260614*0*01*99901000401*60*30*01*05*00***04*20260614~"
    "PRE**{dea}**004711*Birch*Kim****CT~TP*5~TT*T1*8~"
)


def file(name="Larch", species="01", animal="", dea="AS1234563"):
    return FILE.format(name=name, species=species, animal=animal, dea=dea)


def read(body):
    found = read_file(body, NOW, Policy())
    return [one for run in found.runs for one in run.contents], [fault.check for fault in found.report.faults]


@pytest.mark.parametrize(
    ("body", "name"),
    [
        (file("Šimek").encode("cp1252"), "Šimek"),
        (file("Peña").encode().replace(b"EXAMPLE PHARMACY", b"JO\x92S PHARMACY"), "Peña"),
        (file("Trần").encode().replace(b"Example Road", b"Calle San Mart\xc3"), "Trần"),
        (file("Larch", "02", "ZOÉ").replace("~", "§").encode("cp1252"), "Larch"),
    ],
    ids=["Windows", "one stray byte", "a street that is cut inside a letter", "a terminator after an accent"],
)
def test_names_keep_their_letters(body, name):
    (content,), checks = read(body)
    assert (content.patient_last_name, checks) == (name, [])


@pytest.mark.parametrize(
    ("species", "animal", "stored", "checks"),
    [
        ("", "Rex", "02", ["R26"]),
        ("2", "Rex", "02", ["R26"]),
        ("02 ", "Rex", "02", ["R26"]),
        ("01", "Rex", "01", ["R26"]),
        ("", "NONE", "", []),
        ("", "Unspecified", "", []),
        ("", "Noel Larch", "", []),
        ("Human", "Unspecified", "01", ["R13"]),
        ("Canine", "Rex", "02", ["R26"]),
        ("03", "Rex", "03", ["R26"]),
    ],
)
def test_an_animal_is_known_by_code_or_name(species, animal, stored, checks):
    (content,), found = read(file(species=species, animal=animal).encode())
    assert (content.species, found) == (stored, checks)


@pytest.mark.parametrize(
    ("species", "animal", "schedule", "checks"),
    [("02", "Rex", "", []), ("02", "Rex", "IV", ["R22"]), ("01", "", "", ["R23"])],
)
def test_a_state_license_is_enough_for_an_animal_and_an_unscheduled_drug(species, animal, schedule, checks):
    contents, found = read(file(species=species, animal=animal, dea="").encode())
    table = {"99901000401": Drug("999010004", "Made-up", schedule, "", "over_48_hours", for_animals=True)}
    register = RegisterChecks(None, table, NOW.date(), Policy())
    for content in contents:
        _, findings = register.record(content, Detail("2026-06-14", "", ""), register.source((), "", ""), is_new=True)
        found += [finding.check for finding in findings]
    assert found == checks


def test_a_patient_with_one_name_is_told_what_to_write():
    (fault,) = read_file(file().replace("*Noel*", "**").encode(), NOW, Policy()).report.faults
    assert (fault.check, fault.field, "FNU" in fault.message) == ("R14", "PAT08", True)
