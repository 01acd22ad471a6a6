"""An administrator sees an applicant's earlier revocation, suspension or rejection (rule 6)."""

from datetime import date

import pytest

from handlers.context import Context
from handlers.outcomes import Done
from handlers.registration.form import find_form_warnings
from messages.account import AccountDeactivated, AccountProfileChanged, AccountReinstated, AccountRevoked
from messages.approval import ApprovalAdministratorDecided
from messages.credential import CredentialChanged
from store.registration import registrations
from tests.helpers.account_life import suspension
from tests.unit.handlers.bench import FORM, HandlerBench, decision, example_programme

ABOUT = {"account_id": "REG-1", "administrator": "a@example.org"}
REVOKED = AccountRevoked(**ABOUT, ground="policy_breach")
DEACTIVATED = AccountDeactivated(**ABOUT, ground="on_request")
NEW_ADDRESS = "new@example.org"


@pytest.fixture
def bench(store):
    return HandlerBench(store, example_programme())


async def accept(bench, *messages):
    for message in messages:
        assert isinstance(await bench.send(message), Done)


async def apply_again(bench, **given):
    """Register again, and return the warnings."""
    await bench.register("REG-2", **given)

    async def find(tx):
        context = Context(tx=tx, programme=bench.programme, now=bench.now)
        return [warning async for warning in find_form_warnings(context, await registrations.get(tx, "REG-2"))]

    return await bench.store.read(find)


@pytest.mark.long
@pytest.mark.parametrize("role", ["Pharmacist", "Local"])
@pytest.mark.parametrize(
    ("history", "word"),
    [
        ([REVOKED], "revoked"),
        ([suspension()], "suspended"),
        ([suspension(), DEACTIVATED], "suspended and then deactivated"),
        ([DEACTIVATED], None),
        ([REVOKED, AccountReinstated(**ABOUT), DEACTIVATED], None),
    ],
)
async def test_a_sanctioned_account_is_shown_despite_a_new_address(bench, role, history, word):
    await bench.open_account(role=role)
    await accept(bench, *history)
    warnings = await apply_again(bench, email=NEW_ADDRESS, role=role)
    assert [(warning.other_id, warning.code) for warning in warnings] == [("REG-1", "own_closed_account")] * bool(word)
    assert all(f"The {word} account" in warning.text for warning in warnings)


@pytest.mark.parametrize("role", ["Pharmacist", "Local"])
async def test_an_active_account_is_shown_too(bench, role):
    await bench.open_account(role=role)
    warnings = await apply_again(bench, email=NEW_ADDRESS, role=role)
    assert [(warning.other_id, warning.code) for warning in warnings] == [("REG-1", "own_closed_account")]


def license_is(status):
    return CredentialChanged(credential="license", status=status, account_id="REG-1")


@pytest.mark.parametrize(
    ("history", "is_shown"),
    [
        ([license_is("revoked"), DEACTIVATED], True),
        ([DEACTIVATED, license_is("surrendered")], True),
        ([license_is("lapsed"), DEACTIVATED], False),
        ([license_is("suspended"), DEACTIVATED, license_is("active")], False),
    ],
)
async def test_deactivating_an_account_hides_no_sanction_of_its_license(bench, history, is_shown):
    await bench.open_account()
    await accept(bench, *history)
    warnings = await apply_again(bench, role="Local")
    assert [(warning.other_id, "license" in warning.text) for warning in warnings] == [("REG-1", True)] * is_shown


@pytest.mark.parametrize(
    ("changed", "is_shown"),
    [
        ({}, True),
        ({"last_name": "Married", "license_number": "PCT.9"}, True),
        ({"last_name": "Married", "email": NEW_ADDRESS, "license_number": FORM.license_number}, True),
        ({"last_name": "Twin", "email": NEW_ADDRESS, "license_number": "PCT.9"}, False),
        ({"first_name": "Kim", "date_of_birth": date(1990, 2, 2), "license_number": "PCT.9"}, False),
        ({"first_name": "Kim", "date_of_birth": date(1990, 2, 2), "email": NEW_ADDRESS}, False),
    ],
)
async def test_only_the_same_person_is_shown(bench, changed, is_shown):
    await bench.open_account()
    await accept(bench, REVOKED)
    assert len(await apply_again(bench, **changed)) == is_shown


async def test_a_rejection_is_shown_blocks_nothing_and_is_not_told_to_the_applicant(bench):
    await bench.register()
    rejection = ApprovalAdministratorDecided(
        registration_id="REG-1", decision="reject", administrator="a@example.org", reason="Forged."
    )
    await accept(bench, bench.email_verified(), rejection)
    (warning,) = await apply_again(bench)
    assert (warning.other_id, warning.code) == ("REG-1", "open_registration")
    assert "rejected registration" in warning.text
    assert bench.sent == [("registration.received", "robin@example.org")]
    await bench.complete("REG-2")
    await accept(bench, decision("REG-2"))


async def test_an_account_that_a_number_reveals_is_not_shown_twice(bench):
    await bench.open_account(role="Dentist")
    await accept(bench, REVOKED)
    warnings = await apply_again(bench, role="Dentist", dea_number=FORM.dea_number)
    assert [warning.field for warning in warnings] == ["dea_number"]


def named(name):
    first_name, last_name = name.split("|")
    return {"first_name": first_name, "last_name": last_name}


@pytest.mark.long
@pytest.mark.parametrize(
    ("name", "new_name", "is_shown"),
    [
        ("Robert|O'Neil", "Robert|O’Neil", True),
        ("Robert|O'Neil", "Robert J.|O Neil", True),
        ("Robert J.|O'Neil", "Robert James|ONeil Jr.", True),
        ("José|Garcia-Lopez", "Jose|Garcia Lopez", True),
        ("Mary Ann|Reed", "Maryann|Reed", True),
        ("Robert|O'Neil", "Roberta|O'Neil", False),
        ("Robert J.|O'Neil", "Robert K.|O'Neil", False),
        ("José Luis|Garcia", "José Antonio|Garcia", False),
        ("Robert|O'Neil Sr.", "Robert|O'Neil Jr.", False),
    ],
)
async def test_a_name_is_recognized_in_another_spelling_but_a_twin_is_not(bench, name, new_name, is_shown):
    await bench.open_account(**named(name))
    await accept(bench, REVOKED)
    assert len(await apply_again(bench, email=NEW_ADDRESS, license_number="PCT.9", **named(new_name))) == is_shown


EXAMINER = {
    "role": "Medical Examiner",
    "date_of_birth": None,
    "license_number": None,
    "badge_number": None,
    "agency_name": "Example Police",
    "phone": "(860) 555-0779 ext. 12",
}
OFFICER = EXAMINER | {"role": "State Police", "badge_number": "99"}
PHARMACIST = {"role": "Pharmacist", "phone": "860-555-0779"}
NEW_PHONE = {"phone": "203-555-0111"}
NEW_POST = {"role": "Local", "agency_name": "Town Police", "badge_number": "12"}


@pytest.mark.long
@pytest.mark.parametrize(
    ("form", "changed", "is_shown"),
    [
        (EXAMINER, {}, True),
        (EXAMINER, NEW_PHONE | {"agency_name": "EXAMPLE POLICE"}, True),
        (EXAMINER, {"first_name": "Kim"}, False),
        (EXAMINER, NEW_PHONE | {"agency_name": "County Coroner"}, False),
        (OFFICER, NEW_POST | {"phone": "+1 860.555.0779"}, True),
        (OFFICER, NEW_PHONE | {"badge_number": "12"}, False),
        (OFFICER | {"phone": "860-000-0000"}, NEW_POST, False),
        (PHARMACIST, EXAMINER, True),
        (PHARMACIST, {"date_of_birth": date(1999, 2, 2), "license_number": "PCT.9"}, False),
    ],
)
async def test_a_phone_number_or_agency_identifies_a_person_only_with_the_name(bench, form, changed, is_shown):
    await bench.open_account(**form)
    await accept(bench, REVOKED)
    assert len(await apply_again(bench, email=NEW_ADDRESS, **form | changed)) == is_shown


async def test_a_phone_number_from_the_profile_is_recognized(bench):
    await bench.open_account(**OFFICER)
    await accept(bench, AccountProfileChanged(account_id="REG-1", **NEW_PHONE), REVOKED)
    assert len(await apply_again(bench, email=NEW_ADDRESS, **OFFICER | NEW_POST | NEW_PHONE)) == 1
