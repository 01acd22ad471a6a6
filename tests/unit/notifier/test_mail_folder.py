"""Emails in a folder instead of a mail server."""

import asyncio
import os
import stat
from datetime import UTC, datetime
from pathlib import Path

import pytest

from notifier.folder import FolderTransport, read_folder
from notifier.render import Notice, Renderer, build_preview
from notifier.transport import Accepted, ServerMisconfigured, Temporary


async def nothing() -> None:
    """Do nothing before the content."""


async def test_a_mail_sent_twice_is_one_file(tmp_path: Path, renderer: Renderer) -> None:
    """The name of the file depends on the Message-ID."""
    mail = renderer.preview("account.locked")
    async with FolderTransport(tmp_path / "mails") as transport:
        outcomes = await asyncio.gather(*(transport.send(mail, nothing) for _ in range(10)))
    assert {type(outcome) for outcome in outcomes} == {Accepted}
    (file,) = (tmp_path / "mails").iterdir()
    assert file.read_bytes() == mail.content


async def test_only_the_owner_can_read_the_folder(tmp_path: Path, renderer: Renderer) -> None:
    """Emails contain names and links. The umask does not matter."""
    former = os.umask(0)
    try:
        async with FolderTransport(tmp_path / "mails") as transport:
            await transport.send(renderer.preview("account.locked"), nothing)
    finally:
        os.umask(former)
    (file,) = (tmp_path / "mails").iterdir()
    assert [stat.S_IMODE(one.stat().st_mode) for one in (file, tmp_path / "mails")] == [0o600, 0o700]


async def test_the_folder_can_be_read(tmp_path: Path, renderer: Renderer) -> None:
    """Newest last, with notice, recipient, subject and text."""
    template = renderer.template("account.locked")
    async with FolderTransport(tmp_path) as transport:
        for day in (2, 1):
            planned_at = datetime(2026, 1, day, tzinfo=UTC)
            notice = Notice(template.name, f"jörg{day}@example.org", "k", template.sample, planned_at)
            await transport.send(renderer.render(notice), nothing)
    first, last = read_folder(tmp_path)
    assert (first.to, last.to) == ("jörg1@example.org", "jörg2@example.org")
    assert last.notice == "account.locked"
    assert last.subject == "Your account has been locked for 10 minutes"
    assert "Hello Robin Alvarez," in last.text


@pytest.mark.parametrize(
    "address", ["=?utf-8?q?a=0D=0ABcc=3A_z?=@example.org", "=?utf-8?q?kim?=@example.org", "a=b?c@example.org"]
)
async def test_a_recipient_is_shown_as_it_was_written(tmp_path: Path, renderer: Renderer, address: str) -> None:
    template = renderer.template("account.locked")
    mail = renderer.render(Notice(template.name, address, "k", template.sample, datetime(2026, 1, 1, tzinfo=UTC)))
    await FolderTransport(tmp_path).send(mail, nothing)
    assert [stored.to for stored in read_folder(tmp_path)] == [build_preview(mail).to] == [address]


def test_no_folder_is_an_empty_list(tmp_path: Path) -> None:
    assert read_folder(tmp_path / "nowhere") == []


async def test_before_final_runs_before_the_file_exists(tmp_path: Path, renderer: Renderer) -> None:
    """If it fails, there is no file."""

    async def fails() -> None:
        assert list(tmp_path.iterdir()) == []
        raise LookupError

    async with FolderTransport(tmp_path) as transport:
        with pytest.raises(LookupError):
            await transport.send(renderer.preview("account.locked"), fails)
    assert list(tmp_path.iterdir()) == []


async def test_a_folder_that_cannot_be_written_is_temporary(tmp_path: Path, renderer: Renderer) -> None:
    """The disk may work again later. No part of a file remains."""
    (tmp_path / "file").write_text("in the way")
    async with FolderTransport(tmp_path / "file") as transport:
        assert isinstance(await transport.send(renderer.preview("account.locked"), nothing), Temporary)
        assert isinstance(await transport.probe(), ServerMisconfigured)
    async with FolderTransport(tmp_path / "new") as transport:
        assert await transport.probe() is None


async def test_a_mail_is_on_the_disk_before_it_counts_as_sent(
    tmp_path: Path, renderer: Renderer, monkeypatch: pytest.MonkeyPatch
) -> None:
    """First the content, then the name in the folder. So a power failure loses neither."""
    forced: list[str] = []
    real = os.fsync

    def fsync(handle: int) -> None:
        forced.append(Path(f"/proc/self/fd/{handle}").resolve().suffix)
        real(handle)

    monkeypatch.setattr(os, "fsync", fsync)
    async with FolderTransport(tmp_path) as transport:
        assert isinstance(await transport.send(renderer.preview("account.locked"), nothing), Accepted)
    assert forced == [".part", ""]


@pytest.mark.parametrize("saved_order", ["ab", "ba"])
def test_emails_of_one_second_are_read_in_the_order_of_saving(tmp_path: Path, renderer: Renderer, saved_order) -> None:
    content = renderer.preview("account.locked").content
    for saved_at, name in enumerate(saved_order):
        file = tmp_path / f"{name}.eml"
        file.write_bytes(content)
        os.utime(file, (saved_at, saved_at))
    assert "".join(mail.id for mail in read_folder(tmp_path)) == saved_order
