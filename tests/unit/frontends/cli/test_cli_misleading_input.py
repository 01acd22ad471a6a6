"""Commands reject or point out the arguments and settings that would not have their intended effect."""

import json
from pathlib import Path

import pytest

from frontends.command_support.terminal import wrap_text
from messages.errors import Misconfigured
from messages.message import is_sealed
from workers.settings import load_settings
from workers.settings.descriptions import mask_url
from workers.settings.overrides import list_overridden_settings
from workers.settings.sources import find_origin
from workers.settings.warnings import list_warnings
from workers.settings.web import SEALING_KEY_ID

pytestmark = pytest.mark.usefixtures("site")

KEY = "A" * 43 + "="


@pytest.mark.long
@pytest.mark.parametrize(
    ("command", "code", "notice"),
    [
        ("submit a.dat --watch .", 2, "Nothing was sent"),
        ("submit --watch . other", 2, "Nothing was sent"),
        ("submit --watch missing --json", 2, "no effect with --watch"),
        ("lists --search maple", 0, "no effect without the name"),
        ("lists open_errors --on-behalf-of kim", 78, "no effect without --as"),  # The site has no broker.
        ("pause tickets --why test", 2, "Did you mean pmp.ticket"),
        ("keys new --key-id Prod_2027", 2, "lowercase"),
        ("stop", 2, "Did you mean pause"),
        ("approve", 2, "Did you mean admin approve"),
    ],
)
def test_an_argument_without_effect_is_named(pmp, command, code, notice):
    actual_code, _, errors = pmp(*command.split())
    assert actual_code == code
    assert notice in errors


@pytest.mark.long
def test_help_is_wrapped_only_once(pmp, monkeypatch):
    monkeypatch.setenv("COLUMNS", "400")
    assert "If the journal has a gap" in pmp("recover", "--help")[1]


def test_a_command_that_is_wider_than_the_terminal_is_broken_only_in_a_table():
    text = "Run `pmp mail list --all` again."
    assert wrap_text(text, 12, may_overflow=True) == ["Run", "`pmp mail list --all`", "again."]
    assert max(map(len, wrap_text(text, 12))) == 12


@pytest.mark.parametrize(
    ("name", "value", "advice"),
    [
        ("sealing_keys", {"Prod_2027": KEY}, "lowercase"),
        ("portal_sealing_key", f"Prod_2027 {KEY}", "lowercase"),
        ("console_listen", "127.0.0.1:99999", "at most 65535"),
        ("console_url", "https://ops.example.org/?a=1", "without a query"),
        ("store", "postgresql://pmp:2024#word9@127.0.0.1/pmp", "percent-encode"),
        ("store", "postgresql://pmp:P@word9/x@127.0.0.1/pmp", "percent-encode"),
        ("store", "postgresql://pmp:2024?word9@127.0.0.1/pmp?sslmode=require", "percent-encode"),
        ("amqp_url", "amqp://pmp:pa#word9@127.0.0.1/pmp", "percent-encode"),
        ("management_url", "http://pmp:a[word9@127.0.0.1", "percent-encode"),
    ],
)
def test_a_setting_that_cannot_work_is_rejected(name, value, advice):
    with pytest.raises(Misconfigured, match=advice) as error:
        load_settings(**{name: value})
    assert "word9" not in str(error.value)


@pytest.mark.parametrize(
    ("name", "value"),
    [
        ("sealing_keys", {"prod-2027": KEY, "Prod_2027": KEY}),
        ("report_keys", {"Prod_2027": KEY}),
        ("console_listen", "127.0.0.1:0"),
        ("console_url", "http://127.0.0.1:8484"),
        ("store", "postgresql://pmp:2024%23word9@127.0.0.1/pmp?application_name=pmp@one"),
        ("store", "data@2027/pmp.db"),
        ("store", "postgresql://pmp:word9@127.0.0.1/pmp@test"),
        ("amqp_url", "amqp://pmp:word9@127.0.0.1/pmp@test"),
    ],
)
def test_a_similar_setting_that_works_is_accepted(name, value):
    assert getattr(load_settings(**{name: value}), name)


def test_a_path_that_may_be_part_of_a_password_is_hidden():
    assert mask_url("amqp://pmp:P@ss/word9@broker") == "amqp://***/***"


@pytest.mark.parametrize(
    ("url", "shown"),
    [
        ("amqp://user:pa#ss@host/", "amqp://***/***"),
        ("amqp://user:pa?ss@host/", "amqp://***/***"),
        ("amqp://user:12?a=ss@host/", "amqp://***/***"),
        ("amqp://user:p[a@s:s@[::1]:5672/pmp", "amqp://user:***@[::1]:5672/pmp"),
        ("postgresql://db/pmp?password=pa#ss", "postgresql://db/pmp?***"),
        ("postgresql://db/pmp?password=pa@ss", "postgresql://***/***"),
        ("postgresql://user@db:5432/pmp", "postgresql://user@db:5432/pmp"),
        ("user:pa#ss@host", "user:***@host"),
    ],
)
def test_no_part_of_a_password_is_shown(url, shown):
    assert mask_url(url) == shown


@pytest.mark.parametrize("key_id", ["k-1", "K1", "k_1", "k" * 32, "k" * 33])
def test_settings_and_messages_allow_the_same_key_ids(key_id):
    assert bool(SEALING_KEY_ID.fullmatch(key_id)) == bool(is_sealed(f"{key_id}.{'A' * 80}"))


def test_only_the_keys_in_a_json_variable_come_from_the_environment(monkeypatch):
    monkeypatch.setenv("PMP_PROGRAMME", '{"password_days": 60}')
    file = {"programme": {"defer_days": 5}}
    origins = [find_origin(("programme", name), file) for name in ("password_days", "defer_days", "retry_seconds")]
    assert origins == ["environment", "file", "default"]


@pytest.mark.parametrize(("domain", "is_example"), [("counterexample.com", False), ("pmp.example.com", True)])
def test_an_example_address_is_recognized_by_its_whole_domain(domain, is_example):
    warnings = list_warnings(load_settings(transport="smtp", operators_on_call=[f"ops@{domain}"]))
    assert any("has an example address" in warning for warning in warnings) == is_example


@pytest.mark.parametrize(
    ("line", "variable", "effect"),
    [
        ('publishers = {portal = ["*"], vendor = ["*"]}', {"portal": ["*"]}, "only the file has"),
        ('publishers = {portal = ["*"]}', {"vendor": ["*"], "portal": ["*"]}, None),
        (f'sealing_keys = {{k1 = "{KEY}"}}', {"k2": KEY, "k1": KEY}, "first key stays"),
        (f'sealing_keys = {{k1 = "{KEY}"}}', {"k1": KEY, "k0": KEY}, None),
        ("programme = {defer_days = 5}", {"password_days": 60}, None),
    ],
)
def test_a_table_that_a_variable_does_not_replace_is_reported(monkeypatch, line, variable, effect):
    Path("pmp.toml").write_text(line)
    monkeypatch.setenv(f"PMP_{line.split()[0].upper()}", json.dumps(variable))
    for warnings in (list_warnings(load_settings()), list_overridden_settings()):
        merges = [warning for warning in warnings if "is merged" in warning]
        assert [effect in warning for warning in merges] == ([True] if effect else [])
