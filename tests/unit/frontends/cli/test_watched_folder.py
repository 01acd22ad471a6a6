"""A watched folder goes by content. The times of its files are another machine's."""

import asyncio
import os
import time
from contextlib import suppress
from itertools import pairwise
from types import SimpleNamespace

import pytest

from frontends.cli.senders import watch
from frontends.cli.senders.watched_folder import WatchedFolder, write_report
from messages.answer import Answer
from messages.errors import BrokerAway
from messages.files.uploads import derive_message_id


def put(file, content, changed_at=0):
    file.parent.mkdir(exist_ok=True)
    file.write_text(content)
    os.utime(file, (changed_at, changed_at))


def settled(folder):
    watched = WatchedFolder(folder, "CT")
    assert watched.look(0).new == []
    return watched.look(5)


@pytest.mark.parametrize("changed_at", [0, time.time() + 5 * 3600], ids=["long ago", "ahead"])
def test_new_content_is_found_once_whatever_its_time(tmp_path, changed_at):
    for content, is_new in (("first", True), ("first", False), ("other", True), ("other", False)):
        put(tmp_path / "daily.dat", content, changed_at)
        new = settled(tmp_path).new
        assert len(new) == is_new
        for version in new:
            write_report(version, "accepted\n")


def test_a_file_that_grows_under_an_old_time_waits(tmp_path):
    watched = WatchedFolder(tmp_path, "CT")
    for step in range(3):
        put(tmp_path / "a.dat", "x" * step)
        assert watched.look(step * 10).new == []
    assert len(watched.look(25).new) == 1


def test_each_skipped_entry_has_its_reason(tmp_path):
    reasons = dict.fromkeys(("x.dat.up", "X.UP", "X.TMP", "x.crdownload", "ct/y.filepart"), "unfinished")
    reasons |= dict.fromkeys(("Thumbs.db", "desktop.ini", ".DS_Store"), "system file")
    for name in (*reasons, "ct/a.dat", "ct/CT/b.dat", "NY/c.dat"):
        put(tmp_path / name, "x")
    (tmp_path / "link.dat").symlink_to(tmp_path / "NY/c.dat")
    os.mkfifo(tmp_path / "pipe")
    reasons |= {"NY": "folder", "ct/CT": "folder", "link.dat": "link", "pipe": "not a regular"}
    look = settled(tmp_path)
    assert [one.file for one in look.new] == [tmp_path / "ct/a.dat"]
    assert look.skipped.keys() == {tmp_path / name for name in reasons}
    assert all(why in look.skipped[tmp_path / name] for name, why in reasons.items())


async def test_trouble_is_said_once_and_no_old_report_stands_for_new_content(tmp_path, monkeypatch, capsys):
    put(tmp_path / "x.UP", "half")
    put(tmp_path / "daily.dat", "first")
    write_report(settled(tmp_path).new[0], "accepted\n")
    put(tmp_path / "daily.dat", "second")
    report, ids, answered = tmp_path / "daily.dat.report.txt", [], asyncio.Event()

    class AwayAtFirst:
        async def ask_body(self, kind, body, *, message_id, **_):
            assert (body, report.exists()) == (b"second", False)
            ids.append(message_id)
            if len(ids) < 4:
                raise BrokerAway("RabbitMQ is away.")
            answered.set()
            return Answer(message_id=message_id, kind=kind, status="refused")

    monkeypatch.setattr(watch, "SETTLED_SECONDS", 0)
    monkeypatch.setattr(watch, "_LOOK_SECONDS", 0)
    watching = asyncio.create_task(watch.send_new_files(tmp_path, AwayAtFirst(), bytes_max=99, timeout_seconds=1))
    await asyncio.wait_for(answered.wait(), 30)
    watching.cancel()
    with suppress(asyncio.CancelledError):
        await watching
    said = capsys.readouterr().err
    assert (said.count("x.UP was skipped"), said.count("was not sent"), len(set(ids))) == (1, 1, 1)
    assert report.read_text().startswith("daily.dat: refused")


class Answering:
    """Stands for the publisher. Without a status, the answer is lost."""

    def __init__(self, folder):
        self.folder, self.ids = folder, []

    async def run_once(self, status):
        self.status = status
        for version in settled(self.folder).new:
            await watch._try_send(version, self, bytes_max=99, timeout_seconds=1)

    async def ask_body(self, kind, body, *, message_id, **_):
        self.ids.append(message_id)
        if self.status is None:
            raise BrokerAway("RabbitMQ is away.")
        return Answer(message_id=message_id, kind=kind, status=self.status)


@pytest.mark.parametrize("status", ["refused", "partly_accepted", "failed"])
@pytest.mark.parametrize("how", ["delete the report", "write the file again", "delete both"])
async def test_a_file_that_was_not_taken_is_sent_again_as_one_new_message(tmp_path, status, how):
    file, report, publisher = tmp_path / "a.dat", tmp_path / "a.dat.report.txt", Answering(tmp_path)
    put(file, "first")
    for answer in (None, status, status):
        await publisher.run_once(answer)
    assert publisher.ids == [derive_message_id("a.dat", b"first")] * 2, "Release 0.4.0 may have sent it."

    reported_at = report.stat().st_ctime_ns
    if how != "write the file again":
        report.unlink()
    if how == "delete both":
        file.unlink()
        await publisher.run_once(None)
    while how != "delete the report" and not (file.exists() and file.stat().st_ctime_ns > reported_at):
        put(file, "first")
    for answer in (None, "accepted", "accepted"):
        await publisher.run_once(answer)

    _, first, lost, again = publisher.ids
    assert first != lost == again
    assert {path.name for path in tmp_path.iterdir()} == {"a.dat", "a.dat.report.txt", ".pmp-sent"}


async def test_a_deferred_file_is_explained_once_and_sent_again_at_growing_intervals(tmp_path, monkeypatch, capsys):
    put(tmp_path / "a.dat", "first")
    watched, publisher, sent_at = WatchedFolder(tmp_path, "CT"), Answering(tmp_path), []
    for now in range(0, 5 * 3600, 300):
        monkeypatch.setattr(watch, "time", SimpleNamespace(monotonic=lambda now=now: now))
        publisher.status = "waiting" if now < 4 * 3600 else "accepted"
        for version in watched.look(now).new:
            sent_at.append(now)
            await watch._try_send(version, publisher, bytes_max=99, timeout_seconds=1)
    pauses = [later - earlier for earlier, later in pairwise(sent_at)]
    assert (pauses[0], pauses[-1], pauses) == (300, 3600, sorted(pauses))
    assert (capsys.readouterr().out.count("waiting"), len(set(publisher.ids))) == (1, 1)
    assert (tmp_path / "a.dat.report.txt").read_text().startswith("a.dat: accepted")
