"""A log shows an import's progress and remaining time from its first second."""

import io
from types import SimpleNamespace

import pytest

from workers.cli.importing import progress
from workers.cli.output import ProgressBar


@pytest.fixture
def clock(monkeypatch):
    clock = SimpleNamespace(seconds=0)
    monkeypatch.setattr(progress, "time", SimpleNamespace(monotonic=lambda: clock.seconds))
    return clock


def test_a_log_gets_a_line_after_a_second_and_then_every_half_minute(clock, capsys):
    reading = progress.ReadingProgress("Importing fills", 1000, ProgressBar())
    for clock.seconds, bytes_read in ((0.5, 5), (1, 10), (30, 300), (50, 500), (100, 1000)):
        reading.update(bytes_read, bytes_read * 10)
    assert capsys.readouterr().err.splitlines() == [
        "Importing fills, 1%: 100 rows read, about 1 min remaining",
        "Importing fills, 50%: 5,000 rows read, about 50 s remaining",
    ]


def test_the_check_before_an_import_shows_its_progress_too(clock, capsys, tmp_path):
    file = tmp_path / "fills.csv"
    file.write_bytes(b"row\n" * 10_000)
    stream = io.BytesIO(file.read_bytes())
    for _ in progress.watch_survey(file, stream, stream, quiet=False):
        clock.seconds = 7
    assert capsys.readouterr().err == "Checking the file, 50%: 5,000 rows read, about 7 s remaining\n"
