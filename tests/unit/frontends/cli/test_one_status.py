"""A submission has one status, and every channel tells it: the answer, the email and three commands."""

import asyncio
import json
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta
from pathlib import Path

import pytest
import time_machine

from handlers.context import ProgramSettings
from handlers.program.policy import Policy
from handlers.program.publishers import Publishers
from handlers.secrets import Vault
from messages.answer import Answer
from messages.codec import Limits
from messages.envelope import ASAP, Envelope
from notifier.render import Notice, build_preview
from tests.helpers.asap_writer import write_zero_report
from tests.helpers.databases import sqlite_store
from tests.helpers.people import example_renderer
from tests.helpers.pharmacy_files import CREATED, PHARMACY, as_test, dispensing, file
from tests.helpers.site import Counted
from tests.unit.frontends.cli.filled_store import Pmp
from workers.client import Publisher
from workers.consumer.attempt import Attempt
from workers.consumer.processor import Processor

NOW = CREATED + timedelta(hours=5)
WRONG = {"DSP09": "none"}


def zero(**numbers: str) -> bytes:
    """A zero report for the day before."""
    day = CREATED.date() - timedelta(days=1)
    return write_zero_report("4.2B", "Z1", CREATED, PHARMACY | numbers, begins_on=day, ends_on=day)


CASES = {
    "accepted": (file("T1", dispensing("1"), dispensing("2")), "accepted", None, "All 2 records were accepted."),
    "partly": (
        file("T1", dispensing("1"), dispensing("2", **WRONG)), "partly_accepted", "partly_stored",
        "1 of 2 records was rejected. Please correct and resubmit it.",
    ),
    "refused": (
        file("T1", dispensing("1", **WRONG), dispensing("2", **WRONG)), "refused", "nothing_stored",
        "2 of 2 records were rejected. Please correct and resubmit them.",
    ),
    "failed": (
        file("T1", dispensing("1"))[:-12], "refused", "file_failed",
        "The entire file was rejected, and no records were accepted. Please correct the errors and resubmit the entire file.",
    ),
    "no-file": (
        b"PK\x03\x04", "refused", "file_failed",
        "The entire file was rejected, and no records were accepted. Please correct the errors and resubmit the entire file.",
    ),
    "zero": (zero(), "accepted", None, "The zero report was accepted."),
    "zero-refused": (
        zero(PHA03="AB1234567"), "refused", "zero_report_refused",
        "The zero report was rejected. Please correct and resubmit it.",
    ),
    "test": (
        as_test(file("T1", dispensing("1"))), "accepted", "test_file",
        "This is a test file. It was validated, but no records were saved.",
    ),
}  # fmt: skip


@pytest.fixture(autouse=True)
def _on_the_day_of_the_files():
    with time_machine.travel(NOW.timestamp()):
        yield


async def handed_in(path: Path, body: bytes) -> None:
    """Bring the file to the workers, as a gateway publishes it."""
    programme = ProgramSettings(
        Policy(), Vault({}), ("a@example.org",), {"gateway": "files@example.org"},
        publishers=Publishers({"gateway": ("dispensation.*",)}),
    )  # fmt: skip
    kind = "dispensation.file_submitted"
    envelope = Envelope("m1", kind, "gateway", body, ASAP, reply_to="answers", file_name="week.dat")
    with ThreadPoolExecutor(1) as threads:
        async with sqlite_store(path) as store:
            await Processor(store, programme, lambda: NOW, threads, Limits()).process(Attempt([envelope], NOW))


@pytest.mark.long
@pytest.mark.parametrize(("body", "status", "code", "text"), CASES.values(), ids=CASES)
def test_every_channel_tells_the_same_status(
    site: Path, pmp: Pmp, monkeypatch: pytest.MonkeyPatch, body: bytes, status: str, code: str | None, text: str
) -> None:
    """What took effect is accepted, and nothing else is; the sender is told what to send again."""
    asyncio.run(handed_in(site, body))
    counted = Counted(site)
    answer = Answer.model_validate_json(counted.rows("SELECT facts FROM outbox WHERE channel = 'answer'")[0][0])
    assert (answer.status, answer.code, answer.is_final) == (status, code, True)
    assert answer.text == (text if code else None)
    assert answer.result is not None
    assert (answer.result["status"], answer.result["text"]) == (status, text)

    ((name, facts),) = counted.rows("SELECT name, facts FROM outbox WHERE channel = 'mail'")
    mail = build_preview(example_renderer().render(Notice(name, "files@example.org", "key", json.loads(facts), NOW)))
    assert told_by_mail(name, mail.subject, " ".join(mail.text.split())) == (status, code or "")

    (listed,) = json.loads(pmp("submissions", "list", "--json")[1])
    assert listed["status"] == status

    async def entered(self: Publisher) -> Publisher:
        return self

    async def answered(self: Publisher, *_: object, **__: object) -> Answer:
        return answer

    monkeypatch.setenv("PMP_AMQP_URL", "amqp://guest:guest@127.0.0.1:1/")
    monkeypatch.setattr(Publisher, "__aenter__", entered)
    monkeypatch.setattr(Publisher, "ask_body", answered)
    Path("week.dat").write_bytes(body)
    for command in ("submit", "check"):
        ended, out, _ = pmp(command, "week.dat")
        assert out.startswith(f"week.dat: {status.replace('_', ' ')}. {text}")
        assert ("Nothing was sent." in out) == (command == "check")
        assert ended == (0 if status == "accepted" else 1)
        assert json.loads(pmp(command, "week.dat", "--json")[1])["status"] == status


def told_by_mail(name: str, subject: str, text: str) -> tuple[str, str]:
    """What the reader of the email takes from it: status and code."""
    if name == "submission.zero_report":
        return "accepted", ""
    if name == "submission.failed":
        assert text.startswith("File rejected.")
        return "refused", "file_failed"
    if subject.startswith("Test file results"):
        assert "We checked your test file. Because it was a test, its records were not added" in text
        return "accepted", "test_file"
    codes = {
        "All 2 records were accepted.": "",
        "1 of 2 records was rejected. Please correct and resubmit it.": "partly_stored",
        "2 of 2 records were rejected. Please correct and resubmit them.": "nothing_stored",
        "The zero report was rejected. Please correct and resubmit it.": "zero_report_refused",
    }
    (code,) = [code for sentence, code in codes.items() if sentence in text]
    statuses = {"Accepted": "accepted", "Partially accepted": "partly_accepted", "Rejected": "refused"}
    return statuses[text.partition(".")[0]], code
