"""`pmp recover` undoes no later work, and a lost withdrawal of access takes effect. All people are made up.

A recovery takes seconds, so each test tells several stories about different records.
"""

import asyncio
import json
from datetime import timedelta
from pathlib import Path

import pytest

import messages
import messages.ticket
from handlers import registry
from handlers.accounts.sweeps import suspensions_ended
from handlers.outcomes import DONE
from messages.message import Message, Reference, kinds
from messages.values.identifiers import dea_is_valid, npi_is_valid
from store.recovery import comparison
from tests.helpers.asap_writer import write_transaction
from tests.helpers.databases import rows
from tests.helpers.failover import ADMINISTRATOR, REVOKED, open_accounts
from tests.helpers.histories import SearchOffice
from tests.helpers.people import DELEGATE, OFFICER, link, open_account
from tests.helpers.pharmacy_files import CREATED, dispensing, file, json_record
from workers import factory
from workers.client import Publisher
from workers.consumer.deferred import DeferredProcessor
from workers.recovery.lost_commit_recovery import LostCommitRecovery
from workers.scheduler.scheduler import Scheduler

STAFF = {"actor": "administrators@example.org"}


def pharmacy(number, **fields):
    dea = next(filter(dea_is_valid, (f"AB12345{number}{digit}" for digit in range(10))))
    npi = next(filter(npi_is_valid, (f"12345678{number}{digit}" for digit in range(10))))
    details = {"name": f"PHARMACY {number}", "dispenser_kind": "pharmacy", "contact_email": "old@example.org"}
    return {"dea": dea, "npi": npi} | details | fields


async def accept(worker, kind, message_id, /, **fields):
    assert await worker.send(kind, message_id, **fields) == "done"


async def register(worker, message_id, number, submitters=("chain", "vendor"), **fields):
    await accept(worker, "dispenser.registered", message_id, **pharmacy(number, submitters=submitters, **fields))


async def change(worker, message_id, number, by="dea", **fields):
    await accept(worker, "dispenser.changed", message_id, dispenser=pharmacy(number)[by], **pharmacy(number, **fields))


async def decide_sender(worker, message_id, number, sender, *, is_allowed, by="dea"):
    fields = {"dispenser": pharmacy(number)[by], "sender": sender, "is_allowed": is_allowed}
    return await worker.send("dispenser.sender_decided", message_id, **fields)


async def read_pharmacies(worker, column):
    return dict(await rows(worker.store, f"SELECT CAST(substr(dispenser, 8, 1) AS INTEGER), {column} FROM dispensers"))


async def read_submitters(worker):
    return {
        number: sorted(json.loads(names)) for number, names in (await read_pharmacies(worker, "submitters")).items()
    }


async def list_dead_letters(worker):
    return await worker.column("SELECT message_id FROM dead_letters WHERE state = 'open' ORDER BY no")


async def assert_intact(worker):
    code, out = await worker.site.pmp("prove")
    assert code == 0, out


async def recover_in_process(worker):
    assert await worker.alerts() == ["commits_lost"]
    state = await worker.store.read(comparison.read)
    keys = worker.site.settings().private_keys()
    recovery = LostCommitRecovery(worker.processor, worker.site.amqp_url, "app1", keys, state.next_offset)
    return {finding.code: finding.text for finding in await recovery.run(state.first_lost, None)}


async def test_later_work_keeps_the_last_word_whichever_type_or_identifier_it_used(any_primary):
    primary = any_primary
    user = primary.site.user
    for number in (1, 2, 3, 4, 6):
        await register(primary, f"first-{number}", number, [user, "vendor"] if number != 4 else [])
    for name in ("replied", "reopened", "untouched"):
        await primary.open_ticket(name)
    await open_account(primary.store, "sam")
    await open_account(primary.store, "robin", DELEGATE)
    license_ = {"credential": "csp", "number": "CSP.0012345"}
    await accept(primary, "credential.changed", "held", account_id="sam", status="active", **license_)
    standby = await primary.standby()

    await register(primary, "registered", 1, [user, "vendor"], contact_phone="860-555-0100")
    await change(primary, "changed", 2, name="LOST NAME")
    await change(primary, "imported-over", 3, name="LOST NAME")
    assert await decide_sender(primary, "allowed", 4, user, is_allowed=True) == "done"
    await change(primary, "reported-since", 6, name="LOST NAME")
    for name in ("replied", "reopened", "untouched"):
        await accept(primary, "ticket.resolved", f"resolve-{name}", ticket_id=name, resolution="Fixed.", **STAFF)
    people = {"delegate": "robin@example.org", "supervisor": "sam@example.org", "by": "supervisor"}
    await accept(primary, "delegate.linked", "linked", **people)
    expires_on = (factory.now() + timedelta(days=400)).date().isoformat()
    await accept(
        primary, "account.renewal_recorded", "renewed", account_id="sam", expires_on=expires_on, **ADMINISTRATOR
    )
    await register(primary, "new", 5, [])
    assert await decide_sender(primary, "new-allowed", 5, user, is_allowed=True) == "done"

    assert await decide_sender(standby, "removed", 1, "vendor", is_allowed=False) == "done"
    await accept(standby, "dispenser.closed", "closed", dispenser=pharmacy(1)["dea"], closed_on="2026-01-05")
    await change(standby, "by-npi", 2, by="npi", contact_email="new@example.org")
    await accept(standby, "import.dispensers", "changes-nothing", rows=[pharmacy(3)])
    assert await decide_sender(standby, "never-allowed", 4, user, is_allowed=False, by="npi") == "done"
    assert await decide_sender(standby, "waits", 5, user, is_allowed=False) == "waiting"
    fills = file("T1", dispensing(), PHA01=pharmacy(6)["npi"], PHA03=pharmacy(6)["dea"])
    assert await standby.send("dispensation.file_submitted", "fills", fills) == "done"
    await accept(standby, "ticket.reply_received", "reply", ticket_id="replied", reply="It still does not work.")
    assert await standby.send("ticket.reopened", "reopen", ticket_id="reopened", reason="Back.", **STAFF) == "refused"
    assert await standby.send("delegate.unlinked", "unlink", **people) == "refused"
    await accept(standby, "credential.changed", "lapsed", status="lapsed", **license_)

    findings = await standby.recover()
    await DeferredProcessor(standby.processor, lease_seconds=60).run_once()

    assert await read_submitters(standby) == {
        1: [user], 2: sorted([user, "vendor"]), 3: sorted([user, "vendor"]), 4: [], 5: [], 6: sorted([user, "vendor"]),
    }  # fmt: skip
    assert (await read_pharmacies(standby, "closed_on"))[1] == "2026-01-05"
    assert (await read_pharmacies(standby, "contact_email"))[2] == "new@example.org"
    assert [number for number, name in (await read_pharmacies(standby, "name")).items() if name == "LOST NAME"] == [6]
    assert await standby.column("SELECT ticket_id FROM tickets WHERE state = 'resolved'") == ["untouched"]
    assert await standby.column("SELECT state FROM delegate_links") == []
    assert await standby.column("SELECT state FROM accounts WHERE account_id = 'sam'") == ["suspended"]
    assert await list_dead_letters(standby) == [
        "registered", "changed", "imported-over", "allowed", "resolve-replied", "resolve-reopened", "linked", "renewed",
    ]  # fmt: skip
    assert list(findings) == ["not_reconciled"]
    await assert_intact(standby)


async def test_a_lost_removal_of_a_submitter_or_contact_takes_effect_unless_it_was_restored(any_primary):
    primary = any_primary
    user = primary.site.user
    for number in range(1, 7):
        await register(primary, f"first-{number}", number, [user, "vendor"], further_contacts=["second@example.org"])
    standby = await primary.standby()

    await register(primary, "drops", 1, [user], further_contacts=[], contact_email="new@example.org")
    assert await decide_sender(primary, "removes", 2, "vendor", is_allowed=False) == "done"
    assert await decide_sender(primary, "allowed-again", 3, user, is_allowed=False) == "done"
    await register(primary, "listed-again", 4, [user], contact_email="new@example.org")
    await accept(primary, "import.dispensers", "import", rows=[pharmacy(5, contact_email="new@example.org")])
    await change(primary, "without-second", 6, further_contacts=[])

    await accept(standby, "dispenser.closed", "closed", dispenser=pharmacy(1)["npi"], closed_on="2026-01-05")
    assert await decide_sender(standby, "another", 2, user, is_allowed=True) == "done"
    assert await decide_sender(standby, "again", 3, user, is_allowed=True, by="npi") == "done"
    await register(standby, "both", 4, [user, "vendor"])
    await change(standby, "renamed", 6, name="LATER NAME")

    assert list(await standby.recover()) == ["not_reconciled"]

    both = sorted([user, "vendor"])
    assert await read_submitters(standby) == {1: [user], 2: [user], 3: both, 4: both, 5: both, 6: both}
    contacts = await read_pharmacies(standby, "contact_email")
    assert sorted(number for number, address in contacts.items() if address == "new@example.org") == [1, 5]
    with_second = await standby.column("SELECT substr(dispenser, 8, 1) FROM further_contacts ORDER BY dispenser")
    assert with_second == list("2345")
    assert (await read_pharmacies(standby, "closed_on"))[1] == "2026-01-05"
    assert (await read_pharmacies(standby, "name"))[6] == "LATER NAME"
    assert await list_dead_letters(standby) == ["drops", "allowed-again", "listed-again", "import", "without-second"]
    await assert_intact(standby)


async def test_a_lost_sanction_or_end_of_a_link_takes_effect_unless_it_was_restored(any_primary):
    primary = any_primary
    now = factory.now()
    licensed = ("listed", "relisted", "renewed", "lapsed", "rostered", "renumbered")
    for name in (*licensed, "sam"):
        await open_account(primary.store, name)
    for name in licensed:
        held = {"credential": "csp", "number": f"CSP.00{licensed.index(name)}", "as_of": "2026-01-01T00:00:00Z"}
        await accept(primary, "credential.changed", name, account_id=name, status="active", **held)
    for name in ("moved", "relinked"):
        await open_account(primary.store, name, DELEGATE)
        await link(primary.store, name, "sam")
    await open_accounts(primary, boss="active", ann="active", bob="active", cy="active", di="suspended", ed="active")
    standby = await primary.standby()

    def csp_row(name, status, hours_ago):
        as_of = (now - timedelta(hours=hours_ago)).isoformat()
        return {"csp_number": f"CSP.00{licensed.index(name)}", "status": status, "as_of": as_of}

    def people(name):
        return {"delegate": f"{name}@example.org", "supervisor": "sam@example.org", "by": "supervisor"}

    await accept(primary, "import.licenses", "list", rows=[csp_row(name, "revoked", 2) for name in licensed[:3]])
    await accept(primary, "credential.changed", "lapse", credential="csp", account_id="lapsed", status="lapsed")
    holders = [{"csp_number": "CSP.004", "name": "Sam Sample", "status": "suspended"}]
    await accept(primary, "credential.roster_received", "roster", as_of=now.isoformat(), holders=holders)
    for name in ("moved", "relinked"):
        await accept(primary, "delegate.unlinked", f"unlink-{name}", **people(name))
    await accept(
        primary, "credential.changed", "old-number", credential="csp", account_id="renumbered", status="revoked"
    )
    by_boss = REVOKED | {"administrator": "boss@example.org"}
    await accept(primary, "account.revoked", "revoke-ann", account_id="ann", **by_boss)
    await accept(primary, "account.suspended", "suspend-bob", account_id="bob", **by_boss)
    await accept(primary, "account.suspended", "suspend-cy", account_id="cy", **REVOKED)
    await accept(primary, "account.revoked", "revoke-di", account_id="di", **REVOKED)
    await accept(primary, "account.suspended", "suspend-ed", account_id="ed", until="2099-01-01", **REVOKED)

    await accept(standby, "import.licenses", "later-list", rows=[csp_row("relisted", "active", 1)])
    renewal = ADMINISTRATOR | {"expires_on": (now + timedelta(days=400)).date().isoformat()}
    for name in ("renewed", "lapsed", "rostered"):
        await accept(standby, "account.renewal_recorded", f"renew-{name}", account_id=name, **renewal)
    new_number = {"credential": "csp", "number": "CSP.0099", "status": "active", "as_of": "2026-01-01T00:00:00Z"}
    await accept(standby, "credential.changed", "new-number", account_id="renumbered", **new_number)
    await accept(standby, "account.profile_changed", "profile", account_id="moved", phone="860-555-0100")
    await accept(standby, "delegate.unlinked", "unlink-again", **people("relinked"))
    await accept(standby, "delegate.linked", "link-again", **people("relinked"))
    await accept(standby, "account.revoked", "revoke-boss", account_id="boss", **REVOKED)
    assert await standby.send("account.reinstated", "too-early", account_id="cy", **ADMINISTRATOR) == "refused"
    await accept(standby, "account.reinstated", "reinstate-di", account_id="di", **ADMINISTRATOR)
    await accept(standby, "account.suspended", "for-good", account_id="ed", **REVOKED)

    findings = await standby.recover()

    assert dict(await rows(standby.store, "SELECT account_id, state FROM accounts WHERE state <> 'active'")) == {
        "listed": "suspended", "renewed": "suspended", "rostered": "suspended",
        "boss": "revoked", "ann": "revoked", "bob": "suspended", "cy": "suspended", "ed": "suspended",
    }  # fmt: skip
    assert await standby.column("SELECT until_on FROM suspensions WHERE account_id = 'ed'") == [None]
    links = dict(await rows(standby.store, "SELECT delegate_id, state FROM delegate_links"))
    assert links == {"moved": "ended", "relinked": "approved"}
    assert await list_dead_letters(standby) == [
        "list", "lapse", "roster", "unlink-relinked", "old-number", "revoke-di", "suspend-ed",
    ]  # fmt: skip
    assert "cy and the later message too-early" in findings["not_restored"]
    await assert_intact(standby)


@pytest.mark.release
async def test_a_lost_sanction_of_a_shared_license_number_suspends_only_its_holder(primary):
    shared = {"credential": "license", "number": "012345"}
    for name in ("kim", "sam"):
        await open_account(primary.store, name)
        await accept(primary, "credential.changed", name, account_id=name, status="active", **shared)
    standby = await primary.standby()
    await accept(primary, "credential.changed", "revoke", account_id="kim", status="revoked", **shared)
    await accept(standby, "account.profile_changed", "profile", account_id="kim", phone="860-555-0100")

    await recover_in_process(standby)

    assert await list_dead_letters(standby) == ["revoke"]
    assert await standby.column("SELECT account_id FROM accounts WHERE state = 'suspended'") == ["kim"]


@pytest.mark.release
async def test_a_lost_list_that_was_on_hold_suspends_nobody(primary):
    names = [f"doctor{number}" for number in range(10)]
    for number, name in enumerate(names):
        await open_account(primary.store, name)
        held = {"credential": "csp", "number": f"CSP.00{number}", "as_of": "2026-01-01T00:00:00Z"}
        await accept(primary, "credential.changed", name, account_id=name, status="active", **held)
    standby = await primary.standby()
    as_of = (factory.now() - timedelta(hours=1)).isoformat()
    lapsed = [{"csp_number": f"CSP.00{number}", "status": "lapsed", "as_of": as_of} for number in range(10)]
    await accept(primary, "import.licenses", "old-list", rows=lapsed)
    assert await primary.column("SELECT DISTINCT state FROM accounts") == ["active"]
    await standby.open_ticket("later")

    assert list(await recover_in_process(standby)) == ["not_reconciled"]
    assert await standby.column("SELECT DISTINCT state FROM accounts") == ["active"]


@pytest.fixture
def new_kinds(monkeypatch):
    """Add message types that declare nothing about a recovery, and do not even say which record they are about."""
    monkeypatch.setattr(registry, "registered", dict(registry.handlers()))

    class TicketTouched(Message):
        __module__ = "messages.ticket"
        rights = kinds()["dispensation.record_submitted"].rights
        which: Reference

    class TicketPicked(TicketTouched):
        __module__ = "messages.ticket"
        row: int

    async def handle(context):
        await context.tx.tx.execute(f"UPDATE tickets SET subject = 'Touched' WHERE number = '{context.message.which}'")
        return DONE

    for model in (TicketTouched, TicketPicked):
        monkeypatch.setattr(messages.ticket, model.__name__, model, raising=False)
        registry.handles(model)(handle)
    kinds.cache_clear()
    registry.handlers.cache_clear()
    yield
    monkeypatch.undo()
    kinds.cache_clear()
    registry.handlers.cache_clear()


async def test_a_new_message_type_is_safe_by_default(new_kinds, primary):
    for name in "abc":
        await primary.open_ticket(name)
    numbers = dict(await rows(primary.store, "SELECT ticket_id, number FROM tickets"))
    standby = await primary.standby()
    await accept(primary, "ticket.touched", "new-type", which=numbers["a"])
    await accept(primary, "ticket.resolved", "old-type", ticket_id="b", resolution="Fixed.", **STAFF)
    await accept(primary, "ticket.touched", "alone", which=numbers["c"])
    await accept(primary, "ticket.picked", "row-number", which=numbers["c"], row=3)
    await accept(standby, "ticket.resolved", "later-old-type", ticket_id="a", resolution="Fixed.", **STAFF)
    await accept(standby, "ticket.touched", "later-new-type", which=numbers["b"])

    assert list(await recover_in_process(standby)) == ["not_reconciled"]

    assert await list_dead_letters(standby) == ["new-type", "old-type", "row-number"]
    assert await standby.column("SELECT ticket_id FROM tickets WHERE subject = 'Touched' ORDER BY no") == ["b", "c"]


async def test_an_interrupted_recovery_does_not_take_its_own_commits_for_later_work(primary, monkeypatch):
    standby = await primary.standby()
    await primary.open_ticket("a")
    await accept(primary, "ticket.resolved", "resolve", ticket_id="a", resolution="Fixed.", **STAFF)
    await accept(primary, "ticket.reopened", "reopen", ticket_id="a", reason="Back.", **STAFF)
    await accept(primary, "ticket.resolved", "resolve-again", ticket_id="a", resolution="Fixed.", **STAFF)
    await standby.open_ticket("later")
    try_decision = LostCommitRecovery._try_decision

    async def stop_at_third(self, offset, timeline, attempt):
        if attempt.envelopes[0].message_id == "reopen":
            recovery_task.cancel()
        return await try_decision(self, offset, timeline, attempt)

    with monkeypatch.context() as patch:
        patch.setattr(LostCommitRecovery, "_try_decision", stop_at_third)
        recovery_task = asyncio.create_task(recover_in_process(standby))
        with pytest.raises(asyncio.CancelledError):
            await recovery_task
    assert await standby.column("SELECT message_id FROM inbox ORDER BY seq") == ["later", "a", "resolve"]

    assert await standby.recover() == {}
    acts = (
        "SELECT act FROM ticket_history AS h JOIN tickets AS t ON t.no = ticket_no WHERE ticket_id = 'a' ORDER BY h.no"
    )
    assert await standby.column(acts) == await primary.column(acts)


@pytest.mark.release
async def test_a_job_is_later_work_but_restores_no_access_and_a_sign_in_is_no_work(primary):
    next_week = (factory.now() + timedelta(days=7)).date().isoformat()
    await open_accounts(primary, ann="active", bob="active", cy="active")
    for name in ("bob", "cy"):
        await accept(primary, "account.suspended", name, account_id=name, until=next_week, **REVOKED)
    standby = await primary.standby()
    await primary.set_password("password", "ann", "Lost!Horse-17")
    await accept(primary, "account.suspended", "for-good", account_id="bob", **REVOKED)
    await accept(primary, "account.reinstated", "early", account_id="cy", **ADMINISTRATOR)
    await standby.send("account.login_failed", "sign-in", address="ann@example.org")
    next_month = factory.now() + timedelta(days=30)
    scheduler = Scheduler(standby.store, standby.processor.programme, clock=lambda: next_month, machine="app1")
    await scheduler.run_sweep(suspensions_ended, next_month.date())
    assert await standby.column("SELECT DISTINCT state FROM accounts") == ["active"]

    assert list(await standby.recover()) == ["not_reconciled"], "the job's changes were not in the journal yet"
    assert await list_dead_letters(standby) == ["early"]
    assert await standby.column("SELECT account_id FROM accounts WHERE state = 'suspended'") == ["bob"]


async def test_a_gap_in_the_later_work_lets_only_withdrawals_through(primary):
    await open_accounts(primary, ann="active")
    standby = await primary.standby()
    await primary.open_ticket("lost")
    await accept(primary, "account.revoked", "revoke", account_id="ann", **REVOKED)

    async def lose(box):
        return True

    standby.writer.send, send = lose, standby.writer.send
    await standby.open_ticket("not-in-the-journal")
    standby.writer.send = send
    await standby.open_ticket("later")

    assert list(await standby.recover()) == ["not_reconciled"]
    assert await list_dead_letters(standby) == ["lost"]
    assert await standby.column("SELECT state FROM accounts") == ["revoked"]


async def test_lost_searches_are_audited_and_rejected_files_are_followed_up(any_primary):
    primary = any_primary
    await open_account(primary.store, "sam", dea="AB1234563")
    await register(primary, "pharmacy", 6, [primary.site.user], npi="1234567893")
    standby = await primary.standby()
    request = json.loads((Path(messages.__file__).parent / "samples/history.requested.json").read_text())
    del request["on_behalf_of"], request["period"]
    key = primary.processor.programme.vault.sealing_key
    async with Publisher(primary.site.amqp_url, app_id="portal", sealing_key=key) as primary.portal:
        await accept(primary, "history.requested", "search", **request | {"requester": "sam"})
        assert await primary.send("history.requested", "denied", **request | {"requester": "nobody"}) == "refused"
        rejected = file("T1", dispensing("1", DSP09="many"))
        assert await primary.send("dispensation.file_submitted", "rejected", rejected) == "refused"
        truncated = file("T2", dispensing("2"), dispensing("3"))[:-60]
        assert await primary.send("dispensation.file_submitted", "truncated", truncated) == "refused"
    await standby.open_ticket("later")

    findings = await standby.recover()

    assert {code: text.partition(": ")[2] for code, text in findings.items()} == {
        "not_searched": "1 history.requested (message IDs: search). Accounts: sam."
    }
    searches = (
        "SELECT on_behalf, outcome, record, acted_at FROM audit WHERE act = 'history.requested' AND on_behalf <> ''"
    )
    assert len(await rows(primary.store, searches)) == 2
    assert sorted(await rows(standby.store, searches)) == sorted(await rows(primary.store, searches))
    errors = "SELECT problem FROM open_errors WHERE corrected_at IS NULL ORDER BY no"
    assert await standby.column(errors) == await primary.column(errors) != []
    await assert_intact(standby)


@pytest.mark.release
async def test_accepted_records_are_recovered_although_their_submitter_was_removed_since(primary):
    for number in (1, 2, 3):
        await register(primary, f"first-{number}", number, [primary.site.user] if number != 3 else [])
    standby = await primary.standby()
    await accept(primary, "import.dispensers", "not-repeated", rows=[pharmacy(4, submitters=[primary.site.user])])
    blocks = [
        ({"PHA01": pharmacy(number)["npi"], "PHA03": pharmacy(number)["dea"], "PHA04": "EXAMPLE"}, [dispensing()])
        for number in (1, 2, 3, 4)
    ]
    for name, own_blocks in (("chain", blocks[:3]), ("now-rejected", blocks[3:])):
        chain_file = write_transaction("4.2B", name, CREATED, own_blocks)
        assert await primary.send("dispensation.file_submitted", name, chain_file) == "done"
    assert await decide_sender(standby, "removed", 2, primary.site.user, is_allowed=False) == "done"

    findings = await recover_in_process(standby)

    assert await standby.column("SELECT substr(dispenser, 8, 1) FROM dispensations ORDER BY 1") == ["1", "2"]
    assert (await read_submitters(standby))[2] == []
    assert "message IDs: now-rejected" in findings["not_done"]


async def test_later_voids_and_revisions_find_their_recovered_records_under_another_key(any_primary):
    primary = any_primary
    await register(primary, "pharmacy", 1, [primary.site.user])
    await open_account(primary.store, "sam")
    by_dea, by_npi = ({name: pharmacy(1)[name]} for name in ("dea", "npi"))
    standby = await primary.standby()

    async def report(worker, name, number, dispenser, **fields):
        record = json_record(number, dispenser=dispenser, **fields)
        await worker.send("dispensation.record_submitted", f"{name}-{number}", **record)

    for number in ("1", "002", "3", "4", "5"):
        await report(primary, "lost", number, by_dea | by_npi)
    await report(standby, "void", "1", by_npi, status="void")
    await report(standby, "void", "2", by_dea, status="void")
    await report(standby, "revision", "3", by_npi, status="revise", days_supply=5)
    await report(standby, "void", "4", by_npi, status="void")
    await report(standby, "resent", "4", by_npi, days_supply=7)
    stranger = json_record()["patient"] | {"last_name": "OTHER", "date_of_birth": "1990-02-03"}
    await report(standby, "void", "5", by_npi, status="void", patient=stranger)
    office = SearchOffice(standby.store, standby.processor.programme, factory.now())
    await office.read_all()

    assert await standby.recover() == {}

    await office.read_all()
    await assert_intact(standby)
    period = {"from_on": "2026-06-01", "to_on": "2026-06-30"}
    answer = await office.ask("sam", "Robin", "Example", "1980-01-01", period=period)
    supplies = sorted((fill.prescription_number, fill.days_supply) for fill in answer.report.fills)
    assert supplies == [("3", 5), ("4", 7), ("5", 10)]


@pytest.mark.release
async def test_the_operator_learns_of_later_attempts_that_failed_only_because_of_the_loss(primary):
    await open_account(primary.store, "kim", OFFICER)
    case = {"account_id": "kim", "case_number": "C-2"}
    await accept(primary, "review.case_opened", "opened", **case)
    standby = await primary.standby()
    await open_accounts(primary, ann="active")
    await accept(primary, "review.case_closed", "closed", **case)
    assert await standby.send("account.revoked", "revoke", account_id="ann", **REVOKED) == "refused"
    assert await standby.send("review.case_opened", "opened-again", **case) == "refused"

    findings = await recover_in_process(standby)

    assert "kim and the later message opened-again" in findings["not_restored"]
    (advice,) = await standby.column("SELECT text FROM dead_letters WHERE message_id = 'import-ann'")
    assert "the later message revoke (account.revoked)" in advice
