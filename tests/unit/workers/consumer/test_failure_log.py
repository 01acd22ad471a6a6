"""An operator finds a failed or rejected message in the log by its ID, and finds no patient data there."""

import asyncio
import io
import json
from dataclasses import replace

import pytest

from messages.envelope import UNKNOWN_SENDER
from messages.session import SessionChecked
from tests.unit.workers.processing import bench, enveloped, threads, ticket
from workers.consumer import failure_log
from workers.infrastructure import logs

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
