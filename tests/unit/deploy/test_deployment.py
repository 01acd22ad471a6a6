"""The files with which a site is installed fit the code."""

from __future__ import annotations

import os
import re
import tomllib
from pathlib import Path

import pytest
import yaml
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name

from handlers.secrets import new_private_key
from tests.helpers.site import SEALING_KEY
from workers.settings import load_settings
from workers.settings.descriptions import described
from workers.settings.sources import strange

ROOT = Path(__file__).parents[3]
PINNED = re.compile(r"^([\w.-]+)==(\S+)", re.MULTILINE)


@pytest.fixture(autouse=True)
def _only_these_settings(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.chdir(tmp_path)
    for name in [name for name in os.environ if name.startswith("PMP_")]:
        monkeypatch.delenv(name)


def test_compose_sets_only_real_settings(monkeypatch: pytest.MonkeyPatch) -> None:
    """The values are accepted, too."""
    secrets = {"PASSWORD": "made-up", "SEALING_KEY": SEALING_KEY, "AUDIT_KEY": new_private_key().hex()}
    services = yaml.safe_load((ROOT / "compose.yaml").read_text())["services"]
    for name, value in services["pmp"]["environment"].items():
        monkeypatch.setenv(name, re.sub(r"\$\{(\w+):\?\}", lambda match: secrets[match[1]], value))
    assert strange(one.name for one in described(load_settings())) == []


def test_the_example_settings_are_accepted(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    """After the installer has put the keys in."""
    text = (ROOT / "deploy" / "pmp.toml").read_text()
    (tmp_path / "site.toml").write_text(re.sub("@[A-Z]+_KEY@", SEALING_KEY, text))
    made = re.findall(r"s#(@\w+@)#\$\(key\)#", (ROOT / "deploy" / "install").read_text())
    assert sorted(made) == sorted(re.findall("@[A-Z]+_KEY@", text)) == ["@AUDIT_KEY@", "@REPORT_KEY@", "@SEALING_KEY@"]
    monkeypatch.setenv("PMP_SETTINGS_FILE", str(tmp_path / "site.toml"))
    assert load_settings().publishers


def test_a_server_gets_the_versions_that_were_tested() -> None:
    """If this fails, run the command at the top of deploy/run.lock."""
    run, tested = (dict(PINNED.findall((ROOT / name).read_text())) for name in ("deploy/run.lock", "requirements.lock"))
    assert run.items() <= tested.items()
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
    needed = {canonicalize_name(Requirement(one).name) for one in project["dependencies"]}
    assert needed <= run.keys()
