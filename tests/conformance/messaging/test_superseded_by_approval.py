"""A replayed message does not undo an account change that an administrator has approved since (rules 20, 125)."""

import json
from concurrent.futures import ThreadPoolExecutor
from datetime import date

import pytest

from handlers.secrets.links import decrypt_links
from messages import account
from messages.credential import CredentialChanged
from messages.registration import Applicant
from store.accounts import credentials
from tests.helpers import people
from tests.helpers.databases import rows
from tests.helpers.help_desk import opened
from tests.helpers.late_messages import ADMINISTRATOR, LateMessageOffice

BY_ADMINISTRATOR = {"account_id": "doctor", "administrator": ADMINISTRATOR, "reason": "We called."}
RENEWAL = account.AccountRenewalRecorded(**BY_ADMINISTRATOR, expires_on=date(2028, 2, 28))
OLD = {"license": "111111", "csp": "CSP1", "dea": people.own_numbers("old")["dea_number"]}
NEW = {"license": "222222", "csp": "CSP2", "dea": people.own_numbers("new")["dea_number"]}
FORM = {
    "first_name": "Sam",
    "last_name": "Sample doctor",
    "date_of_birth": date(1980, 1, 31),
    "phone": "860-555-0100",
    "employer_name": "Clinic",
    "employer_address": "1 Main St",
    "license_number": OLD["license"],
    "csp_number": OLD["csp"],
    **people.own_numbers("old"),
}


@pytest.fixture
async def office(store):
    await people.open_account(store, "doctor")
    with ThreadPoolExecutor(1) as threads:
        office = LateMessageOffice(store, threads)
        await office.accept(request_role("Dentist", change_id="first"))
        await decide(office)
        yield office


def request_role(role=people.PRESCRIBER, change_id="C-1", **numbers):
    form = Applicant(**FORM | numbers)
    return account.AccountRoleRequested(account_id="doctor", change_id=change_id, role=role, applicant=form)


def correct(**numbers):
    return account.AccountCorrected(**BY_ADMINISTRATOR, **numbers)


def report(kind, number, status="active"):
    return CredentialChanged(credential=kind, status=status, account_id="doctor", number=number)


async def write_decision(office, decision="approve"):
    ((change_id,),) = await rows(office.store, "SELECT change_id FROM change_requests WHERE state = 'open'")
    fields = BY_ADMINISTRATOR | {"administrator": "b@example.org"}
    return account.AccountChangeDecided(**fields, change_id=change_id, decision=decision)


async def decide(office, decision="approve"):
    await office.accept(await write_decision(office, decision))


async def replay_after_decision(office, message, decision="approve", *, is_upgraded=False):
    message_id = await office.fail(message)
    await decide(office, decision)
    if is_upgraded:
        await office.upgrade()
    return await office.run_again(message_id)


async def get_number(office, kind):
    return await office.store.read(lambda tx: credentials.get_number(tx, "doctor", kind))


@pytest.mark.long
@pytest.mark.parametrize(
    ("change", "kind"),
    [(correct, "license"), (correct, "csp"), (correct, "dea"), (request_role, "license"), (request_role, "csp")],
)
async def test_an_approved_number_stays(office, change, kind):
    await office.accept(change(**{f"{kind}_number": NEW[kind]}))
    reply = await replay_after_decision(office, report(kind, OLD[kind]))
    assert (reply.code, await get_number(office, kind)) == ("superseded", NEW[kind])


@pytest.mark.parametrize(
    ("change", "decision"),
    [
        pytest.param(correct(license_number="333333"), "reject", id="rejected"),
        pytest.param(correct(csp_number=NEW["csp"]), "approve", id="another credential"),
        pytest.param(request_role(), "approve", id="a form that repeats the number"),
    ],
)
async def test_a_reported_number_takes_effect_if_no_other_was_approved(office, change, decision):
    await office.accept(change)
    reply = await replay_after_decision(office, report("license", NEW["license"]), decision)
    assert (reply.status, await get_number(office, "license")) == ("accepted", NEW["license"])


@pytest.mark.long
@pytest.mark.parametrize(("corrected", "code"), [("csp", "superseded"), ("license", None)])
@pytest.mark.parametrize("message", [report("csp", None), report("csp", None, "lapsed"), RENEWAL])
async def test_a_status_without_a_number_is_not_applied_to_a_later_number(office, message, corrected, code):
    await office.accept(correct(**{f"{corrected}_number": NEW[corrected]}))
    assert (await replay_after_decision(office, message)).code == code


@pytest.mark.long
@pytest.mark.parametrize(("main_status", "code"), [("lapsed", "superseded"), ("active", None)])
@pytest.mark.parametrize(
    "change",
    [
        account.AccountDeaNumberRequested(account_id="doctor", change_id="C-1", dea_number=NEW["dea"]),
        request_role(dea_number=NEW["dea"]),
    ],
)
async def test_a_lapse_is_not_applied_to_an_added_dea_number(office, change, main_status, code):
    new_status = CredentialChanged(credential="dea", status="active", number=NEW["dea"])
    await office.accept(change, new_status, report("dea", OLD["dea"], main_status))
    reply = await replay_after_decision(office, report("dea", None, "lapsed"))
    ((state,),) = await rows(office.store, "SELECT state FROM accounts")
    assert (reply.code, state) == (code, "active" if code else "suspended")


@pytest.mark.long
@pytest.mark.parametrize("number", [OLD["license"], None])
@pytest.mark.parametrize(
    ("corrected", "decision", "code"),
    [("license", "approve", "superseded"), ("license", "reject", None), ("csp", "approve", None)],
)
async def test_a_correction_from_before_the_upgrade_stays(office, number, corrected, decision, code):
    await office.accept(correct(**{f"{corrected}_number": NEW[corrected]}))
    reply = await replay_after_decision(office, report("license", number), decision, is_upgraded=True)
    assert reply.code == code


@pytest.mark.parametrize("number", [NEW["license"], None])
async def test_a_sanction_of_the_approved_number_takes_effect(office, number):
    await office.accept(correct(license_number=NEW["license"]))
    reply = await replay_after_decision(office, report("license", number, "revoked"))
    ((state,),) = await rows(office.store, "SELECT state FROM accounts")
    assert (reply.status, state) == ("accepted", "suspended")


async def test_respelling_a_number_supersedes_no_status(office):
    await office.accept(correct(csp_number="0001"))
    assert (await replay_after_decision(office, report("csp", None, "lapsed"))).status == "accepted"


async def test_an_older_status_does_not_undo_a_correction(office):
    older = report("csp", OLD["csp"]).model_copy(update={"as_of": office.now})
    await office.accept(correct(csp_number=NEW["csp"]))
    await decide(office)
    reply = await office.reply(await office.send(older))
    assert (reply.code, await get_number(office, "csp")) == ("superseded", NEW["csp"])


async def test_a_replay_does_not_restore_a_removed_dea_number(office):
    await office.accept(report("dea", NEW["dea"]), correct(removed_dea_numbers=(OLD["dea"],)))
    reply = await replay_after_decision(office, report("dea", OLD["dea"]))
    assert (reply.code, await get_number(office, "dea")) == ("superseded", NEW["dea"])


@pytest.mark.long
@pytest.mark.parametrize(
    ("before", "after", "code"),
    [
        ([], [report("license", None, "revoked")], "superseded"),
        ([report("license", None, "revoked")], [], None),
        ([], [report("license", None, "lapsed")], None),
        ([], [report("csp", None, "revoked")], None),
    ],
)
async def test_a_replayed_approval_ends_no_sanction_that_its_author_has_not_seen(office, before, after, code):
    await office.accept(correct(license_number=NEW["license"]), *before)
    message_id = await office.fail(await write_decision(office))
    await office.accept(*after)
    assert (await office.run_again(message_id)).code == code
    if code:
        assert await get_number(office, "license") == OLD["license"]
        await decide(office)
    assert await get_number(office, "license") == NEW["license"]


async def start_address_change(office):
    await office.accept(
        account.AccountEmailChangeStarted(**BY_ADMINISTRATOR, change_id="C-1", new_email="new@example.org")
    )
    ((facts,),) = await rows(office.store, "SELECT facts FROM outbox WHERE destination = 'new@example.org'")
    token = decrypt_links(json.loads(facts), office.processor.programme.vault)["link"].partition("#")[2]
    await office.accept(account.AccountEmailChangeConfirmed.model_construct(change_id="C-1", token=token))


@pytest.mark.parametrize(("decision", "address"), [("approve", "new@example.org"), ("reject", "doctor@example.org")])
async def test_a_replayed_ticket_follows_an_approved_address(office, decision, address):
    await start_address_change(office)
    await replay_after_decision(office, opened().model_copy(update={"requester_email": "doctor@example.org"}), decision)
    ((requester,),) = await rows(office.store, "SELECT requester_email FROM tickets")
    ((recipient,),) = await rows(
        office.store, "SELECT destination FROM outbox WHERE channel = 'mail' AND name = 'ticket.opened'"
    )
    assert (requester, recipient) == (address, address)


@pytest.mark.long
@pytest.mark.parametrize(("decision", "code"), [("approve", "superseded"), ("reject", None)])
@pytest.mark.parametrize("is_upgraded", [False, True])
async def test_an_approved_address_ends_an_earlier_request_for_another(office, decision, code, is_upgraded):
    await start_address_change(office)
    request = account.AccountEmailChangeRequested(account_id="doctor", new_email="other@example.org")
    assert (await replay_after_decision(office, request, decision, is_upgraded=is_upgraded)).code == code


@pytest.mark.parametrize(("has_later_request", "code"), [(True, "superseded"), (False, None)])
async def test_a_replayed_approval_ends_no_later_request_for_an_address(office, has_later_request, code):
    await start_address_change(office)
    message_id = await office.fail(await write_decision(office))
    if has_later_request:
        await office.accept(account.AccountEmailChangeRequested(account_id="doctor", new_email="other@example.org"))
    assert (await office.run_again(message_id)).code == code
