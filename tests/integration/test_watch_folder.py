"""A pharmacy system writes files into a folder. Each one is sent once, and its report appears beside it."""

import asyncio
import os
import shutil
from contextlib import suppress
from pathlib import Path

from frontends.cli.senders.watch import send_new_files
from frontends.local.rabbitmq import Broker
from tests.helpers.site import site_on, until
from workers.client import Publisher

SAMPLES = Path(__file__).parents[1] / "samples" / "asap"


async def test_each_file_is_sent_once_and_gets_its_report(
    rabbitmq: Broker, amqp_url: str, tmp_path: Path, monkeypatch
) -> None:
    """Also a file that cannot be used."""
    monkeypatch.setattr("frontends.cli.senders.watch.SETTLED_SECONDS", 0)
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
