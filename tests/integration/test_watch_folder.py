"""A pharmacy system writes files into a folder. Each one is sent once, and its report appears beside it."""

from __future__ import annotations

import asyncio
import os
import shutil
import time
from contextlib import suppress
from pathlib import Path

from tests.helpers.site import site_on, until
from workers._legacy import new_files
from workers.cli.senders.watch import send_new_files
from workers.client import Publisher
from workers.local.rabbitmq import Broker

SAMPLES = Path(__file__).parents[1] / "samples" / "asap"


def test_files_that_are_written_or_reported_are_left_alone(tmp_path: Path) -> None:
    """A file that changed after its report is sent again."""
    now = time.time()
    ages = {"a.dat": 60, "b.dat": 1, "c.dat": 60, "c.dat.report.txt": 30, "d.dat": 30, "d.dat.report.txt": 60}
    for name, age in {**ages, "e.dat.part": 60, ".hidden": 60}.items():
        (tmp_path / name).touch()
        os.utime(tmp_path / name, (now - age, now - age))
    assert [file.name for file in new_files(tmp_path, now)] == ["a.dat", "d.dat"]


async def test_each_file_is_sent_once_and_gets_its_report(
    rabbitmq: Broker, amqp_url: str, tmp_path: Path, monkeypatch
) -> None:
    """Also a file that cannot be used."""
    monkeypatch.setattr("workers.cli.senders.watch.SETTLED_SECONDS", 0)
    site = await site_on(rabbitmq, amqp_url, tmp_path).declared()
    folder = tmp_path / "outgoing"
    folder.mkdir()
    for sample, name in (
        ("accepted.clean.version-5.0.dat", "monday.dat"),
        ("failed.F01.no-asap-at-all.dat", "bad.dat"),
    ):
        shutil.copyfile(SAMPLES / sample, folder / name)
        os.utime(folder / name, (0, 0))
    try:
        await site.start("worker", "relay")
        async with Publisher(amqp_url, app_id="pmp-cli") as publisher:
            for _ in range(2):  # the second run finds nothing to do
                watching = asyncio.create_task(
                    send_new_files(folder, publisher, bytes_max=10_000_000, timeout_seconds=60)
                )
                await until(lambda: len(list(folder.glob("*.report.txt"))) == 2, "both files have a report")
                watching.cancel()
                with suppress(asyncio.CancelledError):
                    await watching
        assert site.counted.states() == {"done": 1, "refused": 1}
        assert (folder / "monday.dat.report.txt").read_text().startswith("monday.dat: accepted.")
        assert (folder / "bad.dat.report.txt").read_text().startswith("bad.dat: refused.")
    finally:
        await site.stop_all()
