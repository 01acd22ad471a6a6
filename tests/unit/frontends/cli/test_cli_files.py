"""Files as they are handed in: gzipped where that is worth it, the same bytes each time, refused here when too large."""

import asyncio
import gzip
import json
import os
import signal
import stat
from pathlib import Path
from typing import Self
from unittest.mock import AsyncMock

import aio_pika
import pytest
from pydantic import JsonValue

from frontends.cli import main
from frontends.cli.program_staff.history import write_page
from frontends.cli.replies import print_reply
from frontends.command_support.files import Body, pack_file
from messages.answer import Answer
from messages.codec import Limits, decode
from messages.envelope import ASAP, Envelope
from messages.errors import BrokerAway, Malformed
from tests.unit.frontends.cli.filled_store import SAMPLES, Pmp
from workers.broker.channel import PublishingChannel
from workers.client import Publisher

SAMPLE = SAMPLES / "accepted.clean.version-5.0.dat"
MOST = 1024 * 1024


def test_a_large_file_is_gzipped_by_itself(tmp_path: Path) -> None:
    """From 64 KiB on; the same file gives the same bytes, or a repetition would be another message."""
    small, large = tmp_path / "small", tmp_path / "large"
    small.write_bytes(b"x" * 65535)
    large.write_bytes(b"x" * 65536)
    assert pack_file(small, use_gzip=None, bytes_max=MOST) == Body(small.read_bytes())
    body = pack_file(large, use_gzip=None, bytes_max=MOST)
    assert (body.content_encoding, gzip.decompress(body.wire)) == ("gzip", large.read_bytes())
    assert pack_file(large, use_gzip=None, bytes_max=MOST) == body
    assert pack_file(large, use_gzip=False, bytes_max=MOST) == Body(large.read_bytes())
    assert pack_file(small, use_gzip=True, bytes_max=MOST).content_encoding == "gzip"


@pytest.mark.parametrize("use_gzip", [None, True, False])
def test_a_gzipped_file_travels_as_it_is(tmp_path: Path, use_gzip: bool | None) -> None:
    """It is not packed twice, and the workers read what was in it."""
    file = tmp_path / "file.dat.gz"
    file.write_bytes(gzip.compress(SAMPLE.read_bytes()))
    body = pack_file(file, use_gzip=use_gzip, bytes_max=MOST)
    assert body == Body(file.read_bytes(), "gzip")
    envelope = Envelope(
        message_id="m", kind="dispensation.file_submitted", sender="s", body=body.wire, content_type=ASAP,
        content_encoding="gzip",
    )  # fmt: skip
    assert getattr(decode(envelope, Limits()), "body", None) == SAMPLE.read_bytes()


def test_a_file_that_the_workers_would_refuse_is_not_sent(tmp_path: Path) -> None:
    """Its size on the way counts, not its size here."""
    file = tmp_path / "file"
    file.write_bytes(b"x" * 5000)
    assert pack_file(file, use_gzip=True, bytes_max=1000).content_encoding == "gzip"
    with pytest.raises(Malformed, match="the limit is 1000"):
        pack_file(file, use_gzip=False, bytes_max=1000)


def test_check_reads_gzipped_files(site: Path, pmp: Pmp, tmp_path: Path) -> None:
    """What can be submitted can be checked; broken gzip is 1."""
    file = tmp_path / "file.gz"
    file.write_bytes(gzip.compress(SAMPLE.read_bytes()))
    assert pmp("check", str(file))[0] == 0
    file.write_bytes(file.read_bytes()[:-20])
    code, _, err = pmp("check", str(file))
    assert (code, "is incomplete" in err) == (1, True)
    file.write_bytes(b"\x1f\x8bnot gzip at all")
    assert pmp("check", str(file))[0] == 1


def test_a_file_without_end_is_refused(site: Path, pmp: Pmp) -> None:
    """A device is read up to the limit, and not until memory ends."""
    code, _, err = pmp("check", "/dev/zero")
    assert (code, "/dev/zero is larger than" in err) == (1, True)


def test_submit_names_a_missing_file_before_it_sends_one(site: Path, pmp: Pmp, monkeypatch: pytest.MonkeyPatch) -> None:
    """The broker is not even asked."""
    monkeypatch.setenv("PMP_AMQP_URL", "amqp://guest:guest@127.0.0.1:1/")
    code, _, err = pmp("submit", str(SAMPLE), "no-such-file")
    assert (code, "no-such-file cannot be read" in err) == (1, True)


def report(status: str, text: str = "All 3 records were accepted.") -> dict[str, JsonValue]:
    """A report as the workers send it, without counts and faults."""
    return {"version": "5.0", "transaction": "T1", "status": status, "text": text, "pharmacies": [], "faults": []}


class EndsAfter(Publisher):
    """A broker that is away once so many files were answered."""

    answered_max = 2

    async def __aenter__(self) -> Self:
        return self

    async def ask_body(self, kind: str, body: bytes, *, message_id: str, **more: object) -> Answer:
        type(self).answered_max -= 1
        if self.answered_max < 0:
            raise BrokerAway("RabbitMQ is away.")
        return Answer(status="accepted", message_id=message_id, kind=kind, result=report("accepted"))


@pytest.mark.parametrize(
    ("answered", "states"),
    [
        (0, ["unknown", "not_sent", "not_sent", "not_sent"]), (2, ["accepted", "accepted", "unknown", "not_sent"]),
        (3, ["accepted", "accepted", "accepted", "unknown"]),
    ],
)  # fmt: skip
def test_reports_received_before_the_broker_went_away_are_told(
    site: Path, pmp: Pmp, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, answered: int, states: list[str]
) -> None:
    """One document all the same: a report for each answered file, who may have arrived and as what, who was not sent."""
    monkeypatch.setenv("PMP_AMQP_URL", "amqp://guest:guest@127.0.0.1:1/")
    monkeypatch.setattr(EndsAfter, "answered_max", answered)
    monkeypatch.setattr("frontends.cli.senders.submit.Publisher", EndsAfter)
    files = [tmp_path / f"{name}.dat" for name in "abcd"]
    for file in files:
        file.write_bytes(SAMPLE.read_bytes())
    code, out, err = pmp("submit", *map(str, files), "--json")
    output = json.loads(out)
    assert (code, [one["status"] for one in output]) == (69, states)
    assert [(one["transaction"], one["result"]["transaction"]) for one in output[:answered]] == [
        ("T1", "T1")
    ] * answered
    assert [one["file_name"] for one in output[answered:]] == [file.name for file in files[answered:]]
    assert (
        f"{files[answered].name} may have been received. Resend it with --message-id {output[answered]['message_id']}"
        in err
    )
    assert ("Not sent: d.dat." in err) == (answered == 2)


class NeverAnswers(EndsAfter):
    """A broker that took the message, while somebody loses patience."""

    async def ask_body(self, kind: str, body: bytes, *, message_id: str, **more: object) -> Answer:
        signal.raise_signal(signal.SIGINT)
        await asyncio.Event().wait()
        raise AssertionError


@pytest.mark.parametrize(
    "argv", [["submit", str(SAMPLE), "b"], ["publish", "dispensation.file_submitted", str(SAMPLE), "--wait"]]
)
def test_ctrl_c_tells_under_which_id_it_can_be_repeated(
    site: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch, argv: list[str]
) -> None:
    """What was under way may have arrived; 130."""
    Path("b").write_bytes(SAMPLE.read_bytes())
    monkeypatch.setenv("PMP_AMQP_URL", "amqp://guest:guest@127.0.0.1:1/")
    for command in ("senders.submit", "senders.publish"):
        monkeypatch.setattr(f"frontends.cli.{command}.Publisher", NeverAnswers)
    with pytest.raises(SystemExit) as ended:
        main(argv)
    err = capsys.readouterr().err
    assert (ended.value.code, "may have been received. " in err) == (130, True)
    assert ("Not sent: b." in err) == (argv[0] == "submit")


async def test_a_name_that_is_no_utf_8_does_not_stop_a_file(monkeypatch: pytest.MonkeyPatch) -> None:
    """The disk takes any bytes for a name, AMQP does not."""
    published: list[aio_pika.Message] = []
    exchange = AsyncMock(publish=AsyncMock(side_effect=lambda message, *_, **__: published.append(message)))
    channel = AsyncMock(get_exchange=AsyncMock(return_value=exchange))
    monkeypatch.setattr(PublishingChannel, "open", AsyncMock(return_value=channel))
    publisher = Publisher("amqp://guest:guest@127.0.0.1:1/", app_id="test")
    await publisher.publish_body("k", b"", content_type=ASAP, message_id="m", file_name=os.fsdecode(b"week\xff.dat"))
    assert published[0].headers == {"file_name": "week?.dat"}


def test_a_broker_that_was_never_there_took_no_file(site: Path, pmp: Pmp, monkeypatch: pytest.MonkeyPatch) -> None:
    """One file is one object, and certainly not sent."""
    monkeypatch.setenv("PMP_AMQP_URL", "amqp://guest:guest@127.0.0.1:1/")
    code, out, _ = pmp("submit", str(SAMPLE), "--json")
    assert (code, json.loads(out)) == (69, {"status": "not_sent", "file_name": SAMPLE.name})


def test_a_file_that_is_too_large_stops_the_run_with_what_was_received(
    site: Path, pmp: Pmp, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """It is the input's fault, and the report before it is told."""
    monkeypatch.setenv("PMP_AMQP_URL", "amqp://guest:guest@127.0.0.1:1/")
    monkeypatch.setenv("PMP_FILE_BYTES_MAX", "10000")
    monkeypatch.setattr("frontends.cli.senders.submit.Publisher", EndsAfter)
    large = tmp_path / "large.dat"
    large.write_bytes(bytes(10_001))
    code, out, _ = pmp("submit", str(SAMPLE), str(large), "--no-gzip", "--json")
    first, second = json.loads(out)
    assert (code, first["status"], second) == (1, "accepted", {"status": "not_sent", "file_name": "large.dat"})


def test_a_refused_file_is_shown_with_its_report(site: Path, pmp: Pmp, monkeypatch: pytest.MonkeyPatch) -> None:
    """The status and what to do come first; in JSON it is the whole answer, with the report in it. The exit code is 1."""
    text = "The record was rejected. Please correct and resubmit it."

    async def refused(self: EndsAfter, kind: str, body: bytes, *, message_id: str, **more: object) -> Answer:
        result = report("refused", text)
        return Answer(status="refused", message_id="m", kind=kind, code="nothing_stored", text=text, result=result)

    monkeypatch.setenv("PMP_AMQP_URL", "amqp://guest:guest@127.0.0.1:1/")
    monkeypatch.setattr("frontends.cli.senders.submit.Publisher", EndsAfter)
    monkeypatch.setattr(EndsAfter, "ask_body", refused)
    code, out, _ = pmp("submit", str(SAMPLE))
    assert (code, out.splitlines()) == (1, [f"{SAMPLE.name}: refused. {text} (ASAP 5.0, transaction T1)"])
    code, out, _ = pmp("submit", str(SAMPLE), "--json")
    output = json.loads(out)
    assert (code, output["status"], output["code"], output["result"]["transaction"]) == (
        1,
        "refused",
        "nothing_stored",
        "T1",
    )


def test_a_record_s_verdict_is_no_report(capsys: pytest.CaptureFixture[str]) -> None:
    """A record in JSON is answered with a verdict and without counts (rule 45): the answer is shown as it is."""
    kind = "dispensation.record_submitted"
    print_reply("m1", Answer(status="accepted", message_id="m1", kind=kind, result={"verdict": "voided"}))
    assert capsys.readouterr().out == 'm1: accepted. {"verdict": "voided"}\n'


def test_only_its_owner_can_read_a_page_with_patient_data(tmp_path: Path) -> None:
    former = os.umask(0)
    try:
        write_page(tmp_path / "history.html", "Robin Example")
    finally:
        os.umask(former)
    assert stat.S_IMODE((tmp_path / "history.html").stat().st_mode) == 0o600


@pytest.mark.parametrize("command", [["submit"], ["publish", "dispensation.file_submitted", "--wait"]])
@pytest.mark.parametrize("silent_seconds", [0, 60])
def test_a_late_answer_is_announced(site, pmp, monkeypatch, command, silent_seconds):
    async def late(self, kind, body, *, message_id, **more):
        await asyncio.sleep(0.01)
        return Answer(status="accepted", message_id=message_id, kind=kind, result=report("accepted"))

    monkeypatch.setenv("PMP_AMQP_URL", "amqp://guest:guest@127.0.0.1:1/")
    monkeypatch.setattr("frontends.command_support.sending._SILENT_SECONDS", silent_seconds)
    monkeypatch.setattr(EndsAfter, "ask_body", late)
    for module in ("senders.submit", "senders.publish"):
        monkeypatch.setattr(f"frontends.cli.{module}.Publisher", EndsAfter)
    code, out, err = pmp(*command, str(SAMPLE), "--json")
    assert (code, "worker" in out) == (0, False)
    assert ("whether a worker and a relay are running" in err) == (silent_seconds == 0)
