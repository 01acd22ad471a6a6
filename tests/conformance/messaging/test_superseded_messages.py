"""A retried, replayed or woken message undoes no decision that was received later, and loses nothing else (rule 20)."""

import asyncio
import json
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from datetime import date, timedelta
from typing import NamedTuple

import pytest

from handlers import registry
from handlers.ordering.dispensers import record_submitter_command
from handlers.secrets.links import decrypt_links
from messages import account, approval, card, delegate, dispenser, import_, mail, patient, registration, review
from messages.credential import CredentialChanged
from messages.message import Message
from store.contract import format_db_timestamp
from store.dispensing import publishers
from tests.helpers import people
from tests.helpers.databases import change, rows
from tests.helpers.help_desk import opened, recategorised, ticket_acts
from tests.helpers.late_messages import ADMINISTRATOR, START, LateMessageOffice
from tests.unit.handlers.bench import agency_list, document_judged, document_received
from workers.operator_tools.rehearsal import rehearse

DEA, NPI, OTHER_DEA = "AB1234563", "1234567893", "FE1234563"
SOON, LATER = date(2026, 6, 20), date(2026, 7, 20)
ABOUT_DOCTOR = {"account_id": "doctor", "administrator": ADMINISTRATOR}

REINSTATE = account.AccountReinstated(**ABOUT_DOCTOR)
REVOKE = account.AccountRevoked(**ABOUT_DOCTOR, ground="other")
DEACTIVATE = account.AccountDeactivated(**ABOUT_DOCTOR, ground="other")
KEEP = account.AccountEligibilityKept(**ABOUT_DOCTOR)
QUESTION = approval.ApprovalAdministratorDecided(
    registration_id="applicant", administrator=ADMINISTRATOR, decision="want_information", question="Who are you?"
)
IMPORT_LINK = import_.ImportDelegates(
    rows=(import_.ImportedLink(delegate_id="nurse", supervisor_id="doctor", linked_on=date(2020, 1, 1)),)
)
TICKET = ticket_acts()
CLOSE_PHARMACY = dispenser.DispenserClosed(dispenser=DEA, closed_on=date(2026, 6, 1))
EXEMPT = dispenser.DispenserExemptionDeclared(dispenser=DEA, exemption="sample", from_on=date(2026, 6, 1))
END_EXEMPTION = dispenser.DispenserExemptionEnded(dispenser=DEA, ended_on=date(2026, 6, 10))
BOUNCE = mail.MailBounced(address="nurse@example.org", permanence="permanent")
RESTORE = mail.MailAddressRestored(address="nurse@example.org", actor=ADMINISTRATOR, reason="It works again.")
PATIENTS = {"administrator": ADMINISTRATOR, "reason": "We called.", "patient_id": "a" * 32}
MERGE = patient.PatientMerged(**PATIENTS, same_as=("b" * 32,))
SPLIT = patient.PatientSplit(**PATIENTS, split_off="b" * 32)


def suspend(until=None):
    return account.AccountSuspended(**ABOUT_DOCTOR, ground="other", until=until)


def profile(**values):
    return account.AccountProfileChanged(account_id="doctor", **values)


def correct(**values):
    return account.AccountCorrected(**ABOUT_DOCTOR, reason="A typo.", **values)


def password(secret):
    return account.AccountPasswordSet.model_construct(account_id="doctor", password=secret)


def new_address(address):
    return account.AccountEmailChangeRequested(account_id="doctor", new_email=address)


def csp(number, status="active"):
    return CredentialChanged(credential="csp", status=status, account_id="doctor", number=number)


def link(supervisor="doctor"):
    return delegate.DelegateLinked(
        delegate="nurse@example.org", supervisor=f"{supervisor}@example.org", by="supervisor"
    )


def unlink(supervisor="doctor"):
    return delegate.DelegateUnlinked(**dict(link(supervisor)))


def open_case(number="C-1"):
    return review.ReviewCaseOpened(account_id="trooper", case_number=number)


def close_case(number="C-1"):
    return review.ReviewCaseClosed(account_id="trooper", case_number=number)


ENTRY = {"dea": DEA, "npi": NPI, "name": "Corner", "dispenser_kind": "pharmacy", "contact_email": "old@example.org"}


def register(**values):
    return dispenser.DispenserRegistered(**ENTRY | values)


def edit(**values):
    return dispenser.DispenserChanged(dispenser=DEA, **ENTRY | values)


def submitter(sender="gateway", *, is_allowed, number=DEA):
    return dispenser.DispenserSenderDecided(dispenser=number, sender=sender, is_allowed=is_allowed)


def form(last_name, **values):
    applicant = registration.Applicant(
        first_name="Robin", last_name=last_name, phone="860-555-0123", employer_name="PMP"
    )
    return registration.RegistrationInformationSupplied(registration_id="applicant", applicant=applicant, **values)


def extract(**names_by_number):
    entries = [{"dea": number, "name": name, "dispenser_kind": "pharmacy"} for number, name in names_by_number.items()]
    return import_.ImportDispensers(rows=tuple(import_.ImportedDispenser(**entry) for entry in entries))


STATE = "SELECT state FROM accounts WHERE account_id = 'doctor'"
UNTIL = "SELECT until_on FROM suspensions WHERE ended_at IS NULL"
PROFILE = "SELECT last_name, job FROM accounts WHERE account_id = 'doctor'"
CSP = "SELECT state, reason FROM account_history JOIN accounts USING (account_id) WHERE what = 'number'"
ANSWERS = "SELECT count(*) FROM ticket_history WHERE act = 'answered'"
LINKS = "SELECT supervisor_id FROM delegate_links WHERE state = 'approved' ORDER BY 1"
CASES = "SELECT case_number FROM cases WHERE closed_on IS NULL ORDER BY 1"
SUBMITTERS = "SELECT sender FROM dispenser_submitters ORDER BY 1"
CONTACTS = "SELECT contact_email, further_contacts FROM dispensers"
CLOSING = "SELECT name, closed_on FROM dispensers"
EXEMPTIONS = "SELECT to_on FROM dispenser_exemptions ORDER BY no"
TICKETS = "SELECT state, category FROM tickets"
FORM = "SELECT count(*) FROM registrations WHERE registration_id = 'applicant' AND applicant LIKE '%Birch%'"
TASKS = "SELECT why FROM eligibility_reports WHERE state = 'open'"


class Story(NamedTuple):
    before: list[Message]
    failed: Message
    later: list[Message]
    query: str
    expected: list


SUPERSEDED = {
    "reinstatement": Story([suspend()], REINSTATE, [REVOKE], STATE, ["revoked"]),
    "reinstatement, revoked again in vain": Story([REVOKE], REINSTATE, [REVOKE], STATE, ["revoked"]),
    "reversed revocation": Story([], REVOKE, [suspend(), REINSTATE], STATE, ["active"]),
    "shorter suspension": Story([], suspend(SOON), [suspend()], UNTIL, [None]),
    "delegate": Story([], link(), [link(), unlink()], LINKS, []),
    "reversed removal of a delegate": Story([link()], unlink(), [unlink(), link()], LINKS, ["doctor"]),
    "submitter": Story([register()], submitter(is_allowed=True), [submitter(is_allowed=False, number=NPI)], SUBMITTERS, []),
    "submitter, dropped by a list": Story([register()], submitter(is_allowed=True), [register(submitters=())], SUBMITTERS, []),
    "contact": Story([register()], edit(), [edit(contact_email="new@example.org")], CONTACTS, [("new@example.org", "[]")]),
    "first registration": Story([], register(), [register(name="Main")], CLOSING, [("Main", None)]),
    "closed pharmacy": Story([register()], register(), [CLOSE_PHARMACY], CLOSING, [("Corner", "2026-06-01")]),
    "reopened pharmacy": Story([register()], CLOSE_PHARMACY, [CLOSE_PHARMACY, edit(reopens=True)], CLOSING, [("Corner", None)]),
    "seller's closing": Story([register()], CLOSE_PHARMACY, [edit(dea="FE1234563")], CLOSING, [("Corner", None)]),
    "exemption": Story([register()], EXEMPT, [EXEMPT, END_EXEMPTION], EXEMPTIONS, ["2026-06-10"]),
    "closed case": Story([], open_case(), [open_case(), close_case()], CASES, []),
    "form": Story([], form("Brich"), [form("Birch")], FORM, [1]),
    "reopened ticket": Story(
        [opened()], TICKET["resolved"], [TICKET["resolved"], TICKET["reopened"]], TICKETS, [("open", "high")]
    ),
    "name": Story([], profile(last_name="Brich", job="Dentist"), [profile(job="Surgeon"), correct(last_name="Birch")],
                  PROFILE, [("Birch", "Surgeon")]),
    "new doubt about eligibility": Story([profile(role="given_up")], KEEP, [KEEP, profile(employment="retired")],
                                         TASKS, ["employment_retired"]),
    "address requested with the old password": Story(
        [], new_address("thief@example.org"), [password("Second-Horse-2")], "SELECT new_email FROM address_changes", []
    ),
    "verdict": Story(
        [document_received("applicant", "photo_id")], document_judged("applicant", "photo_id"),
        [document_judged("applicant", "photo_id", "expired")], "SELECT state FROM registration_documents", ["deficient"],
    ),
}  # fmt: skip
"""These hold even if an earlier release has processed all messages but the last attempt."""

SUPERSEDED_SINCE_UPGRADE = {
    "seller's exemption": Story([register()], EXEMPT, [edit(dea="FE1234563")], EXEMPTIONS, []),
    "delegate, removed in vain": Story([], link(), [unlink()], LINKS, []),
    "case, closed in vain": Story([], open_case(), [close_case()], CASES, []),
    "ticket, reopened in vain": Story([opened()], TICKET["resolved"], [TICKET["reopened"]], TICKETS, [("open", "high")]),
    "reversed removal of a submitter": Story(
        [register()], submitter(is_allowed=False), [submitter(is_allowed=True)], SUBMITTERS, ["gateway"]
    ),
    "roster of the same day": Story(
        [], agency_list("left@example.org", sent_on=START.date()), [agency_list("new@example.org", sent_on=START.date())],
        "SELECT count(*) FROM agency_lists", [1],
    ),
    "pending correction": Story(
        [], correct(npi=NPI), [correct(csp_number="CSP.7")], "SELECT count(*) FROM change_requests", [1]
    ),
    "merge": Story([], MERGE, [MERGE, SPLIT], "SELECT count(*) FROM patient_aliases", [0]),
    "bounce": Story([], BOUNCE, [BOUNCE, RESTORE], "SELECT count(*) FROM bounce_history", [2]),
}  # fmt: skip

APPLIED = {
    "only the profile changed": Story([suspend()], REINSTATE, [profile(job="Surgeon")], STATE, ["active"]),
    "revocation after a suspension": Story([], REVOKE, [suspend()], STATE, ["revoked"]),
    "revocation after a deactivation": Story([], REVOKE, [DEACTIVATE], STATE, ["revoked"]),
    "suspension, reinstated in vain": Story([], suspend(), [REINSTATE], STATE, ["suspended"]),
    "another supervisor": Story([], link(), [link("dentist"), unlink("dentist")], LINKS, ["doctor"]),
    "removal of a delegate": Story([link()], unlink(), [link("dentist")], LINKS, ["dentist"]),
    "another case": Story([], open_case(), [open_case("C-2"), close_case("C-2")], CASES, ["C-1"]),
    "removal of a submitter": Story(
        [register(submitters=("gateway",))], submitter(is_allowed=False), [submitter("vendor", is_allowed=True)],
        SUBMITTERS, ["vendor"],
    ),
    "answer": Story([opened()], TICKET["answered"], [TICKET["resolved"]], ANSWERS, [1]),
    "another value of a ticket": Story([opened()], TICKET["resolved"], [recategorised("low")], TICKETS, [("resolved", "low")]),
}  # fmt: skip

APPLIED_SINCE_UPGRADE = {
    "longer suspension": Story([], suspend(LATER), [suspend(SOON)], UNTIL, [LATER.isoformat()]),
    "another field": Story([], profile(last_name="Birch"), [profile(job="Surgeon")], PROFILE, [("Birch", "Surgeon")]),
    "another submitter": Story(
        [register()], submitter(is_allowed=True), [submitter("vendor", is_allowed=False)], SUBMITTERS, ["gateway"]
    ),
    "closing of an edited pharmacy": Story([register()], CLOSE_PHARMACY, [edit(name="Main")], CLOSING, [("Main", "2026-06-01")]),
    "second exemption": Story([register()], EXEMPT, [EXEMPT], "SELECT count(*) FROM dispenser_exemptions", [2]),
    "removal of a link that an extract repeats": Story([link()], unlink(), [IMPORT_LINK], LINKS, []),
}  # fmt: skip

PROGRAM_ENTRY = """SELECT name, facility, closed_on, (SELECT count(*) FROM dispenser_submitters WHERE sender = 'vendor')
    FROM dispensers"""
PARTLY_APPLIED = {
    "retirement": Story([], profile(job="Dentist", employment="retired"), [profile(job="Surgeon")],
                        "SELECT job, why FROM accounts JOIN eligibility_reports USING (account_id)",
                        [("Surgeon", "employment_retired")]),
    "removal of a contact": Story(
        [register(further_contacts=("left@example.org",))], edit(further_contacts=()),
        [edit(contact_email="new@example.org")], CONTACTS, [("new@example.org", "[]")],
    ),
    "list of submitters": Story(
        [register(submitters=("former",))], register(submitters=("gateway",)),
        [submitter(is_allowed=False), submitter("vendor", is_allowed=True)], SUBMITTERS, ["vendor"],
    ),
    "reopening": Story([register()], edit(name="Main", reopens=True), [CLOSE_PHARMACY], CLOSING, [("Main", "2026-06-01")]),
    "sale": Story([register()], edit(name="Main", dea="FE1234563"), [CLOSE_PHARMACY], CLOSING, [("Main", "2026-06-01")]),
    "sale before an exemption": Story([register()], edit(dea="FE1234563"), [EXEMPT], EXEMPTIONS, ["9999-12-31"]),
    "answer with a form": Story([QUESTION], form("Brich", answer="It is me."), [form("Birch"), QUESTION], FORM, [1]),
    "former number": Story([], csp("CSP.1", "revoked"), [csp("CSP.2")], CSP, [("active", "CSP2")]),
    "number after a sanction": Story([csp("CSP.1")], csp("CSP.2"), [csp(None, "revoked")], CSP, [("suspended", "CSP1")]),
    "treatment program": Story(
        [register()], edit(facility="treatment_programme"), [edit(name="Main")], "SELECT name, facility FROM dispensers",
        [("Main", "treatment_programme")],
    ),
    "registered treatment program": Story(
        [], register(facility="treatment_programme", submitters=("vendor",)), [register(name="Main")], PROGRAM_ENTRY,
        [("Main", "treatment_programme", None, 0)],
    ),
    "closed treatment program": Story(
        [register()], register(facility="treatment_programme"), [CLOSE_PHARMACY], PROGRAM_ENTRY,
        [("Corner", "treatment_programme", "2026-06-01", 0)],
    ),
}  # fmt: skip


def cases(*groups):
    stories = {name: story for group in groups for name, story in group.items()}
    return pytest.mark.parametrize("story", stories.values(), ids=stories)


@pytest.fixture
async def office(store):
    with ThreadPoolExecutor(1) as threads:
        roles = {
            "doctor": people.PRESCRIBER,
            "dentist": people.PRESCRIBER,
            "trooper": people.OFFICER,
            "nurse": people.DELEGATE,
        }
        for name, role in roles.items():
            await people.open_account(store, name, role)
        await people.apply(store, "applicant", "Admin")
        await change(store, f"UPDATE registrations SET verified_at = '{format_db_timestamp(START)}'")
        await change(store, "UPDATE registrations SET authorised_at = verified_at")
        yield LateMessageOffice(store, threads)


async def read(office, query):
    return [row[0] if len(row) == 1 else tuple(row) for row in await rows(office.store, query)]


async def play(office, story, *, is_retried=False):
    """Play a story up to the second attempt, and return the ID of the message that failed."""
    await office.accept(*story.before)
    message_id = await office.fail(story.failed, is_retried=is_retried)
    for message in story.later:
        await office.send(message)
    return message_id


async def check(office, story, message_id, status, code):
    reply = await office.run_again(message_id)
    assert (reply.status, reply.code, await read(office, story.query)) == (status, code, story.expected)


@cases(SUPERSEDED, SUPERSEDED_SINCE_UPGRADE)
async def test_a_replay_undoes_no_later_decision(office, story):
    await check(office, story, await play(office, story), "refused", "superseded")


@pytest.mark.long
@cases(APPLIED, APPLIED_SINCE_UPGRADE)
async def test_a_replay_takes_effect_if_nobody_has_decided_otherwise(office, story):
    await check(office, story, await play(office, story), "accepted", None)


@pytest.mark.long
@cases(PARTLY_APPLIED)
async def test_only_the_superseded_part_is_left_out(office, story):
    await check(office, story, await play(office, story), "partly_accepted", "superseded")


@pytest.mark.long
@cases(SUPERSEDED)
async def test_decisions_from_before_the_upgrade_count(office, story):
    message_id = await play(office, story)
    await office.upgrade()
    await check(office, story, message_id, "refused", "superseded")


async def test_a_number_from_before_the_upgrade_stays(office):
    story = PARTLY_APPLIED["former number"]
    message_id = await play(office, story)
    await office.upgrade()
    await check(office, story, message_id, "partly_accepted", "superseded")


@pytest.mark.long
@cases(APPLIED)
async def test_the_upgrade_does_not_stop_an_unrelated_replay(office, story):
    message_id = await play(office, story)
    await office.upgrade()
    await check(office, story, message_id, "accepted", None)


@pytest.mark.parametrize("is_upgraded", [False, True])
async def test_a_retry_undoes_no_later_decision(office, is_upgraded):
    story = SUPERSEDED["reinstatement"]
    message_id = await play(office, story, is_retried=True)
    assert (await office.reply(message_id)).status == "waiting"
    if is_upgraded:
        await office.upgrade()
    await check(office, story, message_id, "refused", "superseded")


@pytest.mark.parametrize(("later_roster", "code"), [([], "superseded"), (["trooper@example.org"], None)])
async def test_a_replayed_confirmation_of_eligibility_does_not_answer_a_later_roster(office, later_roster, code):
    def roster(*addresses):
        return agency_list(*addresses, sent_on=START.date()).model_copy(update={"administrator": ADMINISTRATOR})

    form = registration.Applicant(first_name="Sam", last_name="Sample", agency_name=roster().agency).model_dump_json()
    await change(office.store, f"UPDATE registrations SET applicant = '{form}' WHERE registration_id = 'trooper'")
    retirement = account.AccountProfileChanged(account_id="trooper", employment="retired")
    await office.accept(roster("trooper@example.org"), retirement)
    message_id = await office.fail(account.AccountEligibilityKept(account_id="trooper", administrator=ADMINISTRATOR))
    await office.accept(roster(*later_roster))
    assert (await office.run_again(message_id)).code == code
    assert await read(office, "SELECT kept_on FROM agency_persons") == [None]


async def test_replays_in_the_wrong_order_end_with_the_last_decision(office):
    await office.accept(register())
    first = await office.fail(edit(name="First"))
    second = await office.fail(edit(name="Second"))
    assert [(await office.run_again(message_id)).code for message_id in (second, first)] == [None, "superseded"]
    assert await read(office, CLOSING) == [("Second", None)]


async def test_replays_in_their_own_order_all_take_effect(office):
    message_ids = [await office.fail(message) for message in (suspend(), REINSTATE, REVOKE)]
    assert [(await office.run_again(message_id)).status for message_id in message_ids] == ["accepted"] * 3


async def test_a_message_that_waited_for_a_pharmacy_takes_effect(office):
    message_id = await office.send(edit(name="Main"))
    await office.accept(register())
    assert (await office.run_again(message_id)).status == "accepted"
    assert await read(office, CLOSING) == [("Main", None)]


async def test_a_woken_message_undoes_no_decision_that_has_overtaken_it(office):
    message_id = await office.send(submitter(is_allowed=True))
    await office.accept(register(), submitter(is_allowed=False, number=NPI))
    assert (await office.run_again(message_id)).code == "superseded"
    assert await read(office, SUBMITTERS) == []


@pytest.mark.long
@pytest.mark.parametrize("is_upgraded", [False, True])
@pytest.mark.parametrize("is_reset", [False, True])
async def test_an_old_password_does_not_return(office, is_reset, is_upgraded):
    message_id = await office.fail(password("First-Horse-1"))
    later = await build_reset(office, "Second-Horse-2") if is_reset else password("Second-Horse-2")
    await office.accept(later)
    if is_upgraded:
        await office.upgrade()
    hashes = await read(office, "SELECT password_hash FROM accounts ORDER BY no")
    assert (await office.run_again(message_id)).code == "superseded"
    assert await read(office, "SELECT password_hash FROM accounts ORDER BY no") == hashes


async def build_reset(office, secret):
    await office.accept(account.AccountPasswordResetRequested(address="doctor@example.org"))
    (facts,) = await read(office, "SELECT facts FROM outbox WHERE name = 'account.password_reset'")
    path, _, token = decrypt_links(json.loads(facts), office.processor.programme.vault)["link"].partition("#")
    return account.AccountPasswordReset.model_construct(reset_id=path.rpartition("/")[2], token=token, password=secret)


async def test_a_replayed_document_is_kept_but_displaces_no_later_one(office):
    message_id = await office.fail(document_received("applicant", "photo_id", "first"))
    await office.accept(document_received("applicant", "photo_id", "second"), document_judged("applicant", "second"))
    assert (await office.run_again(message_id)).status == "accepted"
    latest = await office.store.read(lambda tx: tx.rows("documents.latest", registration_id="applicant"))
    assert [(row["document_id"], row["state"]) for row in latest] == [("second", "accepted")]
    assert await read(office, "SELECT count(*) FROM registration_documents") == [2]


async def test_a_batch_is_judged_row_by_row(office):
    message_id = await office.fail(extract(**{DEA: "Old", OTHER_DEA: "Other"}))
    await office.accept(extract(**{DEA: "New"}))
    reply = await office.run_again(message_id)
    result = import_.ImportedRows.model_validate_json(json.dumps(reply.result))
    assert (reply.status, reply.code, result.stored) == ("partly_accepted", "superseded", 1)
    assert ([entry.row for entry in result.refused], [entry.row for entry in result.warnings]) == ([0], [1])
    assert await read(office, "SELECT name FROM dispensers ORDER BY dea") == ["New", "Other"]


async def test_a_batch_can_lose_all_of_its_rows(office):
    message_id = await office.fail(IMPORT_LINK)
    await office.send(unlink())
    reply = await office.run_again(message_id)
    assert (reply.code, len(reply.result["refused"]), await read(office, LINKS)) == ("superseded", 1, [])


async def test_a_rejected_row_supersedes_nothing(office):
    await office.accept(register())
    row = import_.ImportedDispenser(**ENTRY | {"name": "Main"})
    message_id = await office.fail(import_.ImportDispensers(rows=(row,)))
    later_id = await office.send(import_.ImportDispensers(rows=(row.model_copy(update={"dea": OTHER_DEA}),)))
    assert len((await office.reply(later_id)).result["refused"]) == 1
    assert (await office.run_again(message_id)).status == "accepted"


async def test_an_operators_command_supersedes_only_earlier_messages(office):
    async def remove(tx):
        await publishers.disallow(tx, "gateway", [DEA])
        await record_submitter_command(tx, "gateway", [DEA], is_allowed=False, now=office.now)

    await office.accept(register())
    earlier = await office.fail(submitter(is_allowed=True))
    await office.store.write(remove)
    later = await office.fail(submitter(is_allowed=True))
    assert "pmp publishers remove" in (await office.run_again(earlier)).text
    assert (await office.run_again(later)).status == "accepted"


@pytest.mark.parametrize(("failed", "later"), [(REINSTATE, REVOKE), (csp("CSP.1"), csp("CSP.1", "revoked"))])
async def test_the_dry_run_names_the_later_message(office, failed, later):
    await office.accept(suspend())
    await office.fail(failed)
    message_id = await office.send(later)
    (number,) = await read(office, "SELECT no FROM dead_letters")
    rehearsal = await rehearse(office.processor, [number])
    (letter,) = rehearsal.superseded
    (seq,) = await read(office, "SELECT max(seq) FROM inbox")
    assert (rehearsal.done, rehearsal.refused) == (0, {"superseded": 1})
    assert (letter.number, letter.later_message_ids) == (number, [message_id])
    assert f"{seq} ({later.kind})" in letter.text


async def test_only_withdrawals_are_stored_while_no_message_is_unfinished(office):
    await office.accept(suspend(), REINSTATE, link(), register(), edit())
    assert await read(office, "SELECT kind FROM decisions") == ["account.suspended"]


STRANDED = ("reinstatement", "shorter suspension", "delegate", "submitter", "closed case")


async def play_without_first_attempt(office, story):
    """Play a story whose message never reaches the database, and return when it was sent."""
    await office.accept(*story.before)
    sent_at = office.now
    office.now += timedelta(minutes=1)
    await office.accept(*story.later)
    return sent_at


@cases({name: SUPERSEDED[name] for name in STRANDED})
async def test_a_redelivered_message_undoes_no_withdrawal_that_was_sent_later(office, story):
    sent_at = await play_without_first_attempt(office, story)
    await check(
        office, story, await office.send(story.failed, sent_at=sent_at, is_counted=True), "refused", "superseded"
    )


@pytest.mark.parametrize("cause", ["crash", "failover"])
async def test_a_stranded_message_keeps_its_place_as_a_dead_letter(office, cause):
    story = SUPERSEDED["reinstatement"]
    sent_at = await play_without_first_attempt(office, story)
    delivery = {
        "crash": {"sent_at": sent_at, "is_counted": True},
        "failover": {"received_at": sent_at, "recovered_at": office.now},
    }
    await check(office, story, await office.fail(story.failed, **delivery[cause]), "refused", "superseded")


@pytest.mark.parametrize("seconds_later", [0, 5, None])
async def test_messages_that_are_redelivered_in_their_own_order_all_take_effect(office, seconds_later):
    office.now += timedelta(hours=1)
    await office.send(suspend(), sent_at=START, is_counted=True)
    sent_at = None if seconds_later is None else START + timedelta(seconds=seconds_later)
    await office.send(REINSTATE, sent_at=sent_at, is_counted=True)
    assert await read(office, STATE) == ["active"]


@pytest.mark.parametrize(
    ("later", "code", "bans"),
    [
        ([DEACTIVATE], None, [SOON.isoformat()]),
        ([suspend(LATER), DEACTIVATE], "superseded", [LATER.isoformat()]),
        ([DEACTIVATE, REINSTATE, DEACTIVATE], "superseded", []),
    ],
)
async def test_a_replayed_suspension_bars_a_user_who_was_deactivated_since(office, later, code, bans):
    message_id = await office.fail(suspend(SOON))
    await office.accept(*later)
    assert (await office.run_again(message_id)).code == code
    assert (await read(office, STATE), await read(office, UNTIL)) == (["deactivated"], bans)
    assert (await office.reply(await office.send(suspend()))).code == "not_possible"


@pytest.mark.parametrize("loss", [suspend(), DEACTIVATE], ids=["suspended", "deactivated"])
async def test_a_case_is_closed_although_its_officer_has_lost_access_since(office, loss):
    await office.accept(open_case(), open_case("C-2"))
    message_id = await office.fail(close_case())
    await office.accept(loss.model_copy(update={"account_id": "trooper"}))
    assert (await office.reply(await office.send(close_case("C-2")))).code == "account_not_active"
    assert ((await office.run_again(message_id)).status, await read(office, CASES)) == ("accepted", ["C-2"])


async def move(office, name, address):
    await office.accept(account.AccountEmailChangeRequested(account_id=name, new_email=address))
    facts = (await read(office, "SELECT facts FROM outbox WHERE name = 'account.email_change_confirm' ORDER BY no"))[-1]
    path, _, token = decrypt_links(json.loads(facts), office.processor.programme.vault)["link"].partition("#")
    await office.accept(
        account.AccountEmailChangeConfirmed.model_construct(change_id=path.rpartition("/")[2], token=token)
    )


def from_doctor(message):
    return message.model_copy(update={"requester_email": "Doctor@example.org"})


@pytest.mark.parametrize("message", [opened("T-2"), TICKET["reply_received"]])
async def test_a_replayed_ticket_message_follows_its_requester(office, message):
    await office.accept(from_doctor(opened()))
    message_id = await office.fail(from_doctor(message))
    await move(office, "doctor", "moved@example.org")
    await move(office, "doctor", "again@example.org")
    assert (await office.run_again(message_id)).status == "accepted"
    assert await read(office, "SELECT DISTINCT requester_email FROM tickets") == ["again@example.org"]


async def test_a_ticket_from_a_mailboxs_next_owner_does_not_go_to_the_former_one(office):
    await office.fail(REVOKE)  # Decisions are stored only while a message is unfinished.
    await move(office, "doctor", "moved@example.org")
    message_id = await office.fail(from_doctor(opened()))
    await move(office, "doctor", "again@example.org")
    await office.run_again(message_id)
    assert await read(office, "SELECT requester_email FROM tickets") == ["Doctor@example.org"]


@pytest.mark.long
@pytest.mark.parametrize("by", ["supervisor", "delegate"])
@pytest.mark.parametrize("mover", ["doctor", "nurse"])
async def test_a_link_ends_although_an_address_has_changed_since(office, mover, by):
    await office.accept(link(), link("dentist"))
    message_id = await office.fail(unlink().model_copy(update={"by": by}))
    await move(office, mover, "moved@example.org")
    assert ((await office.run_again(message_id)).status, await read(office, LINKS)) == ("accepted", ["dentist"])


@pytest.mark.parametrize(("linked_id", "links"), [(None, ["doctor"]), ("doctor", ["dentist"])])
async def test_an_address_that_has_passed_to_someone_else_means_its_former_holder_only_by_id(office, linked_id, links):
    await office.accept(link(), link("dentist"))
    await move(office, "doctor", "moved@example.org")
    await move(office, "dentist", "doctor@example.org")
    await office.accept(unlink().model_copy(update={"by": "delegate", "linked_id": linked_id}))
    assert await read(office, LINKS) == links


@pytest.mark.parametrize(
    ("before", "message", "links"),
    [
        ([], link(), ["doctor"]),
        ([link(), link("dentist")], unlink(), ["dentist"]),
        (
            [link().model_copy(update={"by": "delegate"})],
            delegate.DelegateDecided(delegate="nurse@example.org", supervisor="doctor@example.org", decision="approve"),
            ["doctor"],
        ),
    ],
)
async def test_a_replayed_link_does_not_concern_a_mailboxs_next_owner(office, before, message, links):
    await office.accept(*before)
    message_id = await office.fail(message)
    await move(office, "doctor", "moved@example.org")
    await move(office, "dentist", "doctor@example.org")
    assert ((await office.run_again(message_id)).status, await read(office, LINKS)) == ("accepted", links)


@pytest.mark.parametrize(("is_sent_before", "expected"), [(True, ("superseded", [])), (False, (None, ["dentist"]))])
async def test_a_link_with_a_closed_account_does_not_pass_to_the_mailboxs_next_owner(office, is_sent_before, expected):
    message_id = await office.fail(link()) if is_sent_before else None
    await office.accept(REVOKE)
    await move(office, "dentist", "doctor@example.org")
    reply = await office.run_again(message_id or await office.fail(link()))
    assert (reply.code, await read(office, LINKS)) == expected


def card_list(valid_until, *numbers, as_of=START):
    cards = tuple(
        card.Card(number=number, date_of_birth=date(1980, 1, 31), valid_until=valid_until) for number in numbers
    )
    return card.CardRosterReceived(as_of=as_of, cards=cards)


@pytest.mark.parametrize("as_of", [START, START + timedelta(days=1)], ids=["past", "future"])
async def test_a_replayed_card_list_gives_way_to_a_later_one_of_the_same_time(office, as_of):
    message_id = await office.fail(card_list(LATER, "MM-1", "MM-2", as_of=as_of))
    await office.accept(card_list(SOON, "MM-1", as_of=as_of))
    await office.run_again(message_id)
    assert await read(office, "SELECT valid_until FROM cards ORDER BY 1") == [SOON.isoformat(), LATER.isoformat()]


@pytest.mark.concurrent
@pytest.mark.parametrize("store_url", ["postgres"], indirect=True)
async def test_a_decision_that_commits_during_a_replay_stays(office, monkeypatch):
    """Only PostgreSQL has two writers. A worker of the previous release does not take the lock for decisions."""
    monkeypatch.setattr("workers.consumer.processor.needs_lock", lambda _: False)
    await office.accept(suspend())
    message_id = await office.fail(REINSTATE)
    handler = registry.handlers()[REINSTATE.kind]

    async def revoke_first(contexts):
        await asyncio.create_task(office.accept(REVOKE))
        return await handler.handle_all(contexts)

    monkeypatch.setitem(registry.registered, REINSTATE.kind, replace(handler, handle_all=revoke_first))
    assert (await office.run_again(message_id)).status == "waiting"
    assert ((await office.run_again(message_id)).code, await read(office, STATE)) == ("superseded", ["revoked"])
