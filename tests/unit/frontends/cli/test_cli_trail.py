"""The audit trail, the publishers' table and a test message at the command line."""

import json
from pathlib import Path

import pytest

from store.operations import audit
from tests.unit.frontends.cli.filled_store import NOW, Pmp, change, in_store, rows


def test_rule_60_the_trail_fits_and_shows_who_did_what(store: Path, pmp: Pmp) -> None:
    """What operators did to the store stands in it, by name; no value does."""
    code, out, err = pmp("audit", "verify")
    assert (code, "the audit trail is OK" in out, "PMP_AUDIT_KEY" in err) == (0, True, True)
    acts = json.loads(pmp("audit", "show", "--actor", "operator:ada", "--json")[1])
    assert [(act["act"], act["record"]) for act in acts] == [("dead letter discarded", "dead letter 2")]
    assert "operator:ada" in pmp("audit", "show", "--record", "dead letter 2")[1]
    assert "a test of theirs" not in pmp("audit", "show", "--since", "2000-01-01")[1]


def test_rule_60_the_newest_are_shown_and_fields_by_table(store: Path, pmp: Pmp) -> None:
    """A line an act, in a pipe; the limit says that there may be more."""
    everything = json.loads(pmp("audit", "show", "--since", "2000-01-01", "--json")[1])
    code, out, err = pmp("audit", "show", "--since", "2000-01-01", "--limit", "1")
    first, *fields = out.splitlines()
    assert (code, len(fields) <= 1, "--most" in err) == (0, True, True)
    assert everything[-1]["act"] in first
    printed_time = first.partition("  ")[0]
    assert printed_time.endswith(("EST", "EDT"))
    assert json.loads(pmp("audit", "show", "--since", printed_time, "--json")[1])[-1] == everything[-1]
    changes = json.dumps(
        [["dead_letters.discard", {"state": "a", "decided_at": "b"}], ["outbox.stage", {"state": "c"}]]
    )
    change(store, f"UPDATE audit SET changes = '{changes}'")
    discarded = pmp("audit", "show", "--record", "dead letter 2")[1].splitlines()
    assert discarded[-1] == "    dead_letters: state, decided_at; outbox: state"
    assert pmp("audit", "show", "--record", "nothing")[1] == "No entries were found.\n"


@pytest.mark.parametrize("options", [[], ["--record", "R"]])
def test_an_actors_entries_show_a_field_that_another_had_changed_in_between(site, pmp, options):
    entries = [
        audit.AuditEntry(actor, "a.b", "done", record="R", changes=[("accounts.update", {"last_name": value})])
        for actor, value in (("first", "a"), ("second", "b"), ("first", "a"))
    ]
    in_store(site, lambda tx: audit.append(tx, entries, now=NOW, keys=audit.AuditKeys()))
    assert pmp("audit", "show", "--actor", "first", *options)[1].count("last_name") == 2


def test_rule_60_a_change_is_found_and_told_where(store: Path, pmp: Pmp) -> None:
    """1, and the place of the chain."""
    (head,) = pmp("audit", "heads")[1].splitlines()
    code, out, _ = pmp("audit", "verify", "--expect", f"{head},{head}")
    assert (code, "2 heads as expected" in out) == (0, True)
    change(store, "UPDATE audit SET actor = 'nobody' WHERE place = 1")
    code, out, _ = pmp("audit", "verify", "--json")
    assert code == 1
    assert {one["place"] for one in json.loads(out)["breaks"]} == {1}
    change(store, "DELETE FROM audit")
    change(store, "UPDATE audit_heads SET place = 0, hash = ''")
    assert pmp("audit", "verify")[0] == 0
    assert pmp("audit", "verify", "--expect", head)[0] == 1


@pytest.mark.parametrize(
    "argv", [["show"], ["verify", "--expect", "1:x:y"], ["verify", "--expect", "1:2:"], ["verify", "--expect", ""]]
)
def test_a_wrong_question_is_2(store: Path, pmp: Pmp, argv: list[str]) -> None:
    """Nobody's acts, or a head that is none."""
    assert pmp("audit", *argv)[0] == 2


def test_rule_61_the_table_of_publishers(store: Path, pmp: Pmp, monkeypatch: pytest.MonkeyPatch) -> None:
    """As kinds, and as what RabbitMQ imports; a slip is 78."""
    monkeypatch.setenv("PMP_PUBLISHERS", '{"portal": ["ticket.opened", "ticket.answered"]}')
    code, _, err = pmp("publishers", "list")
    assert (code, "PMP_SPEAKS_FOR" in err) == (78, True)
    monkeypatch.setenv("PMP_SPEAKS_FOR", '{"portal": []}')
    assert json.loads(pmp("publishers", "list", "--json")[1]) == {"portal": ["ticket.opened"]}
    monkeypatch.setenv("PMP_SPEAKS_FOR", '{"portal": ["administrators"]}')
    assert json.loads(pmp("publishers", "list", "--json")[1]) == {"portal": ["ticket.answered", "ticket.opened"]}
    written = json.loads(pmp("publishers", "permissions", "--vhost", "pmp")[1])
    (topic,) = written["topic_permissions"]
    assert topic["write"] == r"^(ticket\.answered|ticket\.opened)$"
    monkeypatch.setenv("PMP_PUBLISHERS", '{"portal": ["tiket.opened"]}')
    assert pmp("publishers", "list")[0] == 78


@pytest.mark.parametrize(("count", "has_warning"), [(2, False), (150, True)])
def test_a_permission_that_is_not_exact_is_announced_beside_the_json(store, pmp, monkeypatch, count, has_warning):
    users = ["gateway", *(f"gateway.site-{number}" for number in range(count))]
    monkeypatch.setenv("PMP_PUBLISHERS", json.dumps({user: ["ticket.opened"] for user in users}))
    monkeypatch.setenv("PMP_SPEAKS_FOR", json.dumps({user: [] for user in users}))
    code, out, err = pmp("publishers", "permissions", "--vhost", "pmp")
    assert (code, len(json.loads(out)["permissions"])) == (0, len(users))
    assert ("gateway.site-" in err) == has_warning


def test_rule_63_a_test_message_waits_for_the_relay(store: Path, pmp: Pmp) -> None:
    """An address that is none is refused before anything is written."""
    assert pmp("mail", "test", "ops@example.org")[0] == 0
    staged = "SELECT destination, state FROM outbox WHERE name = 'administrators.test_message'"
    assert rows(store, staged) == [("ops@example.org", "due")]
    assert pmp("mail", "test", "nobody")[0] == 1
    assert len(rows(store, staged)) == 1


def test_rule_63_a_test_message_tries_the_settings_of_the_mail_server(
    store: Path, pmp: Pmp, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Those that cannot work are told at once, and nothing is written; a server that is away is the relay's to wait for."""
    staged = "SELECT destination FROM outbox WHERE name = 'administrators.test_message'"
    monkeypatch.setenv("PMP_TRANSPORT", "smtp")
    monkeypatch.setenv("PMP_SMTP_HOST", "127.0.0.1")
    monkeypatch.setenv("PMP_SMTP_PORT", "1")
    monkeypatch.setenv("PMP_SMTP_CA_FILE", "nowhere.pem")
    for tls in ("none", "tls"):
        monkeypatch.setenv("PMP_SMTP_TLS", tls)
        code, _, err = pmp("mail", "test", "ops@example.org")
        assert (code, "smtp_ca_file" in err) == (78, True)
    assert rows(store, staged) == []
    monkeypatch.delenv("PMP_SMTP_CA_FILE")
    code, _, err = pmp("mail", "test", "ops@example.org")
    assert (code, "the mail server cannot be reached. The relay will keep retrying" in err) == (0, True)
    assert rows(store, staged) == [("ops@example.org",)]
