"""The client returns typed results, rows and events. The fake publishers stand in for the workers, and are tested with it."""

import _thread
import pickle
from contextlib import closing
from datetime import date
from functools import partial

import pytest
from pydantic import ValidationError

from client.pmp_client import (
    Answer,
    BrokerAway,
    Event,
    HistoryClient,
    Invalid,
    Misconfigured,
    PmpError,
    Publisher,
    Rejected,
    SyncPublisher,
    Unanswered,
    UnknownKind,
)
from client.pmp_client.events import EVENT_CLASSES, AccountPasswordSetEvent, DispenserRegisteredEvent
from client.pmp_client.testing import FakePublisher, FakeSyncPublisher
from messages.account import AccountCorrected, AccountLoginAttempted
from messages.dispensation import DispensationListRequested
from messages.dispenser import DispenserChanged
from messages.events import events
from messages.history import Criteria, HistoryRequested
from messages.list import ListedTicket, ListPage, ListRequested, MissingDays
from messages.results import NewTicket
from messages.samples import load_sample
from messages.session import LoginResult, SessionEnded
from messages.ticket import TicketOpened
from tests.helpers.site import example_ticket
from workers.broker.event_patterns import matches_event

TICKET = example_ticket("t1")
DAY = date(2027, 1, 4)
LOGIN = {"address": "bo@example.org", "password": "Plain-Secret-99!"}


@pytest.fixture
def pmp():
    with FakeSyncPublisher() as fake:
        yield fake


def reply(status, **fields):
    return Answer(status=status, message_id="", kind="", **fields)


def row(name):
    return MissingDays(dispenser="BE7654329", name=name, missing_from=DAY, due_on=DAY)


def test_a_message_or_its_class_gives_the_declared_result(pmp):
    pmp.prepare(TicketOpened, NewTicket(number="T1"), NewTicket(number="T2"))
    assert pmp.call(TICKET) == NewTicket(number="T1")
    assert pmp.call(TicketOpened, TICKET.model_dump()) == NewTicket(number="T2")
    assert pmp.ask("ticket.opened", TICKET.model_dump()).result == {"number": "T2"}
    assert pmp.sent == [TICKET] * 3


def test_a_partly_accepted_message_is_returned_without_its_unknown_fields(pmp):
    pmp.prepare(TicketOpened, reply("partly_accepted", result={"number": "T1", "new": 1}))
    assert pmp.call(TICKET) == NewTicket(number="T1")


@pytest.mark.parametrize("model", [SessionEnded, AccountCorrected, DispenserChanged])
def test_a_reply_without_a_result_gives_an_empty_one(pmp, model):
    pmp.prepare(model, reply("accepted"))
    assert not any(dict(pmp.call(model.model_validate_json(load_sample(model)))).values())


@pytest.mark.parametrize("status", ["refused", "failed"])
def test_a_message_that_is_not_accepted_raises_with_its_reply(pmp, status):
    faults = [{"field": "subject", "code": "missing", "text": "is missing"}]
    pmp.reject(TicketOpened, "invalid", status=status, text="No.", field="subject", faults=faults)
    with pytest.raises(PmpError) as raised:
        pmp.call(TICKET, message_id="m1")
    error = pickle.loads(pickle.dumps(raised.value))
    assert (type(error), str(error), error.code, error.faults[0].field) == (Rejected, "No.", "invalid", "subject")
    assert (error.reply.status, error.reply.message_id) == (status, "m1")


@pytest.mark.parametrize(("outcome", "error"), [(reply("waiting"), Unanswered), (BrokerAway("Down."), BrokerAway)])
def test_a_message_that_may_still_take_effect_can_be_resent(pmp, outcome, error):
    pmp.prepare(TicketOpened, outcome)
    with pytest.raises(error) as raised:
        pmp.call(TICKET, message_id="m1")
    assert raised.value.message_id == "m1"


def test_an_encrypted_reply_is_not_for_call(pmp):
    with pytest.raises(TypeError, match="rows"):
        pmp.call(ListRequested, {"list": "terms"})
    assert pmp.sent == []


@pytest.mark.parametrize(("model", "fields"), [(DispensationListRequested, {}), (ListRequested, {"reader": "REG-1"})])
async def test_rows_come_from_all_pages_even_after_an_empty_one(model, fields):
    pmp = FakePublisher()
    pages = [((row("a"), row("b")), "2"), ((), "3"), ((row("c"),), None)]
    pmp.prepare(model, *(ListPage(message_id="", list="missing_days", items=rows, next=mark) for rows, mark in pages))
    assert [one.name async for one in pmp.rows(MissingDays, "missing_days", only="x", **fields)] == ["a", "b", "c"]
    assert [(sent.after, sent.only) for sent in pmp.sent_of(model)] == [(None, "x"), ("2", "x"), ("3", "x")]


def test_mistakes_with_a_list_are_errors_and_not_an_empty_list(pmp):
    with pytest.raises(AssertionError, match=r"prepare_rows\('missing_days'"):
        list(pmp.rows(MissingDays, "missing_days"))
    pmp.prepare_rows("missing_days", row("a"))
    assert list(pmp.rows(MissingDays, "missing_days", reader="REG-1")) == [row("a")]
    with pytest.raises(TypeError, match="MissingDays"):
        list(pmp.rows(ListedTicket, "missing_days"))
    with pytest.raises(ValidationError, match="exactly one of reader"):  # In the built client, it is also an Invalid.
        list(pmp.rows(MissingDays, "missing_days", reader=None))
    with pytest.raises(ValidationError, match="tickets"):
        list(pmp.rows(ListedTicket, "ticket", reader="REG-1"))
    pmp.reject(ListRequested, "account_not_active")
    with pytest.raises(Rejected):
        list(pmp.rows(MissingDays, "missing_days", reader="REG-1"))


def test_the_fake_validates_like_the_real_one_and_invents_no_result(pmp):
    with pytest.raises(Invalid, match="subject"):
        pmp.publish(TicketOpened, TICKET.model_dump() | {"subject": ""})
    with pytest.raises(Invalid, match="message_id"):
        pmp.publish(TICKET, message_id="m" * 300)
    with pytest.raises(UnknownKind, match=r"Did you mean ticket\.opened\?"):
        pmp.ask("ticket.open", {})
    with pytest.raises(Invalid, match="sealing_key"):
        FakeSyncPublisher(sealing_key=None).publish(AccountLoginAttempted, LOGIN)
    with pytest.raises(TypeError, match="NewTicket"):
        pmp.prepare(TicketOpened, LoginResult())
    assert pmp.sent == []
    with pytest.raises(AssertionError, match=r"prepare\(TicketOpened"):
        pmp.call(TICKET)
    pmp.publish(AccountLoginAttempted, LOGIN)
    assert pmp.sent_of(AccountLoginAttempted)[0].password == LOGIN["password"]


def test_the_fake_can_reject_a_search(pmp):
    pmp.reject(HistoryRequested, "account_not_active")
    patient = Criteria(last_name="Alder", first_name="Robin", date_of_birth=date(1980, 2, 14))
    with pytest.raises(Rejected) as raised:
        pmp.run(lambda publisher: HistoryClient(publisher, "REG-1").request(patient))
    assert raised.value.answer.code == "account_not_active"


async def test_both_publishers_refuse_green_threads_even_if_they_were_created_earlier(monkeypatch):
    sync, pmp = (kind("amqp://portal@fake.invalid", app_id="portal") for kind in (SyncPublisher, Publisher))
    get_ident = _thread.get_ident
    monkeypatch.setattr(_thread, "get_ident", partial(get_ident))  # gevent and eventlet replace this function.
    for action in (sync.connect, lambda: sync.call(TICKET)):
        with pytest.raises(Misconfigured, match="gthread"):
            action()
    for action in (
        pmp.connect(),
        anext(pmp.events("portal.q")),
        pmp.call(TICKET),
        pmp.subscribe("portal.q"),
        pmp.unsubscribe("portal.q"),
    ):
        with pytest.raises(Misconfigured, match="gthread"):
            await action


def test_each_event_has_its_class():
    assert list(EVENT_CLASSES) == list(events())


def test_an_event_has_typed_attributes_and_keeps_all_its_fields():
    fields = {"account_id": "REG-1", "expires_on": "2027-01-04", "new": 1, "sender": "a new field"}
    event = AccountPasswordSetEvent.from_event(Event("account.password_set", "e1", "m1", "portal", fields))
    assert isinstance(event, AccountPasswordSetEvent)
    assert (event.expires_on, event.fields, event.message_id, event.sender) == (DAY, fields, "e1", "portal")


def test_a_field_named_kind_does_not_replace_the_events_type():
    prepared = DispenserRegisteredEvent(dispenser="d", number="n", dispenser_kind="pharmacy", message_id="e1")
    assert prepared.fields == {"dispenser": "d", "number": "n", "kind": "pharmacy"}
    assert (
        DispenserRegisteredEvent.from_event(Event("dispenser.registered", "e1", None, None, prepared.fields))
        == prepared
    )


def test_an_event_that_does_not_fit_its_class_stays_plain(caplog):
    event = Event("account.password_set", "e1", None, None, {"account_id": "REG-1"})
    assert (AccountPasswordSetEvent.from_event(event), len(caplog.records)) == (event, 1)


def test_the_fake_yields_matching_events_and_repeats_an_unfinished_one(pmp):
    first, second = (AccountPasswordSetEvent(account_id=name, expires_on=DAY) for name in "ab")
    pmp.prepare_events(first, second)
    assert list(pmp.events("portal.tickets", "ticket.*")) == []
    with closing(pmp.events("portal.q", "account.*")) as received:
        assert [next(received), next(received)] == [first, second]
    assert list(pmp.events("portal.q")) == [second]


def test_each_of_the_fakes_queues_keeps_its_patterns_and_gets_its_own_copy(pmp):
    event = AccountPasswordSetEvent(account_id="a", expires_on=DAY)
    pmp.subscribe("portal.tickets", "ticket.*")
    pmp.subscribe("portal.earlier", "account.*")
    pmp.subscribe("portal.removed", "account.*")
    pmp.unsubscribe("portal.removed", "account.*")
    pmp.prepare_events(event)
    assert list(pmp.events("portal.tickets")) == list(pmp.events("portal.removed")) == []
    assert list(pmp.events("portal.earlier", "ticket.*")) == list(pmp.events("portal.unknown")) == [event]


@pytest.mark.parametrize(
    ("pattern", "hint"), [("tickets.*", "ticket.opened"), ("registration.approved", "account.approved")]
)
def test_a_pattern_that_matches_no_event_is_refused(pmp, pattern, hint):
    with pytest.raises(UnknownKind, match=hint):
        pmp.subscribe("portal.q", "account.*", pattern)


@pytest.mark.parametrize(
    ("patterns", "is_match"),
    [
        ("ticket.opened ticket.* *.opened *.* # ticket.# #.opened ticket.#.opened #.# #.*.*.#", True),
        ("ticket * ticket.open* ticket.*.* *.closed #.ticket Ticket.* ticket. account.#", False),
    ],
)
def test_patterns_match_as_in_rabbitmq(patterns, is_match):
    assert {matches_event(pattern, "ticket.opened") for pattern in patterns.split()} == {is_match}
