"""A name with question marks in place of letters hides no fill, and joins no patients (rule 85)."""

import pytest

from tests.clinical import products as p
from tests.clinical.reading import cautions

pytestmark = pytest.mark.asyncio(loop_scope="module")
ELSEWHERE = {"address": "9 Other Road", "zip": "06511", "phone": None}


def named(first_name, last_name):
    return {"first_name": first_name, "last_name": last_name}


@pytest.mark.parametrize(
    ("name", "garbled", "is_similar"),
    [
        (("Duc", "Tran"), named("??c", "Tr?n"), True),
        (("Inés", "Núñez"), named("In?s", "N??ez") | ELSEWHERE, True),
        (("Raul", "Diaz"), named("Ra??l", "D??az"), True),
        (("William", "Munoz"), named("Bill", "Mu?oz"), True),
        (("Lucia", "Pena"), named("Mar?a", "Pe?a"), False),
        (("Al", "Lee"), named("??", "???"), False),
    ],
)
async def test_a_report_lists_the_patient_whose_garbled_name_fits(clinic, name, garbled, is_similar):
    clinic.meet(*name)
    await clinic.fill(p.OXYCODONE_5, 30, 30, -5)
    await clinic.fill(p.OXYCODONE_10, 30, 30, -2, patient=garbled)
    assert "R27" in str(clinic.last_answer)
    report = await clinic.report()
    assert (len(report.fills), "similar_persons" in cautions(report)) == (1, is_similar)


async def test_a_search_finds_a_patient_who_has_only_a_garbled_name(clinic):
    clinic.meet("Anh", "Le")
    await clinic.fill(p.OXYCODONE_5, 30, 30, -5, patient=named("?nh", "L?"))
    answer = await clinic.ask()
    assert [(one.last_name.upper(), one.is_exact) for one in answer.persons] == [("L?", False)]


async def test_a_name_that_fits_two_twins_joins_neither(clinic):
    clinic.meet("Mia", "Sorrel")
    for first_name in ("Mia", "Mya", "M?a"):
        await clinic.fill(p.OXYCODONE_5, 30, 30, -5, patient={"first_name": first_name})
    for first_name in ("Mia", "Mya"):
        report = await clinic.report(first_name=first_name)
        assert (len(report.fills), "similar_persons" in cautions(report)) == (1, True)
