"""Every code and event that a model names is described, and no description is left over.

`tests/helpers/declared.py` compares the declarations with what handlers really do, in every test.
"""

from dataclasses import replace

import pytest

from handlers.context import Context
from handlers.outcomes import Defer, Done, Refuse
from handlers.registry import handlers
from messages import errors
from messages.answer_sealing import make_key, seal
from messages.events import SWEEP_EVENTS, events
from messages.message import codes, collect_declared, kinds, publishes
from messages.problems import list_refusal_codes, problems
from messages.ticket import TicketClosed, TicketOpened
from tests.helpers.declared import check_event, check_outcome, events_of, place_of, undeclared, watched
from tests.helpers.help_desk import opened
from tests.unit.handlers.bench import NOW, open_bench

GENERAL_TOPICS = {"request", "message", "field", "processing"}
"""The topics of the codes that any message can get, because the HTTP API or the worker produces them."""
TICKET = {"ticket_id": "T-1", "number": "T2026-000001", "category": "low", "state": "open"}


def found():
    """Return what the checks have found, so that this test does not fail for it."""
    text = "\n".join(undeclared)
    undeclared.clear()
    return text


@pytest.fixture
def described_again():
    """Let a test change the declarations of a model."""
    for cached in (problems, events):
        cached.cache_clear()
    yield
    for cached in (problems, events):
        cached.cache_clear()


@pytest.mark.parametrize("kind", kinds())
def test_what_a_model_names_is_described(kind):
    where = f"Describe it on {place_of(kind)}, or in"
    assert not collect_declared(kinds()[kind], "refusals").keys() - problems().keys(), (
        f"{where} messages/problems.toml."
    )
    assert not events_of(kind) - events().keys(), f"{where} messages/events.toml."


def test_each_explained_code_has_a_kind():
    """The checks of files are in the faults of a report, so not each of them is the code of an answer."""
    explained = {code for code, one in problems().items() if one.topic not in {*GENERAL_TOPICS, "check"}}
    named = {code for model in kinds().values() for code in collect_declared(model, "refusals")}
    assert not explained - named, "Name it in `refusals` of a model, or remove it from messages/problems.toml."


def test_each_described_event_has_a_sender():
    assert SWEEP_EVENTS.issubset(events()), "Describe it in messages/events.toml."
    unused = events().keys() - SWEEP_EVENTS.union(*map(events_of, kinds()))
    assert not unused, "Name it in `events` of a model, or remove it from messages/events.toml."


def test_the_errors_of_the_worker_are_explained():
    own = {one.code for one in errors.Permanent.__subclasses__() if one.__module__ == errors.__name__}
    assert own - problems().keys() == {"recipient_refused"}, "Explain it in messages/problems.toml."  # of a mail server


@pytest.mark.parametrize(
    ("kind", "some"),
    [
        ("ticket.closed", {"ticket_not_resolved", "ticket_unknown"}),
        ("dispensation.file_submitted", {"file_failed", "partly_stored"}),
        ("dispensation.record_submitted", {"R04", "dispenser_unknown"}),
        ("list.requested", {"account_not_active", "field_missing", "not_an_administrator"}),
        ("registration.email_verified", {"already_verified", "not_pending", "token_not_readable"}),
        ("registration.information_supplied", {"nothing_wanted"}),
    ],
)
def test_a_kind_has_its_own_codes_and_those_of_its_base_class(kind, some):
    assert some <= {one.code for one in list_refusal_codes(kind)}


def test_a_check_is_explained_with_all_its_cases():
    assert problems()["R04"].cause == "The field is in the future. Or: The zero report includes future dates."
    assert not [one.code for one in problems().values() if "{" in one.cause + one.remedy]


def test_a_model_can_describe_a_code_and_an_event(monkeypatch, described_again):
    monkeypatch.setattr(TicketClosed, "refusals", codes(too_early=("Why.", "What to do.")))
    monkeypatch.setattr(TicketClosed, "events", publishes(filed={"shelf": "number"}))
    assert [(one.code, one.remedy) for one in list_refusal_codes("ticket.closed")][-1] == ("too_early", "What to do.")
    assert (events_of("ticket.closed"), events()["ticket.filed"]) == ({"ticket.filed"}, {"shelf": "number"})


def test_nothing_is_described_twice(monkeypatch, described_again):
    monkeypatch.setattr(TicketClosed, "refusals", codes(ticket_exists=("Why.", "What to do.")))
    monkeypatch.setattr(TicketClosed, "events", publishes(opened={"shelf": "number"}))
    for described in (problems, events):
        with pytest.raises(errors.Misconfigured, match="twice"):
            described()


@pytest.mark.parametrize("outcome", [Refuse("new", ""), Defer("new", ""), Done(code="new")])
async def test_an_undeclared_code_is_found(outcome):
    async def handle_all(_):
        return [outcome]

    await watched(replace(handlers()["ticket.closed"], handle_all=handle_all)).handle_all([])
    assert "code new. Add it to `refusals` of TicketClosed in messages/ticket.py" in found()


async def test_real_handlers_and_sweeps_are_watched(monkeypatch, tmp_path):
    monkeypatch.setattr(TicketOpened, "refusals", codes())
    monkeypatch.setattr(TicketOpened, "events", publishes())
    bench = await open_bench(tmp_path / "pmp.db")
    try:
        await bench.send(opened())
        assert "event ticket.opened. Add it to `events` of TicketOpened" in found()
        await bench.send(opened())
        assert "code ticket_exists" in found()
    finally:
        await bench.store.close()
    Context(tx=None, programme=bench.programme, now=NOW).publish("ticket.opened", TICKET)
    assert "SWEEP_EVENTS in messages/events.py" in found()


@pytest.mark.parametrize("facts", [{}, TICKET | {"subject": "x"}, TICKET | {"number": 1}, TICKET | {"category": "x"}])
def test_an_event_with_other_fields_is_found(facts):
    check_event("ticket.opened", "ticket.opened", TICKET)
    assert not found()
    check_event("ticket.opened", "ticket.opened", facts)
    assert "does not fit its description" in found()


@pytest.mark.parametrize(
    ("kind", "outcome", "said"),
    [
        ("ticket.opened", Done({"number": "T2026-000001", "queue": 3}), "NewTicket in messages/results.py: queue"),
        ("ticket.opened", Done({"number": 1}), "NewTicket in messages/results.py: number"),
        ("ticket.opened", Refuse("ticket_exists", "", result={"number": "1"}), "in `refuses_with` of TicketOpened"),
        ("ticket.closed", Done({"number": "T2026-000001"}), "in `returns` of TicketClosed"),
    ],
)
def test_a_result_of_another_type_is_found(kind, outcome, said):
    check_outcome(kind, outcome)
    assert said in found()


def test_the_content_of_a_sealed_result_is_checked():
    page = '{"message_id": "m-1", "list": "tickets"}'
    check_outcome("list.requested", Done({"sealed": seal(page, make_key())}))
    assert not found()
    check_outcome("history.requested", Done({"sealed": seal(page, make_key())}))
    assert "does not fit HistoryAnswer" in found()
