"""A log shows an import's progress and remaining time from its first second."""

import io
from types import SimpleNamespace

import pytest

from frontends.cli.importing import progress
from frontends.cli.output import ProgressBar, progress_bar
from frontends.command_support.terminal import print_stderr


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


def test_the_rows_that_a_resumed_import_passes_over_do_not_shorten_the_remaining_time(clock, capsys):
    reading = progress.ReadingProgress("Importing fills", 1000, ProgressBar())
    for clock.seconds, bytes_read in ((30, 500), (60, 550)):
        reading.update(bytes_read, bytes_read)
    assert capsys.readouterr().err.splitlines()[-1] == "Importing fills, 55%: 550 rows read, about 4 min remaining"


def test_a_notice_on_a_terminal_is_not_printed_into_the_bar(monkeypatch):
    terminal = io.StringIO()
    terminal.isatty = lambda: True
    monkeypatch.setattr("sys.stderr", terminal)
    monkeypatch.setenv("TERM", "xterm")
    with progress_bar("Importing fills", 1000):
        print_stderr("No reply yet.")
    assert "\x1b[2KNo reply yet.\n" in terminal.getvalue()  # The escape sequence erases the bar's line.


def test_the_check_before_an_import_shows_its_progress_too(clock, capsys, tmp_path):
    file = tmp_path / "fills.csv"
    file.write_bytes(b"row\n" * 10_000)
    stream = io.BytesIO(file.read_bytes())
    for _ in progress.watch_survey(file, stream, stream, quiet=False):
        clock.seconds = 7
    assert capsys.readouterr().err == "Checking the file, 50%: 5,000 rows read, about 7 s remaining\n"
