"""The files with which a site is installed fit the code."""

import os
import re
import tomllib
from pathlib import Path

import pytest
import yaml
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name

from frontends.local.rabbitmq import IMAGE
from frontends.servers.portal import portal_settings, refuse_unsafe_portal
from handlers.secrets import new_private_key
from messages.errors import Misconfigured
from messages.sealing_key import SealingKey
from tests.helpers.site import SEALING_KEY
from workers.settings import load_settings
from workers.settings.descriptions import describe_settings
from workers.settings.sources import warn_of_unknown_variables

ROOT = Path(__file__).parents[3]
PINNED = re.compile(r"^([\w.-]+)==(\S+)", re.MULTILINE)


@pytest.fixture(autouse=True)
def _only_these_settings(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.chdir(tmp_path)
    for name in [name for name in os.environ if name.startswith("PMP_")]:
        monkeypatch.delenv(name)


@pytest.mark.parametrize("service", ["pmp", "portal", "sftp"])
def test_compose_sets_only_real_settings(monkeypatch: pytest.MonkeyPatch, service: str) -> None:
    """The values are accepted, too."""
    secrets = {"PASSWORD": "made-up", "SEALING_KEY": SEALING_KEY, "AUDIT_KEY": new_private_key().hex()}
    services = yaml.safe_load((ROOT / "compose.yaml").read_text())["services"]
    for name, value in services[service]["environment"].items():
        monkeypatch.setenv(name, re.sub(r"\$\{(\w+):\?\}", lambda match: secrets[match[1]], value))
    assert warn_of_unknown_variables(one.name for one in describe_settings(load_settings())) == []
    if service == "portal":
        refuse_unsafe_portal(load_settings())


def test_compose_builds_its_image_once_and_pins_the_broker():
    services = yaml.safe_load((ROOT / "compose.yaml").read_text())["services"]
    assert [name for name, service in services.items() if "build" in service] == ["topology"]
    assert {service["pull_policy"] for service in services.values() if service["image"] == "pmp"} == {"never"}
    assert services["pmp"]["environment"] == services["topology"]["environment"]
    assert services["rabbitmq"]["image"].endswith(f"/{IMAGE}")
    assert (ROOT / ".dockerignore").read_text().startswith("*\n")


def test_the_portal_starts_with_its_example_settings_and_the_public_key_alone(monkeypatch):
    monkeypatch.setenv("PMP_SETTINGS_FILE", str(ROOT / "deploy" / "portal.toml"))
    with pytest.raises(Misconfigured, match="PMP_PORTAL_SEALING_KEY"):
        portal_settings(load_settings())
    settings = load_settings(portal_sealing_key=f"k1 {'A' * 43}=")
    refuse_unsafe_portal(settings)
    assert portal_settings(settings).sealing_key == SealingKey("k1", bytes(32))


@pytest.mark.parametrize(
    ("changed", "named"),
    [
        ({"portal_listen": ""}, "PMP_PORTAL_LISTEN"),
        ({"portal_listen": "0.0.0.0:443"}, "PMP_PORTAL_CERTIFICATE"),
        ({"portal_url": "http://pmp.example.org"}, "https://"),
        ({"portal_url": "https://example.org/pmp"}, "must not include a path"),
        ({"programme": {"second_factor_required": False}}, "SECOND_FACTOR_REQUIRED"),
    ],
)
def test_other_machines_reach_the_portal_only_with_tls_and_a_second_factor(monkeypatch, changed, named):
    monkeypatch.setenv("PMP_SETTINGS_FILE", str(ROOT / "deploy" / "portal.toml"))
    with pytest.raises(Misconfigured, match=named):
        refuse_unsafe_portal(load_settings(**changed))


def test_the_example_settings_of_sftp_are_accepted_also_with_a_key_client(monkeypatch, tmp_path):
    text = (ROOT / "deploy" / "sftp.toml").read_text()
    (tmp_path / "sftp.toml").write_text(re.sub(r"(?m)^# (?=\[|\w+ = )", "", text))
    monkeypatch.setenv("PMP_SETTINGS_FILE", str(tmp_path / "sftp.toml"))
    settings = load_settings()
    assert (settings.sftp_listen, settings.sftp_clients["elm"].user) == ("0.0.0.0:22", "elm")


def test_the_example_settings_are_accepted(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    """After the installer has put the keys in."""
    text = (ROOT / "deploy" / "pmp.toml").read_text()
    (tmp_path / "site.toml").write_text(re.sub("@[A-Z]+_KEY@", SEALING_KEY, text))
    made = re.findall(r"s#(@\w+@)#\$\(key\)#", (ROOT / "deploy" / "install").read_text())
    assert sorted(made) == sorted(re.findall("@[A-Z]+_KEY@", text)) == ["@AUDIT_KEY@", "@REPORT_KEY@", "@SEALING_KEY@"]
    monkeypatch.setenv("PMP_SETTINGS_FILE", str(tmp_path / "site.toml"))
    assert load_settings().publishers
    assert load_settings().programme.merge_same_patients


def test_a_server_gets_the_versions_that_were_tested() -> None:
    """If this fails, run the command at the top of deploy/run.lock."""
    run, tested = (dict(PINNED.findall((ROOT / name).read_text())) for name in ("deploy/run.lock", "requirements.lock"))
    assert run.items() <= tested.items()
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
    needed = {canonicalize_name(Requirement(one).name) for one in project["dependencies"]}
    assert needed <= run.keys()
