"""The approval of a pending request does not overwrite what changed while it waited (rule 125)."""

from datetime import date, timedelta

import pytest

from handlers.outcomes import Done
from messages.account import (
    AccountChangeDecided,
    AccountCorrected,
    AccountDeaNumberRequested,
    AccountProfileChanged,
    AccountRoleRequested,
)
from messages.answer_sealing import make_key, open_sealed, public_part
from messages.credential import CredentialChanged
from messages.list import ListPage, ListRequested
from messages.registration import Applicant
from store.accounts import accounts, credentials
from tests.conformance.rights.people import PROGRAMME, address, bring_everybody
from tests.helpers.databases import rows
from tests.helpers.histories import SearchOffice
from tests.helpers.people import PRESCRIBER, own_numbers

ACCOUNT = "resident"
FORM = {
    "first_name": "Sam",
    "last_name": "Prescriber",
    "date_of_birth": date(1980, 1, 31),
    "phone": "860-555-0100",
    "employer_name": "Clinic",
    "employer_address": "1 Main St",
    "license_number": "TRAINING1",
    "csp_number": "CSP0000001",
    **own_numbers("first"),
}
NEWER = {"license": "1070707", "csp": "CSP0000002", "dea": own_numbers("newer")["dea_number"]}


@pytest.fixture
async def office(store):
    """Provide an office in which the account has all numbers of FORM."""
    await bring_everybody(store)
    office = SearchOffice(store, PROGRAMME)
    await request_role(office, "Dentist", change_id="first")
    assert isinstance(await approve(office, "first"), Done)
    return office


async def request_role(office, role=PRESCRIBER, change_id="C-1", **changed):
    request = AccountRoleRequested(
        account_id=ACCOUNT, change_id=change_id, role=role, applicant=Applicant(**FORM | changed)
    )
    assert isinstance(await office.send(request), Done)


async def approve(office, change_id="C-1"):
    return await office.send(
        AccountChangeDecided(
            account_id=ACCOUNT, change_id=change_id, decision="approve", administrator=address("named")
        )
    )


async def assign(office, kind, number):
    report = CredentialChanged(account_id=ACCOUNT, credential=kind, number=number, status="active")
    assert isinstance(await office.send(report), Done)


async def revoke(office, kind, number):
    office.now += timedelta(seconds=1)
    await office.send(CredentialChanged(credential=kind, number=number, status="revoked"))


async def load_standing(office, kind):
    account = await office.store.read(lambda tx: accounts.get(tx, ACCOUNT))
    return account.state, await office.store.read(lambda tx: credentials.get_number(tx, ACCOUNT, kind))


@pytest.mark.long
@pytest.mark.parametrize("kind", NEWER)
@pytest.mark.parametrize("is_revoked_first", [False, True])
async def test_a_number_set_after_the_request_stays_and_its_revocation_suspends(office, kind, is_revoked_first):
    await request_role(office)
    await assign(office, kind, NEWER[kind])
    if is_revoked_first:
        await revoke(office, kind, NEWER[kind])
    assert isinstance(await approve(office), Done)
    if not is_revoked_first:
        await revoke(office, kind, NEWER[kind])
    assert await load_standing(office, kind) == ("suspended", NEWER[kind])


@pytest.mark.long
@pytest.mark.parametrize("kind", NEWER)
@pytest.mark.parametrize("revoked_kind", NEWER)
async def test_the_approver_is_warned_if_the_replaced_number_is_under_a_sanction(office, kind, revoked_kind):
    by = {"administrator": address("named")}
    await office.send(AccountCorrected(account_id=ACCOUNT, reason="A typo.", **by, **{f"{kind}_number": NEWER[kind]}))
    await revoke(office, revoked_kind, FORM[f"{revoked_kind}_number"])
    key = make_key()
    reply = await office.send(ListRequested(list="changes", answer_key=public_part(key), **by))
    (request,) = ListPage.model_validate_json(open_sealed(reply.result["sealed"], key)).items
    fields = [warning.field for warning in request.warnings if "number on file" in warning.text]
    assert fields == [f"{kind}_number"] * (kind == revoked_kind)


async def test_the_licensing_system_also_wins_over_a_number_that_the_user_typed_earlier(office):
    await request_role(office, license_number="TYPED2")
    await assign(office, "license", "1070707")
    await approve(office)
    assert await load_standing(office, "license") == ("active", "1070707")


@pytest.mark.long
@pytest.mark.parametrize(("requested", "expected"), [("TRAINING1", "1070707"), ("TYPED2", "TYPED2")])
async def test_a_later_request_replaces_the_number_only_with_a_new_one(office, requested, expected):
    await assign(office, "license", "1070707")
    await request_role(office, license_number=requested)
    await approve(office)
    assert await load_standing(office, "license") == ("active", expected)


async def test_a_report_on_the_current_number_does_not_hold_back_the_requested_one(office):
    await request_role(office, license_number="TYPED2")
    await assign(office, "license", "TRAINING1")
    await approve(office)
    assert await load_standing(office, "license") == ("active", "TYPED2")


@pytest.mark.parametrize(
    ("changed", "expected"),
    [({"phone": "860-555-0199"}, ("860-555-0199", "Requested")), ({"facility": "Newer"}, ("860-555-0100", "Newer"))],
)
async def test_profile_changes_after_the_request_stay(office, changed, expected):
    await request_role(office, employer_name="Requested")
    await office.send(AccountProfileChanged(account_id=ACCOUNT, **changed))
    await approve(office)
    assert await rows(office.store, f"SELECT phone, facility FROM accounts WHERE account_id = '{ACCOUNT}'") == [
        expected
    ]


async def test_an_additional_dea_number_does_not_replace_a_newer_revoked_one(office):
    number = own_numbers("additional")["dea_number"]
    await office.send(AccountDeaNumberRequested(account_id=ACCOUNT, change_id="C-1", dea_number=number))
    await assign(office, "dea", NEWER["dea"])
    await revoke(office, "dea", NEWER["dea"])
    assert isinstance(await approve(office), Done)
    assert await load_standing(office, "dea") == ("suspended", NEWER["dea"])


@pytest.mark.long
@pytest.mark.parametrize("kind", ["license", "csp"])
async def test_a_pending_correction_cannot_replace_a_newer_number(office, kind):
    correction = AccountCorrected(
        account_id=ACCOUNT, administrator=address("admin"), reason="Typo.", **{f"{kind}_number": "7777"}
    )
    started = await office.send(correction)
    await assign(office, kind, NEWER[kind])
    await revoke(office, kind, NEWER[kind])
    assert (await approve(office, started.result["change_id"])).code == "not_ready"
    assert await load_standing(office, kind) == ("suspended", NEWER[kind])
    restarted = await office.send(correction)
    assert isinstance(await approve(office, restarted.result["change_id"]), Done)
