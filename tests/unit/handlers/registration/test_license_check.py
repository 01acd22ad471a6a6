"""Rule 6: an applicant is compared with the license list."""

from datetime import timedelta

import pytest

from handlers.context import Context
from handlers.registration.license_check import find_license_warnings, is_holder_name
from messages.import_ import ImportedLicense, ImportLicenses
from messages.registration import Applicant
from tests.helpers.account_life import csp


def applicant(name, **fields):
    first_name, middle_name, last_name = name.split("|")
    return Applicant.model_construct(
        first_name=first_name, middle_name=middle_name or None, last_name=last_name, **fields
    )


@pytest.mark.parametrize(
    ("name", "listed"),
    [
        ("Bob||Birch", "ROBERT J BIRCH"),
        ("Robert||Birch", "Birch, Bob"),
        ("Robert||Birch", "DR. JAMES ROBERT BIRCH, MD"),
        ("James|Robert|Birch", "ROBERT BIRCH"),
        ("James||Birch Jr.", "J. ROBERT BIRCH"),
        ("J.||Birch", "JAMES BIRCH"),
        ("Mary Ann||O’Birch", "MARYANN O BIRCH"),
        ("Xiaoming||Li", "LI XIAO MING"),
        ("José||de la Peña", "JOSE DELAPENA"),
        ("Ana||Birch", "ANA M LARCH-BIRCH"),
        ("Ana||Larch Birch", "ANA LARCH"),
        ("Linh||Do", "LINH DO DO"),
        ("Do||Kim", "KIM DO"),
        ("Kim||Kim", "KIM KIM"),
    ],
)
def test_an_applicant_matches_their_own_registration(name, listed):
    assert is_holder_name(listed, applicant(name))


@pytest.mark.parametrize(
    ("name", "listed"),
    [
        ("Robert||Birch", "ROBERT LARCH"),
        ("Robert||Birch", "SUSAN R BIRCH"),
        ("Mark||Birch", "MARY BIRCH"),
        ("Mary|Ann|Birch", "SUSAN ANN BIRCH"),
        ("Robert||Birch Jr.", "ROBERT BIRCH SR"),
        ("Ana||de la Peña", "ANA DE LA CRUZ"),
        ("Kim||Kim", "KIM BIRCH"),
        ("Kim||Birch", "-"),
    ],
)
def test_an_applicant_does_not_match_another_person(name, listed):
    assert not is_holder_name(listed, applicant(name))


async def warnings(bench, number="CSP.0000017"):
    form = applicant("Bob||Birch", csp_number=number, npi="1234567893")

    async def find(tx):
        context = Context(tx=tx, programme=bench.programme, now=bench.now)
        return [f"{warning.field}: {warning.text}" async for warning in find_license_warnings(context, form)]

    return await bench.store.read(find)


@pytest.mark.parametrize(
    ("row", "expected"),
    [
        ({}, None),
        ({"name": None, "npi": None}, None),
        ({"status": "active_in_renewal", "expires": -5}, None),
        ({"expires": 0}, None),
        ({"expires": -1}, "no renewal has been reported"),
        ({"expires": -1, "as_of": None}, "unless it was renewed"),
        ({"status": "revoked"}, "as revoked"),
        ({"name": "SUSAN LARCH"}, "belongs to SUSAN LARCH"),
        ({"npi": "1245319599"}, "npi: "),
        ({"csp_number": "18"}, "not on the state’s license list"),
    ],
)
async def test_each_difference_gives_one_warning(bench, row, expected):
    cells = {
        "csp_number": "17",
        "name": "ROBERT BIRCH",
        "npi": "1234567893",
        "status": "active",
        "as_of": bench.now,
    } | row
    expires_on = bench.programme.policy.local_date(bench.now) + timedelta(days=cells.pop("expires", 100))
    await bench.send(ImportLicenses(rows=(ImportedLicense(**cells, expires_on=expires_on),)))
    assert [expected in text for text in await warnings(bench)] == ([True] if expected else [])


async def test_without_a_list_only_a_reported_number_is_checked(bench):
    await bench.send(csp("18", status="revoked"))
    assert (await warnings(bench), await warnings(bench, None), len(await warnings(bench, "18"))) == ([], [], 1)
