"""Rule 63: a connection to another machine is verified TLS, or the process does not start."""

import ssl
from pathlib import Path

import pytest

from messages.errors import Misconfigured
from tests.unit.frontends.cli.filled_store import Pmp
from workers.settings.verified_tls import postgres_tls

OTHER_MACHINE = [
    ("AMQP_URL", "amqp://a:s3cret@broker/pmp", "amqps://"),
    ("AMQP_URL", "amqps://a:s3cret@broker/pmp?no_verify_ssl=1", "remove no_verify_ssl"),
    ("AMQP_URL", "amqps://a:s3cret@broker/pmp?no_verify_ssl=1&no_verify_ssl=0", "remove no_verify_ssl"),
    ("MANAGEMENT_URL", "http://a:s3cret@broker", "https://"),
    ("STORE", "postgresql://a:s3cret@broker/pmp?sslmode=require", "sslmode=verify-full"),
    ("STORE", "postgresql://a:s3cret@broker/pmp?sslmode=verify-ca", "sslmode=verify-full"),
    ("STORE", "postgresql://a:s3cret@localhost:1,broker:2/pmp?sslmode=prefer", "sslmode=verify-full"),
    ("STORE", "postgresql:///pmp?host=broker&sslmode=disable", "sslmode=verify-full"),
    ("SMTP_HOST", "broker", "starttls"),
]


@pytest.mark.long
@pytest.mark.parametrize(("name", "value", "remedy"), OTHER_MACHINE)
def test_rule_63_an_unverified_connection_to_another_machine_is_refused(
    site: Path, pmp: Pmp, monkeypatch: pytest.MonkeyPatch, name: str, value: str, remedy: str
) -> None:
    """With exit code 78, the remedy, and the setting that allows it; one setting for all services."""
    monkeypatch.setenv("PMP_TRANSPORT", "smtp")
    monkeypatch.setenv(f"PMP_{name}", value)
    code, _, err = pmp("scheduler")
    assert (code, "the connection to broker must use verified TLS" in err, remedy in err) == (78, True, True)
    assert f"PMP_{name.replace('HOST', 'TLS')}: " in err
    assert "s3cret" not in err
    assert """PMP_UNVERIFIED_HOSTS='["broker"]'""" in err
    monkeypatch.setenv("PMP_UNVERIFIED_HOSTS", '["Broker"]')
    assert pmp("settings")[0] == 0


@pytest.mark.long
@pytest.mark.parametrize(
    ("name", "value"),
    [
        ("AMQP_URL", "amqp://127.0.0.1/pmp"),
        ("AMQP_URL", "amqps://broker/pmp"),
        ("AMQP_URL", "amqps://broker/pmp?no_verify_ssl=0"),
        ("MANAGEMENT_URL", "http://[::1]:1"),
        ("STORE", "postgresql://localhost/pmp?sslmode=disable"),
        ("STORE", "postgresql:///pmp?host=/run/postgresql&sslmode=disable"),
        ("STORE", "postgresql://db/pmp"),
        ("SMTP_HOST", "localhost"),
    ],
)
def test_rule_63_what_is_verified_or_stays_on_this_machine_is_taken(
    site: Path, pmp: Pmp, monkeypatch: pytest.MonkeyPatch, name: str, value: str
) -> None:
    """Loopback and Unix sockets need no TLS."""
    monkeypatch.setenv("PMP_TRANSPORT", "smtp")
    monkeypatch.setenv(f"PMP_{name}", value)
    assert pmp("settings")[0] == 0


@pytest.mark.parametrize(
    ("url", "is_verified"),
    [
        ("postgresql://db/pmp", True),
        ("postgresql://localhost,db/pmp", True),
        ("postgresql:///pmp?service=production", True),
        ("postgresql://localhost/pmp?sslmode=verify-full", True),
        ("postgresql://db/pmp?sslmode=verify-full&sslrootcert=system", True),
        ("postgresql://localhost/pmp", False),
        ("postgresql:///pmp", False),
        ("postgresql://excused/pmp", False),
        ("postgresql://excused/pmp?sslmode=verify-full", True),
        ("postgresql://excused/pmp?sslmode=require", False),
    ],
)
def test_rule_63_postgresql_is_verified_without_being_asked(
    monkeypatch: pytest.MonkeyPatch, url: str, is_verified: bool
) -> None:
    """The driver's own default goes on without TLS when the server offers none."""
    for variable in ("PGHOST", "PGSERVICE"):
        monkeypatch.delenv(variable, raising=False)
    context = postgres_tls(url, ["excused"])
    assert (context is not None) is is_verified
    if context is not None:
        assert (context.verify_mode, context.check_hostname) == (ssl.CERT_REQUIRED, True)


def test_rule_63_the_driver_s_own_variables_lead_elsewhere_too(monkeypatch: pytest.MonkeyPatch) -> None:
    """An address without a host takes PGHOST."""
    monkeypatch.setenv("PGHOST", "db")
    assert postgres_tls("postgresql:///pmp", []) is not None


def test_rule_63_a_certificate_file_that_is_missing_is_told() -> None:
    """Without it nothing would be verified."""
    with pytest.raises(Misconfigured, match="A certificate file in PMP_STORE cannot be used"):
        postgres_tls("postgresql://db/pmp?sslrootcert=/nowhere.pem", [])
