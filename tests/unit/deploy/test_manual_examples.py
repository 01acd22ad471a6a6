"""Every example of a setting in the manual works when it is pasted into the installed file."""

import re
import tomllib
from datetime import UTC, datetime
from pathlib import Path

import pytest

from handlers.program.policy import Policy
from handlers.program.roles import list_role_warnings, load_roles
from tests.helpers.site import SEALING_KEY
from workers.settings import Settings, load_settings
from workers.settings.sources import read_file
from workers.settings.warnings import list_ineffective_settings

ROOT = Path(__file__).parents[3]
LATER = datetime(2100, 1, 1, tzinfo=UTC)  # No example's date is in the future then.
TUTORIAL = ROOT / "docs" / "adding-a-message.md"  # Its examples are no settings, and have their own test.
MANUAL = "\n".join(page.read_text() for page in sorted((ROOT / "docs").rglob("*.md")) if page != TUTORIAL)
BLOCKS = re.findall(r"^```toml\n(.*?)^```", MANUAL, re.DOTALL | re.MULTILINE)
LINES = sorted(set(re.findall(r"`([a-z_]+(?:\.[a-z_]+)* = [^`]+)`", MANUAL)))
ALREADY_SET = {"administrators", "amqp_url", "management_url", "store", "sealing_keys", "transport"}
"""The installed file has these. The manual says to change their values."""
FILES_BY_TABLE = {"portal_ehrs": "portal.toml", "sftp_clients": "sftp.toml"}


def _first_name(example):
    return re.search(r"^\[?(\w+)", example, re.MULTILINE)[1]


def _select(examples, names):
    return [pytest.param(example, id=_first_name(example)) for example in examples if _first_name(example) in names]


def _read_installed(name):
    return re.sub("@[A-Z_]+_KEY@", SEALING_KEY, (ROOT / "deploy" / name).read_text())


def _fill_in(example):
    return example.replace("NEW KEY", "…").replace('"…"', f'"{SEALING_KEY}"').replace("AAAA…", "AAAA")


def _paste_above_first_heading(example, text):
    position = re.search(r"^\[|\Z", text, re.MULTILINE).start()
    return f"{text[:position]}\n{example}\n{text[position:]}"


def _contains(table, part):
    return all(
        _contains(table[name], value) if isinstance(value, dict) else table[name] == value
        for name, value in part.items()
    )


@pytest.fixture
def check(tmp_path, monkeypatch):
    """Provide a function that asserts that a file is accepted without a warning, and has the values of an example."""

    def check_file(text, example):
        file = tmp_path / "site.toml"
        file.write_text(text)
        monkeypatch.setenv("PMP_SETTINGS_FILE", str(file))
        assert list_ineffective_settings(load_settings(), LATER) == []
        assert _contains(read_file(file), tomllib.loads(example))

    return check_file


@pytest.mark.parametrize("example", _select([*BLOCKS, *LINES], Settings.model_fields))
def test_an_example_works_above_the_first_heading(check, example):
    example = _fill_in(example)
    installed = _read_installed(FILES_BY_TABLE.get(_first_name(example), "pmp.toml"))
    for name in ALREADY_SET & tomllib.loads(example).keys():
        installed = re.sub(rf"^{name} = .*", "", installed, flags=re.MULTILINE)

    check(_paste_above_first_heading(example, installed), example)


@pytest.mark.parametrize("example", _select(BLOCKS, {"publishers", "programme"}))
def test_an_example_with_a_heading_also_works_at_the_end(check, example):
    check(_read_installed("pmp.toml") + example, example)


@pytest.mark.parametrize("line", _select(LINES, Policy.model_fields))
def test_a_program_setting_works_at_the_end(check, line):
    check(_read_installed("pmp.toml") + line, f"[programme]\n{line}")


def test_the_examples_in_the_file_itself_work(check):
    text = re.sub(r"^# (?=\w+ = )", "", _read_installed("pmp.toml"), flags=re.MULTILINE)

    check(text, 'transport = "smtp"\nprogramme.alert_daily_mme = 90')


def test_a_heading_works_in_a_file_that_an_earlier_release_installed(check):
    text = 'programme.state = "CT"\n[publishers]\nportal = ["*"]\n[programme]\nfigures_page = true\n'

    check(text, '[programme]\nstate = "CT"\nfigures_page = true')


def test_the_examples_of_the_roles_file_work_together(tmp_path):
    file = tmp_path / "roles.toml"
    file.write_text("".join(block for block in BLOCKS if _first_name(block) in {"role", "profile"}))

    roles = load_roles(file)

    assert (roles.named("Pharmacist").delegates, roles.named("Board Investigator").profile) == (True, "agency")
    assert list_role_warnings(file) == []


def test_only_column_mappings_are_left_out():
    others = {_first_name(block) for block in BLOCKS} - Settings.model_fields.keys() - {"role", "profile"}

    assert others == {"columns", "date_format"}
