"""The decision about a message that failed or must wait."""

from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest

from handlers.outcomes import Defer
from handlers.program.policy import Policy
from messages.envelope import Envelope
from messages.errors import FieldFault, Invalid, Malformed, NotAuthorised, UnknownKind
from store.contract import Conflict
from store.messaging.dead_letters import Reason
from store.messaging.deferred import Deferred
from workers.consumer.attempt import Attempt, Dead, Wait, decide_after_defer, decide_after_failure

NOW = datetime(2026, 11, 24, 15, 0, tzinfo=UTC)
POLICY = Policy(retry_seconds=5, retry_attempts_max=5, defer_seconds=60, defer_days=7)
LATER = Defer("registration_unknown", "No registration of this id is known.")
TICKET = Envelope("m1", "ticket.opened", "portal", b"{}")


def waited(number: int, gives_up_at: datetime, code: str = "ticket_unknown") -> Attempt:
    """Return the attempt of a message that waited for a ticket."""
    waits = {"waits_for": "ticket_id:T-1", "is_ordered": True}
    message = Deferred(1, TICKET, code, "", number, 0, NOW, NOW, gives_up_at, **waits)  # type: ignore[arg-type]
    return Attempt([TICKET], NOW, number, deferred=message)


@pytest.mark.parametrize(
    ("error", "reason"),
    [
        (UnknownKind("no kind", field="type"), Reason("unknown_kind", "no kind", "type")),
        (Malformed("no id", field="message_id", code="no_id"), Reason("no_id", "no id", "message_id")),
        (NotAuthorised("not yours"), Reason("not_authorised", "not yours")),
        (
            Invalid("one", faults=(FieldFault("email", "missing", "is missing"),)),
            Reason("invalid", "one", "email", (FieldFault("email", "missing", "is missing"),)),
        ),
    ],
)
def test_a_permanent_error_makes_a_dead_letter_at_once(error: Exception, reason: Reason) -> None:
    """A new attempt cannot help. The reason is that of the error."""
    dead = Dead(replace(reason, is_senders_mistake=True))
    assert decide_after_failure(error, Attempt([TICKET], NOW), NOW, POLICY) == dead


@pytest.mark.parametrize(("error", "code"), [(KeyError("x"), "handler_failed"), (Conflict("x"), "conflict")])
@pytest.mark.parametrize(("number", "seconds"), [(1, 5), (2, 20), (3, 80), (4, 320)])
def test_a_bug_or_a_conflict_is_tried_again(error: Exception, code: str, number: int, seconds: int) -> None:
    """Each pause is four times as long as the one before."""
    decision = decide_after_failure(error, Attempt([TICKET], NOW, number), NOW, POLICY)
    assert isinstance(decision, Wait)
    assert (decision.code, decision.due_at, decision.attempts) == (code, NOW + timedelta(seconds=seconds), number)


@pytest.mark.parametrize("number", [5, 6, 50])
def test_after_its_last_attempt_a_message_is_a_dead_letter(number: int) -> None:
    """The reason names the class of the error. The text of the error may contain a person's data."""
    decision = decide_after_failure(ValueError("Ann Lee"), Attempt([TICKET], NOW, number), NOW, POLICY)
    assert decision == Dead(
        Reason("handler_failed", f"Processing failed after {number} attempts. Last error: ValueError."), number
    )


@pytest.mark.parametrize("number", [1, 5])
def test_a_conflict_is_explained(number: int) -> None:
    decision = decide_after_failure(Conflict("The session ended."), Attempt([TICKET], NOW, number), NOW, POLICY)
    assert (decision.reason if isinstance(decision, Dead) else decision).text.endswith("Conflict. The session ended.")


def test_rule_111_a_question_about_a_patient_never_waits_in_the_store() -> None:
    """The sender is told at once, and asks again."""
    question = replace(TICKET, kind="history.requested")
    decision = decide_after_failure(KeyError("Lee"), Attempt([question], NOW), NOW, POLICY)
    assert isinstance(decision, Dead)
    assert decision.reason.text == "Processing failed with KeyError. Send the request again with a new message_id."


def test_a_failure_does_not_change_how_long_a_message_waits() -> None:
    """A deferred message keeps its end and its place. A new one gets the days of the policy."""
    end = NOW + timedelta(days=2)
    again = decide_after_failure(KeyError(), waited(9, end), NOW, POLICY)
    assert isinstance(again, Wait)
    assert (again.gives_up_at, again.waits_for, again.is_ordered) == (end, "ticket_id:T-1", True)
    assert again.attempts == 1  # waiting for the ticket was no failure
    new = decide_after_failure(KeyError(), Attempt([TICKET], NOW), NOW, POLICY)
    assert isinstance(new, Wait)
    assert (new.gives_up_at, new.waits_for) == (NOW + timedelta(days=7), None)


@pytest.mark.parametrize(("number", "seconds"), [(1, 60), (2, 120), (3, 240), (9, 15360), (10, 21600), (500, 21600)])
def test_the_pauses_grow_to_six_hours(number: int, seconds: int) -> None:
    """Each pause is twice as long as the one before."""
    decision = decide_after_defer(LATER, None, Attempt([TICKET], NOW, number), NOW, POLICY)
    end = NOW + timedelta(days=7)
    assert decision == Wait(LATER.code, LATER.text, NOW + timedelta(seconds=seconds), end, number)


def test_the_last_attempt_is_at_the_end() -> None:
    """No pause is longer than the time that is left."""
    end = NOW + timedelta(minutes=3)
    decision = decide_after_defer(LATER, None, waited(9, end), NOW, POLICY)
    assert decision == Wait(LATER.code, LATER.text, end, end, 9)


def test_a_message_that_waited_too_long_is_a_dead_letter() -> None:
    """The reason names what was missing, and until when the message waited."""
    decision = decide_after_defer(LATER, None, waited(3, NOW), NOW, POLICY)
    assert isinstance(decision, Dead)
    assert decision.reason.code == "registration_unknown"
    assert "November 24, 2026, 10:00 AM EST" in decision.reason.text
