"""Provide a site on which commands run."""

import json
import os
from collections.abc import Iterator
from pathlib import Path

import pytest
import structlog

from frontends.cli import main
from tests.helpers.site import AUDIT_KEYS, SEALING_KEY
from tests.unit.frontends.cli.filled_store import Pmp, fill, in_store


@pytest.fixture
def site(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Path]:
    """Set up a site without a broker. Reset the logging at the end."""
    monkeypatch.chdir(tmp_path)
    for name in [name for name in os.environ if name.startswith("PMP_")]:
        monkeypatch.delenv(name)
    monkeypatch.setenv("PMP_STORE", str(tmp_path / "pmp.db"))
    monkeypatch.setenv("PMP_MAIL_FOLDER", str(tmp_path / "mail"))
    monkeypatch.setenv("PMP_OPERATOR", "grace")
    monkeypatch.setattr("workers.scheduler.scheduler.log", structlog.get_logger("pmp.scheduler"))
    yield tmp_path / "pmp.db"
    structlog.reset_defaults()


@pytest.fixture
def site_keys(site: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Give the site the keys without which no process starts."""
    monkeypatch.setenv("PMP_AUDIT_KEYS", json.dumps(AUDIT_KEYS))
    monkeypatch.setenv("PMP_SEALING_KEYS", json.dumps({"k1": SEALING_KEY}))


@pytest.fixture
def store(site: Path) -> Path:
    """Return a store with one message in every state."""
    in_store(site, fill)
    return site


@pytest.fixture
def pmp(capsys: pytest.CaptureFixture[str]) -> Pmp:
    """Return a function that runs a command. It returns the exit code, the output and the errors."""

    def run(*argv: str) -> tuple[int, str, str]:
        capsys.readouterr()
        code = main(argv)
        return code, *capsys.readouterr()

    return run
