"""A process that cannot do its job exits with code 78 and the cause, instead of reporting that it is ready."""

import errno
import json
import os
import tempfile

import pytest

from frontends.cli import main
from frontends.servers.web import refuse_exposed_api
from messages.errors import Misconfigured, Transient
from tests.helpers.ports import free_port
from tests.helpers.site import AUDIT_KEYS, SEALING_KEY
from workers.infrastructure.temporary_files import open_temporary_file, refuse_unusable_temporary_folder
from workers.settings import load_settings
from workers.startup.email_check import build_checked_renderer, refuse_unwritable_mail_folder


@pytest.fixture(autouse=True)
def _site(tmp_path, monkeypatch):
    """Name servers on an unused port. Each process must stop before it connects."""
    port = free_port()
    monkeypatch.chdir(tmp_path)
    for name in [name for name in os.environ if name.startswith("PMP_")]:
        monkeypatch.delenv(name)
    monkeypatch.setenv("PMP_STORE", str(tmp_path / "pmp.db"))
    monkeypatch.setenv("PMP_AMQP_URL", f"amqp://pmp:made-up@127.0.0.1:{port}/pmp")
    monkeypatch.setenv("PMP_AUDIT_KEYS", json.dumps(AUDIT_KEYS))
    monkeypatch.setenv("PMP_SEALING_KEYS", json.dumps({"k1": SEALING_KEY}))
    monkeypatch.setenv("PMP_TRANSPORT", "folder")
    monkeypatch.setenv("PMP_DRUG_DIRECTORY_URL", f"http://127.0.0.1:{port}/ndctext.zip")


@pytest.mark.parametrize("command", ["relay", "run", "doctor"])
def test_a_library_that_has_changed_stops_the_start(command, monkeypatch, capsys):
    def inline(_page):
        raise TypeError("inline() got an unexpected keyword argument")

    monkeypatch.setattr("notifier.compose._inline_styles", inline)
    assert main([command]) == 78
    errors = capsys.readouterr().err
    assert "cannot render emails (TypeError: inline() got an unexpected keyword argument)" in errors
    assert "Ready" not in errors


def test_a_sites_faulty_template_is_not_blamed_on_the_installation(tmp_path):
    template = tmp_path / "ticket/opened/body.txt"
    template.parent.mkdir(parents=True)
    template.write_text("Your ticket is {{ number }}.")
    settings = load_settings(template_folder=tmp_path)
    assert b"Your ticket is T" in build_checked_renderer(settings).preview("ticket.opened").content

    template.write_text("{{ misspelled }}")
    with pytest.raises(Misconfigured, match=r"^The following email templates have errors"):
        build_checked_renderer(settings)


@pytest.mark.parametrize("command", ["relay", "run"])
def test_an_unwritable_mail_folder_stops_the_start(command, tmp_path, monkeypatch, capsys):
    (tmp_path / "file").touch(mode=0o700)
    monkeypatch.setenv("PMP_MAIL_FOLDER", "file/mail")
    assert main([command]) == 78
    assert f"{tmp_path}/file/mail, is not writable. Correct PMP_MAIL_FOLDER" in capsys.readouterr().err


def test_the_mail_folder_may_be_missing_and_a_mail_server_needs_none(tmp_path):
    (tmp_path / "file").touch()
    refuse_unwritable_mail_folder(load_settings(mail_folder="new/mail"))
    refuse_unwritable_mail_folder(load_settings(mail_folder="file/mail", transport="smtp"))
    assert not (tmp_path / "new").exists()


@pytest.mark.long
@pytest.mark.parametrize("command", ["worker", "run", "drugs update"])
def test_a_missing_temporary_folder_stops_the_start(command, tmp_path, monkeypatch, capsys):
    with monkeypatch.context() as without_broker:
        without_broker.delenv("PMP_AMQP_URL")
        assert main(["migrate"]) == 0
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path / "missing"))
    assert main(command.split()) == 78
    assert f"{tmp_path}/missing, is missing or not writable. Set TMPDIR" in capsys.readouterr().err


def test_a_database_file_that_cannot_be_created_is_explained(tmp_path, monkeypatch, capsys):
    (tmp_path / "file").touch()
    monkeypatch.delenv("PMP_AMQP_URL")
    monkeypatch.setenv("PMP_STORE", "file/folder/pmp.db")
    assert main(["migrate"]) == 78
    assert "Not a directory. Check the SQLite path in PMP_STORE." in capsys.readouterr().err


def test_a_full_temporary_folder_is_no_reason_to_stay_stopped(monkeypatch):
    def refuse(**_):
        raise OSError(errno.ENOSPC, "No space left on device")

    with monkeypatch.context() as full_disk:
        full_disk.setattr(tempfile, "TemporaryFile", refuse)
        refuse_unusable_temporary_folder()
        with pytest.raises(Transient, match="is full"):
            open_temporary_file()


@pytest.mark.parametrize("exempt_hosts", [(), ("rabbitmq",)])
def test_the_http_api_trusts_an_ingress_only_if_its_own_host_is_exempt(exempt_hosts):
    with pytest.raises(Misconfigured, match=r"add 0\.0\.0\.0 to PMP_UNVERIFIED_HOSTS"):
        refuse_exposed_api(load_settings(entrance_listen="0.0.0.0:8443", unverified_hosts=exempt_hosts))
    refuse_exposed_api(load_settings(entrance_listen="0.0.0.0:8443", unverified_hosts=(*exempt_hosts, "0.0.0.0")))


def test_containers_with_the_same_host_name_and_process_id_have_different_names(monkeypatch):
    settings = load_settings()
    monkeypatch.setattr(os, "getpid", lambda: 1)
    name = settings.machine
    assert load_settings().machine == name
    monkeypatch.setattr("workers.settings.model._PROCESS_SUFFIX", "another")
    assert settings.machine != name

    monkeypatch.setattr(os, "getpid", lambda: 4711)
    assert settings.machine.endswith(":4711")
