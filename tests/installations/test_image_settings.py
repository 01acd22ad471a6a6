"""In the container image, the settings file wins over the image's defaults, but a released volume is never abandoned."""

import asyncio
import json
import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

from messages.errors import Misconfigured
from tests.helpers.databases import create_tables
from tests.helpers.forked import run_pmp
from tests.helpers.looking import read_rows
from tests.helpers.repository import ROOT
from tests.helpers.servers import fresh_database
from tests.releases.stores.copies import HERE, restore
from workers.settings import load_settings
from workers.settings.descriptions import describe_database, describe_settings
from workers.settings.overrides import list_overridden_settings
from workers.settings.warnings import list_warnings

POSTGRES = "postgresql://pmp:made-up-secret@localhost/pmp"


@pytest.fixture
def volume(tmp_path, monkeypatch):
    """Set the Containerfile's variables, with an empty folder for /data, and name an empty settings file."""
    volume = tmp_path / "data"
    volume.mkdir()
    monkeypatch.chdir(volume)
    for name in [name for name in os.environ if name.startswith("PMP_")]:
        monkeypatch.delenv(name)
    (variables,) = re.findall("^ENV (.*)", (ROOT / "Containerfile").read_text(), re.MULTILINE)
    for name, value in re.findall(r"(PMP_\w+)=(\S+)", variables):
        monkeypatch.setenv(name, value.replace("/data", str(volume)))
    monkeypatch.setenv("PMP_SETTINGS_FILE", str(tmp_path / "site.toml"))
    write_settings("")
    return volume


def write_settings(text):
    Path(os.environ["PMP_SETTINGS_FILE"]).write_text(text)


def database_warnings():
    return [warning for warning in list_warnings(load_settings()) if "settings file" in warning]


def test_without_settings_the_volume_has_the_database_and_the_emails(volume):
    settings = load_settings()
    assert describe_database(settings) == str(volume / "pmp.db")
    assert (settings.mail_folder, settings.operator) == (volume / "mail", "container")
    assert database_warnings() == []


@pytest.mark.parametrize("store", [POSTGRES, "/elsewhere/site.db"])
def test_the_file_wins_over_the_defaults(volume, store):
    (volume / "pmp.db").touch()  # An empty file has nothing to lose.
    write_settings(f'store = "{store}"\nmail_folder = "/elsewhere/mail"\noperator = "grace"')
    settings = load_settings()
    assert settings.store.get_secret_value() == store
    assert (settings.mail_folder, settings.operator) == (Path("/elsewhere/mail"), "grace")
    assert "made-up-secret" not in describe_database(settings)
    assert database_warnings() == list_overridden_settings() == []


def test_the_volumes_database_stays_in_use_until_it_is_moved_to_the_files_path(volume, tmp_path):
    database = create_tables(volume / "pmp.db")
    write_settings(f'store = "{tmp_path}/site.db"')
    (shown,) = [row for row in describe_settings(load_settings()) if row.name == "PMP_STORE"]
    assert (shown.value, shown.source) == (str(database), "default")
    (warning,) = database_warnings()
    assert str(database) in warning
    assert list_overridden_settings() == [warning]

    database.rename(tmp_path / "site.db")
    assert describe_database(load_settings()) == f"{tmp_path}/site.db"
    assert database_warnings() == []


def test_the_volumes_mail_folder_stays_in_use_until_the_files_is_writable(volume, tmp_path):
    obstacle = tmp_path / "server"
    obstacle.touch()
    line = f'mail_folder = "{obstacle}/mail"'
    write_settings(line)
    assert load_settings().mail_folder == obstacle / "mail"  # A new volume has no folder to keep.

    (volume / "mail").mkdir()
    (shown,) = [row for row in describe_settings(load_settings()) if row.name == "PMP_MAIL_FOLDER"]
    assert (shown.value, shown.source) == (str(volume / "mail"), "default")
    (warning,) = list_overridden_settings()
    assert f"{volume}/mail stays in use" in warning
    assert warning in list_warnings(load_settings())

    write_settings(f'{line}\ntransport = "smtp"')
    assert list_overridden_settings() == []

    write_settings(line)
    obstacle.unlink()
    assert load_settings().mail_folder == obstacle / "mail"
    assert list_overridden_settings() == []


def test_another_spelling_of_the_volumes_database_is_no_conflict(volume):
    create_tables(volume / "pmp.db")
    write_settings('store = "pmp.db"')
    assert database_warnings() == []


def test_a_damaged_database_is_not_taken_for_a_moved_one(volume):
    (volume / "pmp.db").write_bytes(b"damaged" * 1000)
    write_settings(f'store = "{POSTGRES}"')
    with pytest.raises(Misconfigured, match="pmp move") as raised:
        load_settings()
    assert "made-up-secret" not in str(raised.value)


def test_a_variable_still_chooses_the_database_but_with_a_warning(volume, monkeypatch):
    create_tables(volume / "pmp.db")
    write_settings(f'store = "{POSTGRES}"')
    monkeypatch.setenv("PMP_STORE", "/elsewhere/site.db")
    assert describe_database(load_settings()) == "/elsewhere/site.db"
    (warning,) = database_warnings()
    assert "PMP_STORE overrides" in warning

    monkeypatch.setenv("PMP_STORE", POSTGRES)
    assert database_warnings() == []


@pytest.mark.long
@pytest.mark.parametrize(
    ("line", "variable", "same", "different"),
    [
        ("smtp_port = 2525", "PMP_SMTP_PORT", "2525", "25"),
        ('smtp_password = "made-up-secret"', "PMP_SMTP_PASSWORD", "made-up-secret", "other-secret"),
        ('on_call = ["a@example.org"]', "PMP_ON_CALL", '["a@example.org"]', "[]"),
        ("[programme]\npassword_days = 60", "PMP_PROGRAMME__PASSWORD_DAYS", "60", "90"),
        ('[publishers]\nportal = ["*"]', "PMP_PUBLISHERS", '{"portal": ["*"], "gateway": ["*"]}', '{"portal": []}'),
    ],
)
def test_a_variable_is_reported_only_if_it_changes_the_files_value(
    volume, monkeypatch, line, variable, same, different
):
    write_settings(line)
    monkeypatch.setenv("PMP_SMTP_HOST", "mail.example.org")  # The file does not have this setting.
    monkeypatch.setenv(variable, same)
    assert list_overridden_settings() == []
    monkeypatch.setenv(variable, different)
    (warning,) = list_overridden_settings()
    assert variable in warning
    assert "secret" not in warning
    assert database_warnings() == []


async def test_the_doctor_reports_an_override_of_an_invalid_value(volume):
    write_settings('smtp_port = "twenty-five"')
    _, _, errors = await run_pmp(["doctor"], os.environ | {"PMP_SMTP_PORT": "25"}, cwd=volume)
    assert "PMP_SMTP_PORT overrides" in errors


def test_the_printed_command_moves_a_released_volume_to_postgresql(volume, postgres, monkeypatch):
    released = json.loads((HERE / "settings.json").read_text())
    monkeypatch.setenv("PMP_AUDIT_KEY", released["audit_key"])
    monkeypatch.setenv("PMP_SEALING_KEYS", json.dumps(released["sealing_keys"]))
    monkeypatch.setenv("PATH", f"{Path(sys.executable).parent}:{os.environ['PATH']}")
    asyncio.run(restore("format11", str(volume / "pmp.db")))
    queries = [f"SELECT count(*) FROM {table}" for table in ("inbox", "outbox", "accounts", "dispensations")]
    counts = [read_rows(volume / "pmp.db", query, ()) for query in queries]
    assert [(0,)] not in counts

    with fresh_database(postgres, empty=True) as url:
        write_settings(f'store = "{url}"')
        code, _, errors = asyncio.run(run_pmp(["run"], dict(os.environ), cwd=volume))
        assert code == 78
        (command,) = [line for line in errors.splitlines() if "pmp move" in line]
        moved = subprocess.run(command, shell=True, capture_output=True, text=True, check=False)
        assert moved.returncode == 0, moved.stderr

        assert load_settings().store.get_secret_value() == url
        assert database_warnings() == []
        assert [read_rows(url, query, ()) for query in queries] == counts
