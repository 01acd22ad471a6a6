"""A message that is sent again brings no report and no login after the right has ended, and always leaves a trace."""

import json
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta

import pytest

from handlers.context import ProgramSettings
from handlers.program.policy import Policy
from handlers.program.publishers import Publishers
from messages.account import AccountLoginAttempted
from messages.codec import Limits
from messages.message import GROUPS
from messages.session import SessionEnded, session_hash
from store.contract import Store
from tests.conformance.rights.people import PATIENT, PROGRAMME, address, bring_everybody
from tests.conformance.rights.trying import message_of
from tests.helpers.databases import change, rows
from tests.helpers.histories import SearchOffice
from tests.helpers.records import NOW, know_drugs
from tests.unit.workers.processing import enveloped
from workers.consumer.processor import Processor
from workers.consumer.quarantine import Delivery, Quarantine

PASSWORD = "Right-Horse-7"


@dataclass
class Portal:
    """Sends messages along the main path, and gets their answers."""

    store: Store
    threads: ThreadPoolExecutor
    now: datetime = NOW
    programme: ProgramSettings = PROGRAMME
    private: list[str] = field(default_factory=list)

    async def send(self, message, message_id):
        async def keep(_, answer):
            self.private.append(answer)

        programme = replace(self.programme, publishers=Publishers({"portal": ("*",)}, {"portal": GROUPS}))
        processor = Processor(self.store, programme, lambda: self.now, self.threads, Limits(), send_privately=keep)
        await Quarantine(processor).process([Delivery(enveloped(message, message_id), False)])
        stored = await rows(self.store, "SELECT facts FROM outbox WHERE channel = 'answer'")
        await change(self.store, "DELETE FROM outbox")
        (answer,), self.private = [*self.private, *(row[0] for row in stored)], []
        return json.loads(answer)

    async def trail(self, message_id):
        query = f"SELECT outcome, on_behalf, record FROM audit WHERE message_id = '{message_id}' ORDER BY no"
        return await rows(self.store, query)


@pytest.fixture
async def portal(store):
    await know_drugs(store)
    await bring_everybody(store)
    office = SearchOffice(store, PROGRAMME)
    await office.fills("Robin", "Example", "1980-01-01")
    await office.read_all()
    await change(store, f"UPDATE accounts SET password_hash = '{PROGRAMME.vault.hash(PASSWORD)}'")
    with ThreadPoolExecutor(1) as threads:
        yield Portal(store, threads)


def request_of(sort):
    patient = PATIENT.model_dump(mode="json")
    given = {"request_id": f"R-{sort}", "patient": patient, "period": None, "date_of_death": None}
    return message_of("history.requested", "requester", sort, **given)


async def test_rule_109_a_repeated_report_is_audited(portal):
    first, again = [await portal.send(request_of("physician"), "m1") for _ in range(2)]
    assert "sealed" in first["result"] and "sealed" in again["result"]
    ((patient_id,),) = await rows(portal.store, "SELECT patient_id FROM history_releases")
    assert await portal.trail("m1") == [("done", "physician", patient_id), ("repeated", "physician", patient_id)]


async def test_rule_112_an_old_request_in_a_new_message_is_a_release(portal):
    for message_id in ("m1", "m2"):
        assert "sealed" in (await portal.send(request_of("physician"), message_id))["result"]
    assert await rows(portal.store, "SELECT account_id, reason FROM history_releases ORDER BY seq") == [
        ("physician", "A reason."),
        ("physician", "The same request was sent again. A reason."),
    ]


@pytest.mark.long
async def test_a_repeated_message_brings_nothing_after_the_right_has_ended(portal):
    def later(kind, sort, **given):
        return message_of(kind, "requester", sort, **given)

    died = {"date_of_death": NOW.date()}
    tries = [
        (request_of("physician"), "account_not_active"),
        (request_of("delegate"), "not_linked"),
        (request_of("examiner").model_copy(update=died), "no_active_case"),
        (later("history.report_reopened", "physician", request_id="R-physician", report_id=None), "account_not_active"),
        (later("history.report_reopened", "delegate", request_id="R-delegate", report_id=None), "not_linked"),
        (later("history.report_collected", "officer"), "no_active_case"),
        (later("history.activity_requested", "physician", request_id="A-1", period=None), "account_not_active"),
        (later("history.copy_requested", "admin", request_id="C-1", period=None), "account_not_active"),
        (later("history.requests_listed", "physician"), "account_not_active"),
        (later("history.requests_listed", "delegate", only="R-delegate"), "not_linked"),
        (later("review.requested", "officer"), "no_active_case"),
        (later("card.checked", "registry"), "account_not_active"),
        (message_of("patient.proposals_listed", "administrator", "admin"), "not_an_administrator"),
        (message_of("account.login_succeeded", "address", "physician"), "not_active"),
        (message_of("account.login_succeeded", "address", "admin"), "wrong"),
    ]
    for number, (message, _) in enumerate(tries):
        assert (await portal.send(message, f"m{number}"))["status"] == "accepted", message.kind
    await change(portal.store, "UPDATE accounts SET state = 'suspended' WHERE account_id = 'physician'")
    await change(portal.store, "UPDATE accounts SET state = 'revoked' WHERE account_id IN ('admin', 'registry')")
    for sort in ("officer", "examiner"):
        await portal.send(message_of("review.case_closed", "account_id", sort), sort)
    portal.now += timedelta(seconds=1)
    for number, (message, code) in enumerate(tries):
        answer = await portal.send(message, f"m{number}")
        assert (answer["status"], answer["code"]) == ("refused", code), message.kind
        assert answer.get("result") in (None, {"outcome": "disallowed"})
        assert [one[0] for one in await portal.trail(f"m{number}")] == ["done", f"repeat refused {code}"]
    await change(portal.store, "UPDATE accounts SET state = 'active' WHERE account_id = 'physician'")
    assert "sealed" in (await portal.send(tries[0][0], "m0"))["result"]


@pytest.mark.long
@pytest.mark.parametrize(
    ("since", "code"),
    [
        ("state = 'revoked'", "wrong"),
        (f"password_hash = '{PROGRAMME.vault.hash('Another-Horse-8')}'", "wrong"),
        ("password_expires_on = '2020-01-01'", "expired"),
    ],
    ids=["revoked", "new password", "expired"],
)
async def test_a_repeated_login_is_accepted_only_while_a_new_one_would_be(portal, since, code):
    kind = AccountLoginAttempted.kind
    box = PROGRAMME.vault.sealing_key.seal(PASSWORD, sender="portal", kind=kind, message_id="m1", sealed_at=NOW)
    login = AccountLoginAttempted(address=address("physician"), password=box)
    first = await portal.send(login, "m1")
    assert (first["status"], await portal.send(login, "m1")) == ("accepted", first)
    await change(portal.store, f"UPDATE accounts SET {since} WHERE account_id = 'physician'")
    assert (await portal.send(login, "m1"))["code"] == code


async def test_a_repeated_login_does_not_outlast_its_session_or_skip_a_new_factor(portal):
    def login(message_id, **more):
        seal, kind = PROGRAMME.vault.sealing_key.seal, AccountLoginAttempted.kind
        box = seal(PASSWORD, sender="portal", kind=kind, message_id=message_id, sealed_at=NOW)
        return AccountLoginAttempted(address=address("physician"), password=box, **more)

    plain, with_session = login("m1"), login("m2", session=session_hash("secret"))
    for message, message_id in [(plain, "m1"), (with_session, "m2")] * 2:
        assert (await portal.send(message, message_id))["status"] == "accepted"
    await portal.send(SessionEnded(session=with_session.session), "out")
    assert (await portal.send(with_session, "m2"))["code"] == "session_over"
    assert (await portal.send(message_of("account.factor_added", "account_id", "physician"), "m"))[
        "status"
    ] == "accepted"
    assert (await portal.send(plain, "m1"))["code"] == "code_required"


async def test_a_repeated_login_does_not_skip_the_setup_of_mfa(portal):
    login = message_of("account.login_succeeded", "address", "physician")
    assert (await portal.send(login, "m1"))["status"] == "accepted"
    portal.programme = replace(PROGRAMME, policy=Policy())
    assert (await portal.send(login, "m1"))["code"] == "factor_required"


async def test_a_repeated_decision_keeps_its_answer(portal):
    """It took effect, so its sender must not learn otherwise."""
    revocation = message_of("account.revoked", "administrator", "admin")
    first = await portal.send(revocation, "m1")
    await change(portal.store, "UPDATE accounts SET state = 'revoked' WHERE account_id = 'admin'")
    assert (first["status"], await portal.send(revocation, "m1")) == ("accepted", first)
