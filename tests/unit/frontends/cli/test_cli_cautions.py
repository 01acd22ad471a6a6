"""What is allowed and hardly meant is told with its setting, by `pmp settings` and when a process starts."""

from pathlib import Path

import pytest

from tests.unit.frontends.cli.filled_store import Pmp

GOOD = {
    "AUDIT_KEY": "k3y", "AMQP_URL": "amqps://a:s3cret@broker/pmp", "MANAGEMENT_URL": "https://a:s3cret@broker",
    "STORE": "postgresql://a:s3cret@db/pmp?sslmode=verify-full", "TRANSPORT": "smtp", "SMTP_HOST": "mail", "SMTP_TLS": "tls",
    "ADMINISTRATORS": '["ada@pmp.ct.gov"]', "MAIL_FROM": "no-reply@pmp.ct.gov", "CONTACT_EMAIL": "pmp@pmp.ct.gov",
    "PORTAL_URL": "https://pmp.ct.gov", "OPERATORS_ON_CALL": '["kim@pmp.ct.gov"]',
}  # fmt: skip


@pytest.mark.parametrize(
    ("changed", "named"),
    [
        ({}, []),
        ({"AUDIT_KEY": ""}, ["PMP_AUDIT_KEY"]),
        ({"ADMINISTRATORS": "[]"}, ["PMP_ADMINISTRATORS"]),
        ({"ADMINISTRATORS": '["a@example.org"]', "CONTACT_EMAIL": "a@x.example.com", "TRANSPORT": "folder"}, []),
        ({"ADMINISTRATORS": '["a@example.org"]', "MAIL_FROM": "a@x.example.com"}, ["PMP_ADMINISTRATORS", "PMP_MAIL_FROM"]),
        ({"OPERATORS_ON_CALL": "[]"}, ["PMP_OPERATORS_ON_CALL"]),
        ({"OPERATORS_ON_CALL": '["operator@pmp.example.org"]'}, ["PMP_OPERATORS_ON_CALL"]),
        ({"OPERATORS_ON_CALL": '["kim@pmp.ct.gov", ""]'}, ["PMP_OPERATORS_ON_CALL"]),
        ({"OPERATORS_ON_CALL": '["kim@pmp.ct.gov, lee@pmp.ct.gov"]'}, ["PMP_OPERATORS_ON_CALL"]),
        ({"OPERATORS_ON_CALL": "[]", "TRANSPORT": "folder"}, []),
        ({"PORTAL_URL": "https://pmp.example.org"}, ["PMP_PORTAL_URL"]),
        ({"PROGRAMME__INBOX_DAYS": "90", "PROGRAMME__OUTBOX_DAYS": "91"}, ["PMP_PROGRAMME__INBOX_DAYS"]),
        ({"PROGRAMME__INBOX_DAYS": "90", "PROGRAMME__OUTBOX_DAYS": "90"}, []),
    ],
)  # fmt: skip
def test_rule_60_each_is_told_with_its_setting(
    site: Path, pmp: Pmp, monkeypatch: pytest.MonkeyPatch, changed: dict[str, str], named: list[str]
) -> None:
    """Nothing is said of a site that is in order, and no password ever."""
    for name, value in (GOOD | changed).items():
        monkeypatch.setenv(f"PMP_{name}", value)
    code, _, err = pmp("settings")
    assert code == 0
    assert [line.split()[:2] for line in err.splitlines()] == [["warning:", name] for name in named]
    assert "s3cret" not in err


@pytest.mark.parametrize("command", ["run", "worker", "relay", "scheduler"])
def test_a_process_says_them_when_it_starts(
    site: Path, pmp: Pmp, monkeypatch: pytest.MonkeyPatch, command: str
) -> None:
    """Before anything else, so that it stands in the journal of a process that went on; a mistyped variable too."""
    monkeypatch.setenv("PMP_AMQP_URL", "amqp://127.0.0.1:1/")
    monkeypatch.setenv("PMP_STROE", "x")
    monkeypatch.setenv("PMP_STORE", ".")
    code, _, err = pmp(command)
    assert code != 0
    assert [line.split()[1] for line in err.splitlines() if line.startswith("warning:")] == [
        "PMP_STROE",
        "PMP_AUDIT_KEY",
    ]
