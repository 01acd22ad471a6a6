"""Rule 125: a correction of numbers needs two administrators, and no older request undoes it. On both stores."""

from datetime import timedelta

import pytest

from handlers.accounts.numbers import add_dea_number
from handlers.outcomes import DONE
from messages.account import (
    AccountChangeWithdrawn,
    AccountCorrected,
    AccountDeactivated,
    AccountDeaNumberRequested,
    AccountProfileChanged,
)
from messages.credential import CredentialChanged
from store.accounts import change_requests, numbers
from store.registration import registrations
from tests.conformance.accounts.change_requests import BY, approve, ask, correct, office
from tests.conformance.rights.people import address
from tests.helpers.databases import change, rows
from tests.helpers.lists import read
from tests.helpers.people import open_account, own_numbers

__all__ = ["office"]

OLD, NEW = own_numbers("old"), own_numbers("new")
FURTHER = "FX1234563"
SECOND = {"administrator": address("second")}


@pytest.fixture(autouse=True)
async def _people(office):
    await open_account(office.store, "second", "Admin")
    await open_account(office.store, "doc", dea=OLD["dea_number"], npi=OLD["npi"])
    await office.store.write(lambda tx: add_dea_number(tx, "doc", FURTHER, field="number"))


async def start(office, **given):
    outcome = await office.send(AccountCorrected(account_id="doc", reason="Typo.", **BY, **given))
    return outcome.result["change_id"]


async def standing(office):
    """Return all that a correction can change."""
    form = (await office.store.read(lambda tx: registrations.get(tx, "doc"))).applicant
    (account,) = (await read(office, "accounts", only="doc", **BY)).items
    return form, account.credentials


async def waiting(office):
    return [request.change_id for request in await office.store.read(lambda tx: change_requests.list_open(tx, "doc"))]


@pytest.mark.long
async def test_no_administrator_alone_changes_a_number(office):
    for given in (
        {"npi": NEW["npi"]},
        {"dea_number": NEW["dea_number"]},
        {"license_number": "L.2", "last_name": "Okafor"},
        {"csp_number": "CSP.77"},
        {"institution_dea_number": "AH4444446", "institution_dea_suffix": "R12"},
        {"removed": ("institution_dea_number", "institution_dea_suffix")},
        {"removed_dea_numbers": (FURTHER,)},
    ):
        before = await standing(office)
        change_id = await start(office, **given)
        assert (await approve(office, "doc", change_id)).code == "same_administrator"
        assert await standing(office) == before, given
        assert await approve(office, "doc", change_id, **SECOND) == DONE
        assert await standing(office) != before, given


async def test_a_closed_account_is_no_way_around_the_second_administrator(office):
    await office.send(AccountDeactivated(account_id="doc", ground="other", **BY))
    change_id = await start(office, npi=NEW["npi"])
    assert await office.store.read(lambda tx: numbers.find_holders(tx, NEW["npi"])) == []
    assert await approve(office, "doc", change_id, **SECOND) == DONE
    (holder,) = await office.store.read(lambda tx: numbers.find_holders(tx, NEW["npi"]))
    assert holder.state == "deactivated"


async def test_a_new_last_name_does_not_reopen_the_question_of_a_closed_accounts_numbers(office):
    await office.send(AccountDeactivated(account_id="doc", ground="other", **BY))
    await open_account(office.store, "again", last_name="Sample doc", npi=OLD["npi"])
    born = """replace(applicant, '"first_name"', '"date_of_birth":"1980-01-31","first_name"')"""
    assert len(await office.store.read(lambda tx: numbers.find_competing_accounts(tx, OLD["npi"]))) == 2
    await change(office.store, f"UPDATE registrations SET applicant = {born} WHERE registration_id IN ('doc', 'again')")
    await office.send(AccountProfileChanged(account_id="again", last_name="Okafor"))
    assert await office.store.read(lambda tx: numbers.find_competing_accounts(tx, OLD["npi"])) == []


async def test_a_name_changes_at_once_and_the_user_cannot_stop_a_correction(office):
    change_id = await start(office, npi=NEW["npi"])
    assert await office.send(AccountCorrected(account_id="doc", reason="Wed.", last_name="Okafor", **BY)) == DONE
    (own,) = (await read(office, "account", reader="doc")).items
    assert (own.last_name, own.requests) == ("Okafor", None)
    assert (await office.send(AccountChangeWithdrawn(account_id="doc", change_id=change_id))).code == "nothing_asked"
    assert await approve(office, "doc", change_id, **SECOND) == DONE
    form, _ = await standing(office)
    assert (form.last_name, form.npi) == ("Okafor", NEW["npi"])


async def test_the_approval_checks_a_correction_again(office):
    change_id = await start(office, license_number="L.2")
    await office.send(CredentialChanged(credential="license", account_id="doc", number="L.3", status="active"))
    assert (await approve(office, "doc", change_id, **SECOND)).code == "not_ready"
    change_id = await start(office, npi=NEW["npi"])
    await open_account(office.store, "owner", npi=NEW["npi"])
    assert (await approve(office, "doc", change_id, **SECOND)).code == "number_in_use"
    await office.send(AccountDeactivated(account_id="owner", ground="other", **BY))
    assert (await approve(office, "doc", change_id, **SECOND)).code == "numbers_not_confirmed"
    assert await approve(office, "doc", change_id, numbers_confirmed=True, **SECOND) == DONE
    assert await waiting(office) == []


@pytest.mark.long
@pytest.mark.parametrize(
    ("asked", "given"),
    [
        ({"npi": OLD["npi"]}, {"npi": NEW["npi"]}),
        ({"license_number": "L.1"}, {"license_number": "L.2"}),
        ({"dea_number": OLD["dea_number"]}, {"dea_number": NEW["dea_number"]}),
        ({"dea_number": FURTHER}, {"removed_dea_numbers": (FURTHER,)}),
    ],
)
async def test_an_older_request_for_a_role_does_not_undo_a_correction(office, asked, given):
    assert await ask(office, "doc", "VA Dispenser", **asked) == DONE
    assert await correct(office, "doc", **given) == DONE
    corrected = await standing(office)
    assert (await approve(office, "doc")).code == "nothing_asked"
    assert await standing(office) == corrected
    assert ("change_rejected",) in await rows(office.store, "SELECT what FROM account_history")


async def test_a_request_that_agrees_with_a_correction_stays(office):
    assert await ask(office, "doc", "VA Dispenser") == DONE
    assert await correct(office, "doc", license_number="l 1", npi=NEW["npi"]) == DONE
    assert await approve(office, "doc") == DONE
    assert (await standing(office))[0].npi == NEW["npi"]


async def test_a_request_for_a_dea_number_ends_with_the_last_role_that_has_one(office):
    await office.send(AccountDeaNumberRequested(account_id="doc", change_id="D-1", dea_number=NEW["dea_number"]))
    assert await ask(office, "doc", "Dentist", csp_number="CSP.77", specialty="Teeth", **OLD) == DONE
    assert (await approve(office, "doc"), await waiting(office)) == (DONE, ["D-1"])
    assert await ask(office, "doc", "Pharmacist", "C-2") == DONE
    assert await approve(office, "doc", "C-2") == DONE
    assert (await approve(office, "doc", "D-1")).code == "nothing_asked"


@pytest.mark.parametrize("is_from_earlier_release", [False, True])
async def test_a_correction_names_the_main_number_that_it_replaces_too(office, is_from_earlier_release):
    assigned = own_numbers("assigned")["dea_number"]
    await office.send(CredentialChanged(account_id="doc", credential="dea", number=assigned, status="active"))
    office.now += timedelta(minutes=1)
    change_id = await start(office, dea_number=NEW["dea_number"])
    ((summary,),) = await rows(office.store, "SELECT value FROM change_requests")
    assert all(f"(was {number})" in summary for number in (OLD["dea_number"], assigned))
    if is_from_earlier_release:
        await change(office.store, f"UPDATE change_requests SET value = '{summary.partition(';')[0]}'")
    assert await approve(office, "doc", change_id, **SECOND) == DONE


async def test_an_additional_number_is_listed_with_its_reported_status(office):
    await office.send(CredentialChanged(credential="dea", number=FURTHER, status="revoked"))
    _, credentials = await standing(office)
    assert [(one.reported_status, one.expires_on) for one in credentials if one.is_further] == [("revoked", None)]


@pytest.mark.long
async def test_a_request_for_a_number_can_be_replaced_although_no_other_can_be_added(office):
    async def request(position, change_id):
        number = own_numbers(f"place {position}")["dea_number"]
        return (
            await office.send(AccountDeaNumberRequested(account_id="doc", change_id=change_id, dea_number=number))
        ).code

    assert [await request(position, f"N-{position}") for position in range(11)] == [None] * 10 + ["too_many_requests"]
    assert await request(0, "AGAIN") is None
