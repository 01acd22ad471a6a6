"""`pmp history` asks up to the program's own day, whatever the day is in UTC."""

from contextlib import nullcontext
from datetime import date, datetime

import pytest
import time_machine

from frontends.cli.program_staff import history
from messages.answer import Answer
from workers.history_client import HistoryClient, NotAnswered


@pytest.mark.parametrize(
    ("command", "last_day"),
    [
        ("--last Example --first Robin --born 1980-01-31", 15),
        ("--last Example --first Robin --born 1980-01-31 --case-number ME-38 --died 2026-06-03", 3),
        ("fills", 15),
    ],
)
@pytest.mark.parametrize(
    ("zone", "now"), [("America/New_York", "2026-06-15T23:30-04:00"), ("Pacific/Guam", "2026-06-15T00:30+10:00")]
)
def test_a_period_without_an_end_ends_on_the_programs_day_or_at_the_death(
    site, pmp, monkeypatch, command, last_day, zone, now
):
    asked = []

    async def ask(*_, period, **__):
        asked.append(period.to_on)
        raise NotAnswered(Answer(status="refused", message_id="m", kind="history.requested"))

    monkeypatch.setenv("PMP_PROGRAMME__TIME_ZONE", zone)
    monkeypatch.setenv("PMP_AMQP_URL", "amqps://unused.invalid/")
    monkeypatch.setattr(history, "Publisher", lambda *_, **__: nullcontext())
    monkeypatch.setattr(HistoryClient, "ask", ask)
    with time_machine.travel(datetime.fromisoformat(now).timestamp()):
        pmp("history", *command.split(), "--as", "doctor", "--from-on", "2026-06-01")
    assert asked == [date(2026, 6, last_day)]


def test_an_option_that_makes_the_request_invalid_is_no_bug(site, pmp, monkeypatch):
    monkeypatch.setenv("PMP_AMQP_URL", "amqps://unused.invalid/")
    monkeypatch.setattr(history, "Publisher", lambda *_, **__: nullcontext())
    code, _, err = pmp("history", "--last", "Juniper", "--first", "Casey", "--born", "1975-04-28", "--as", "Dr. Kim")
    assert (code, "requester: must" in err, "Juniper" in err) == (2, True, False)


@pytest.mark.parametrize("command", ["--last Example --first Robin --born 1980-01-31", "fills"])
def test_an_end_date_needs_a_start_date(site, pmp, command):
    code, _, err = pmp("history", *command.split(), "--as", "doctor", "--to-on", "2024-01-31")
    assert (code, "--from-on" in err) == (2, True)
