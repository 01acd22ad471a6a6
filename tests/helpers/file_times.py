"""Add ``pytest --file-times``, which prints each file's total time, so that the suite's growth has a name."""

from collections import Counter

import pytest


def pytest_addoption(parser):
    parser.addoption("--file-times", action="store_true", help="list the files that took a second or more")


def pytest_terminal_summary(terminalreporter, config):
    if not config.getoption("file_times"):
        return
    seconds_by_file = Counter()
    for reports in terminalreporter.stats.values():
        for report in reports:
            if isinstance(report, pytest.TestReport):
                seconds_by_file[report.fspath] += report.duration
    terminalreporter.section("time of each file, slowest last")
    for file, seconds in reversed(seconds_by_file.most_common()):
        if seconds >= 1:
            terminalreporter.line(f"{seconds:5.0f}s {file}")
