"""An operator finds a failed or rejected message in the log by its ID, and finds no patient data there."""

import asyncio
import io
import json
from dataclasses import replace
from types import SimpleNamespace
from unittest.mock import AsyncMock

import httpx2
import pytest

from frontends.http_api.app import HttpApi
from messages.codec import Limits
from messages.dispensation import DispensationFileSubmitted
from messages.envelope import UNKNOWN_SENDER
from messages.session import SessionChecked
from messages.ticket import TicketAnswered
from store.operations import message_history
from tests.helpers.http_api import SAMPLES
from tests.helpers.pharmacy_files import dispensing, file
from tests.unit.workers.processing import bench, enveloped, threads, ticket
from workers.infrastructure import failure_log, logs
from workers.relay.private_replies import PrivateAnswers

__all__ = ["bench", "threads"]  # fixtures


class Log(io.StringIO):
    def lines(self, **fields):
        return [line for line in map(json.loads, self.getvalue().splitlines()) if fields.items() <= line.items()]

    async def wait_for(self, **fields):
        async with asyncio.timeout(10):
            while not self.lines(**fields):
                await asyncio.sleep(0)
        return self.lines(**fields)


@pytest.fixture
def log():
    logs.configure(to=(output := Log()))
    return output


async def test_a_dead_letter_is_a_warning_with_the_next_step(bench, log):
    await bench.process(replace(ticket("T-1"), sender=UNKNOWN_SENDER), ticket("T-2"))
    (line,) = log.lines(message_id="m-T-1")
    assert (line["event"], line["level"], line["kind"]) == ("dead_letter", "warning", "ticket.opened")
    assert (line["sender"], [line["code"]]) == (UNKNOWN_SENDER, bench.counted.dead())
    assert "pmp dead-letters list" in line["next_step"]
    assert log.lines(message_id="m-T-2") == []


async def test_a_rejection_by_a_rule_is_no_warning(bench, log):
    unrecorded = enveloped(SessionChecked(session="a" * 64), "m-session")
    await bench.process(ticket("T-1"), ticket("T-1", "m-again"), unrecorded)
    lines = log.lines(event="message_rejected", level="info", sender="portal")
    assert [line["message_id"] for line in lines] == ["m-again", "m-session"]
    assert [line["code"] for line in lines] == [code for status, code in bench.answers() if code] + ["session_over"]


async def test_a_reused_id_is_logged_as_its_sender_wrote_it(bench, log):
    await bench.process(ticket("T-1", "m-1"), ticket("T-2", "m-1"))
    (line,) = log.lines(message_id="m-1")
    assert (line["event"], line["code"]) == ("message_invalid", "message_id_reused")


async def test_a_crash_names_the_handler_and_the_statement_and_the_batch_is_logged_once(bench, log):
    bench.refuse_tickets_like("bad")
    await bench.process(replace(ticket("T-1"), body=b"{"), ticket("bad"))
    (line,) = log.lines(message_id="m-bad")
    assert (line["event"], line["statement"], line["sender"]) == ("handler_failed", "tickets.insert", "portal")
    assert line["location"].startswith("handlers/help_desk/tickets.py:")
    assert "SQLITE_CONSTRAINT_TRIGGER" in line["reason"]
    assert "bad ticket" not in log.getvalue()
    assert len(log.lines(message_id="m-T-1")) == 1


async def test_nothing_that_a_sender_wrote_about_a_patient_is_logged(bench, log):
    envelope = ticket("T-1")
    await bench.process(
        replace(envelope, message_id="Robin Alder, 2/14/1980", body=b"{"),
        replace(envelope, message_id="m-kind", kind="Alder" * 50),
        replace(envelope, message_id="m-field", body=b'{"Alder": "Alder"}'),
    )
    bench.processor.failure_log.log_crash(envelope, KeyError("Alder"))
    await log.wait_for(event="settled", kind="unknown")
    assert len(log.lines(sender="portal")) == 4
    assert "Alder" not in log.getvalue()


async def test_a_flood_is_counted_and_hides_no_other_sender_or_event(bench, log, monkeypatch):
    monkeypatch.setattr(failure_log, "_LINES_MAX", 2)
    monkeypatch.setattr(failure_log, "_WINDOW_SECONDS", 0)
    rejections = [failure_log.Rejection("message_invalid", ticket(f"T-{number}"), "bad") for number in range(5)]
    other_sender = rejections[0]._replace(envelope=replace(ticket("other"), sender="clerk"))
    other_event = rejections[0]._replace(event="dead_letter", envelope=ticket("dead"))
    bench.processor.failure_log.log_rejections([*rejections, other_sender, other_event])
    assert [line["message_id"] for line in log.lines()] == ["m-T-0", "m-T-1", "m-other", "m-dead"]

    (summary,) = await log.wait_for(event="lines_omitted")
    assert summary["messages"] == 3
    assert "`pmp dead-letters list --state refused --sender portal`" in summary["next_step"]

    bench.processor.failure_log.log_rejections(rejections[-1:])
    assert len(log.lines(message_id="m-T-4")) == 1


async def test_replies_to_a_forbidden_queue_are_logged_up_to_the_rate(log, monkeypatch):
    monkeypatch.setattr(failure_log, "_LINES_MAX", 1)
    replies = PrivateAnswers("amqp://127.0.0.1/")
    for name in ("first", "second", "third"):
        with pytest.raises(PermissionError):
            await replies.send(replace(ticket(name), reply_to="pmp.ticket"), "{}")
    await replies.close()
    assert [line["message_id"] for line in log.lines(event="not_published", sender="portal")] == ["m-first"]
    assert [line["messages"] for line in log.lines(event="lines_omitted")] == [2]


async def test_an_invalid_http_request_is_logged_up_to_the_rate_but_a_mere_check_is_not(bench, log, monkeypatch):
    monkeypatch.setattr(failure_log, "_LINES_MAX", 1)
    api = HttpApi("amqp://127.0.0.1/", bench.store, bench.processor.programme, Limits())
    monkeypatch.setattr(api, "login", AsyncMock(return_value=SimpleNamespace(user="portal")))
    async with httpx2.AsyncClient(transport=httpx2.ASGITransport(api.app()), base_url="http://localhost") as client:
        for key, query in (("checked", "?check"), ("first", ""), ("second", "")):
            path = f"/messages/ticket.opened{query}"
            response = await client.post(path, json={"Alder": "Alder"}, headers={"Idempotency-Key": key})
            assert response.status_code == 422
    await api.close()
    (line,) = log.lines(event="request_invalid", kind="ticket.opened", sender="portal", code="invalid")
    assert line["message_id"] == "first"
    assert [line["messages"] for line in log.lines(event="lines_omitted")] == [1]
    assert "Alder" not in log.getvalue()


async def trace(bench, message_id):
    (history,) = await bench.store.read(lambda tx: message_history.trace(tx, message_id))
    return " ".join(event.text for event in history.events)


async def test_the_trace_of_a_rejected_file_names_its_failed_check(bench):
    truncated = file("T1", dispensing()).partition(b"TP*")[0]
    await bench.process(enveloped(DispensationFileSubmitted(body=truncated), "m-file"))
    assert "F05" in await trace(bench, "m-file")


async def test_the_trace_gives_a_final_attempt_only_if_the_message_waits_until_then(bench):
    bench.refuse_tickets_like("bad")
    early = TicketAnswered.model_validate_json((SAMPLES / "ticket.answered.json").read_text())
    await bench.process(ticket("bad"), enveloped(early, "m-early"))
    assert "Final attempt" in await trace(bench, "m-early")
    assert "Next attempt" in await trace(bench, "m-bad")
    assert "Final attempt" not in await trace(bench, "m-bad")
