"""Rules 7, 20 and 21: a restriction ends with its cause, and with nothing else. On both databases."""

import json
from dataclasses import replace

import pytest

from handlers.context import Context
from handlers.outcomes import Done, Refuse
from handlers.program.roles import load_roles
from handlers.rights.users import is_barred, resolve_actor
from messages.account import AccountDeactivated, AccountReinstated
from messages.answer_sealing import make_key, open_sealed, public_part
from messages.credential import CredentialChanged
from messages.list import ListPage, ListRequested
from messages.session import SessionLaunched, UserIdentifier, session_hash
from messages.values.identifier_systems import ACCOUNT
from tests.helpers.account_life import LAPSED, ROBIN, account, csp, listed, suspension
from tests.helpers.databases import rows
from tests.helpers.license_lists import add_accounts, day, evening, open_state, suspended
from tests.helpers.vendor import account as imported

ADMINISTRATOR = "a@example.org"
REINSTATE = AccountReinstated(account_id="REG-1", administrator=ADMINISTRATOR)
DEACTIVATE = AccountDeactivated(account_id="REG-1", administrator=ADMINISTRATOR, ground="left_profession")
NUMBER = "012345"


@pytest.fixture
async def bench(store):
    bench = await open_state(store, ["KIM"])
    bench.now = evening(0)
    await bench.open_account(role="Dentist", license_number=NUMBER, license_type="Dentist")
    return bench


def license_status(status, account_id=None, **fields):
    return CredentialChanged(credential="license", status=status, account_id=account_id, number=NUMBER, **fields)


async def add_pharmacist(bench):
    form = {"first_name": "Sam", "license_number": NUMBER, "license_type": "Pharmacist"}
    await bench.open_account("SAM", email="sam@example.org", **form)


async def ask(bench, function, *arguments, **keywords):
    return await bench.store.read(
        lambda tx: function(Context(tx=tx, programme=bench.programme, now=bench.now), *arguments, **keywords)
    )


@pytest.fixture
def set_roles(bench, tmp_path):
    def write_roles_file(text):
        (tmp_path / "roles.toml").write_text(text)
        bench.programme = replace(bench.programme, roles=load_roles(tmp_path / "roles.toml"))

    return write_roles_file


@pytest.mark.parametrize(
    ("cause", "ending"),
    [
        (license_status("revoked", "REG-1"), license_status("active", "REG-1")),
        (csp("12345", status="surrendered"), csp("12345")),
        (suspension(), REINSTATE),
    ],
)
async def test_deactivation_ends_no_ban(bench, cause, ending):
    await bench.send(cause)
    await bench.send(DEACTIVATE)
    assert await ask(bench, is_barred, ROBIN)
    assert await listed(bench, LAPSED) == []
    await bench.send(ending)
    assert not await ask(bench, is_barred, ROBIN)


async def test_a_ban_ends_on_its_date_and_an_expiration_is_none(bench):
    for message in (license_status("lapsed"), suspension(until=day(5)), DEACTIVATE):
        await bench.send(message)
    assert await ask(bench, is_barred, ROBIN)
    await bench.sweep(day(5), "suspensions_ended")
    assert not await ask(bench, is_barred, ROBIN)


async def test_a_license_status_with_an_account_changes_only_that_account(bench):
    await add_pharmacist(bench)
    await bench.send(license_status("revoked", "REG-1"))
    assert await suspended(bench) == {"REG-1"}
    await bench.send(license_status("active", "SAM", expires_on=day(30)))
    assert await suspended(bench) == {"REG-1"}
    assert [mail.destination for mail in await bench.sweep(day(0), "credential_expiry")] == ["sam@example.org"]
    await bench.send(license_status("active", "REG-1"))
    await bench.sweep(day(30), "credential_expiry")
    assert await suspended(bench) == {"SAM"}


async def test_a_status_without_an_account_reaches_all_holders_but_ends_no_other_persons_sanction(bench):
    await bench.send(license_status("active", "REG-1"))
    await bench.send(license_status("suspended"))
    await add_pharmacist(bench)
    assert await suspended(bench) == {"REG-1", "SAM"}
    assert len((await bench.send(license_status("active"))).result["warnings"]) == 1
    assert await suspended(bench) == {"REG-1"}


async def test_the_only_holder_is_reinstated_by_number(bench):
    await bench.send(license_status("suspended", "REG-1"))
    assert (await bench.send(license_status("active", as_of=evening(-1)))).code == "superseded"
    assert await bench.send(license_status("active")) == Done({"accounts_changed": 1})


async def test_a_status_with_an_account_keeps_its_precedence_against_the_shared_one(bench):
    await bench.send(license_status("revoked"))
    await bench.send(license_status("active", "REG-1", as_of=evening(-1)))
    await bench.send(license_status("lapsed", "REG-1"))
    await bench.send(DEACTIVATE)
    assert await ask(bench, is_barred, ROBIN)


async def test_a_sanction_follows_its_holder_to_a_new_account(bench):
    await bench.send(license_status("revoked", "REG-1"))
    await bench.send(DEACTIVATE)
    await add_pharmacist(bench)
    await bench.open_account("AGAIN", license_number=NUMBER, license_type="DDS")
    assert await suspended(bench) == {"AGAIN"}
    approvals = await rows(bench.store, "SELECT facts FROM outbox WHERE name = 'registration.approved' ORDER BY no")
    assert json.loads(approvals[-1][0])["is_suspended"]
    await bench.send(license_status("active", "AGAIN"))
    assert await suspended(bench) == set()


@pytest.mark.long
@pytest.mark.parametrize(("revoked_id", "renewed_id"), [("REG-1", "AGAIN"), ("AGAIN", "REG-1")])
async def test_a_status_for_either_account_of_one_person_concerns_both(bench, revoked_id, renewed_id):
    await bench.send(DEACTIVATE)
    await bench.open_account("AGAIN", license_number=NUMBER, license_type="Dentist")
    await add_pharmacist(bench)
    await bench.send(license_status("revoked", revoked_id))
    assert await suspended(bench) == {"AGAIN"}
    await bench.send(license_status("active", renewed_id))
    assert await suspended(bench) == set()


@pytest.mark.parametrize("occasion", ["job", "renewal", "administrator"])
async def test_a_suspension_ends_when_the_role_no_longer_needs_the_credential(bench, set_roles, occasion):
    await bench.send(csp("12345", status="lapsed"))
    assert (await bench.send(REINSTATE)).code == "credential_lapsed"
    set_roles('[profile.prescriber]\ncredentials = ["dea", "license"]')
    if occasion == "job":
        await bench.sweep(day(1), "credential_expiry")
    else:
        await bench.send(csp("12345") if occasion == "renewal" else REINSTATE)
    assert ((await account(bench)).state, bench.sent) == ("active", [("account.reinstated", ROBIN)])


async def test_the_job_follows_the_roles_file_in_both_directions_and_ends_no_other_suspension(bench, set_roles):
    await add_accounts(bench, imported("LEE", state="suspended", suspended_for="credential:csp"))
    for message in (csp("12345", status="lapsed"), csp("KIM", status="lapsed"), suspension("KIM")):
        await bench.send(message)
    set_roles('[profile.prescriber]\ncredentials = ["dea", "license"]')
    await bench.sweep(day(1), "credential_expiry")
    assert await suspended(bench) == {"KIM"}
    set_roles("")
    await bench.sweep(day(2), "credential_expiry")
    assert await suspended(bench) == {"KIM", "REG-1"}


async def test_a_delegate_acts_only_while_the_supervisors_role_may_have_delegates(bench, set_roles):
    await bench.open_account(
        "DEL", email="del@example.org", role="Prescriber Delegate - Unlicensed", supervisors=(ROBIN,)
    )
    set_roles("[profile.prescriber]\ndelegates = false")
    with pytest.raises(Refuse, match="not_linked"):
        await ask(bench, resolve_actor, "DEL", "REG-1", field="requester")
    key = make_key()
    reply = await bench.send(ListRequested(list="delegates", reader="DEL", answer_key=public_part(key)))
    (link,) = ListPage.model_validate_json(open_sealed(reply.result["sealed"], key)).items
    assert link.supervisor_standing == "suspended"
    assert await bench.sweep(day(200), "delegate_roster") == []
    set_roles("")
    assert (await ask(bench, resolve_actor, "DEL", "REG-1", field="requester")).acts_for == "REG-1"
    assert [mail.name for mail in await bench.sweep(day(201), "delegate_roster")] == ["delegate.roster_due"]


async def test_a_delegate_launches_from_an_ehr_only_while_the_supervisors_role_may_have_delegates(bench, set_roles):
    await bench.open_account(
        "DEL", email="del@example.org", role="Prescriber Delegate - Unlicensed", supervisors=(ROBIN,)
    )
    user = {"ehr": "example", "subject": "u-1", "identifiers": (UserIdentifier(system=ACCOUNT, value="DEL"),)}
    launch = SessionLaunched(session=session_hash("L-1"), request_id="L-1", **user)
    set_roles("[profile.prescriber]\ndelegates = false")
    assert (await bench.send(launch)).code == "supervisor_unclear"
    set_roles("")
    assert (await bench.send(launch)).result["on_behalf_of"] == "REG-1"


@pytest.mark.parametrize(("status", "is_suspended"), [("revoked", 1), ("active", None)])
async def test_an_approval_email_says_if_the_account_is_suspended_at_once(bench, status, is_suspended):
    await bench.send(license_status(status))
    await add_pharmacist(bench)
    approvals = await rows(bench.store, "SELECT facts FROM outbox WHERE name = 'registration.approved' ORDER BY no")
    assert json.loads(approvals[-1][0]).get("is_suspended") == is_suspended
