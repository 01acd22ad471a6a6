"""A site must choose where its emails go, and have its keys, before a process starts."""

from pathlib import Path

import pytest

from tests.helpers.ports import free_port
from workers.settings import load_settings
from workers.settings.required import find_transport_problem, with_local_transport

SHIPPED_FOLDER = 'mail_folder = "/var/lib/pmp/mail"'


@pytest.fixture
def started(site_keys, monkeypatch):
    """Set up a site with keys but no mail settings. Return the roles that were started."""
    roles_started = []

    async def run_roles(_settings, roles, **_):
        roles_started.extend(roles)

    monkeypatch.setattr("frontends.cli.services.processes.run_roles", run_roles)
    monkeypatch.delenv("PMP_MAIL_FOLDER")
    monkeypatch.setenv("PMP_AMQP_URL", f"amqp://pmp:made-up@127.0.0.1:{free_port()}/pmp")
    return roles_started


@pytest.mark.parametrize(
    ("line", "variables", "is_chosen"),
    [
        ("", {}, False),
        (SHIPPED_FOLDER, {}, False),
        ("", {"PMP_IMAGE_FOLDER": "data"}, False),
        ("", {"PMP_MAIL_FOLDER": ""}, False),
        ('smtp_host = "localhost"', {}, False),
        ('smtp_host = "localhost"', {"PMP_MAIL_FOLDER": "mail"}, False),
        ("", {"PMP_MAIL_FOLDER": "mail"}, True),
        ("", {"PMP_TRANSPORT": "folder"}, True),
        ('transport = "smtp"', {}, True),
        ('transport = "folder"\nsmtp_host = "localhost"', {}, True),
    ],
)
def test_a_relay_starts_only_if_the_site_has_chosen_a_transport(started, pmp, monkeypatch, line, variables, is_chosen):
    Path("pmp.toml").write_text(line)
    for name, value in variables.items():
        monkeypatch.setenv(name, value)

    code, _, errors = pmp("relay")

    assert (code, started) == ((0, ["relay"]) if is_chosen else (78, []))
    assert ('Set transport = "smtp"' in errors) != is_chosen
    assert ("warning: PMP_TRANSPORT is not set" in pmp("settings")[2]) != is_chosen


def test_only_a_relay_needs_a_transport(started, pmp):
    assert (pmp("run")[0], pmp("worker")[0], started) == (78, 0, ["worker"])


def test_a_local_site_uses_the_folder_unless_it_names_a_mail_server(started, pmp, monkeypatch):
    local_site = with_local_transport(load_settings())
    assert (local_site.transport, find_transport_problem(local_site)) == ("folder", None)
    assert with_local_transport(load_settings(transport="smtp")).transport == "smtp"

    monkeypatch.setenv("PMP_SMTP_HOST", "localhost")
    code, _, errors = pmp("up")
    assert (code, "PMP_TRANSPORT is not set" in errors) == (78, True)


def test_a_test_email_is_not_promised_without_a_mail_server(store, pmp, monkeypatch):
    code, out, _ = pmp("mail", "test", "ops@example.org")
    assert (code, "only written to" in out) == (0, True)

    monkeypatch.setenv("PMP_SMTP_HOST", "localhost")
    code, _, errors = pmp("mail", "test", "ops@example.org")
    assert (code, "PMP_TRANSPORT is not set" in errors) == (78, True)


@pytest.mark.parametrize("command", ["run", "worker", "relay", "scheduler", "web"])
@pytest.mark.parametrize("variable", ["PMP_AUDIT_KEYS", "PMP_SEALING_KEYS"])
def test_rule_60_no_process_starts_without_the_keys(started, pmp, monkeypatch, command, variable):
    monkeypatch.setenv("PMP_TRANSPORT", "folder")
    monkeypatch.delenv(variable)

    code, _, errors = pmp(command)

    assert (code, started, errors.count("key is set."), f"({variable})" in errors) == (78, [], 1, True)
