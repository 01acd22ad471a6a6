"""Dead letters, what leaves and sweeps, listed and acted on; never a value of a message."""

import asyncio
import base64
import json
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from handlers.secrets import Vault, new_private_key
from handlers.secrets.stored_bodies import seal_body
from messages.redaction import describe_redacted_body
from store.contract import Transaction
from store.messaging import dead_letters, inbox
from store.messaging.dead_letters import Reason
from tests.helpers.databases import sqlite_store
from tests.helpers.help_desk import opened, ticket_acts
from tests.helpers.late_messages import LateMessageOffice
from tests.helpers.site import SEALING_KEY
from tests.unit.frontends.cli.filled_store import BODY, NOW, SAMPLES, SECRET, Pmp, change, in_store, message, rows


@pytest.mark.long
def test_dead_letters_are_listed_by_filter(store: Path, pmp: Pmp) -> None:
    """Open ones by default; filters narrow; a body is never part of it."""
    code, out, _ = pmp("dead-letters", "list", "--json")
    assert (code, [one["no"] for one in json.loads(out)]) == (0, [1])
    assert SECRET not in out
    assert len(json.loads(pmp("dead-letters", "list", "--state", "any", "--json")[1])) == 2
    for other in (("--kind", "x"), ("--code", "x"), ("--sender", "x"), ("--state", "replayed")):
        assert json.loads(pmp("dead-letters", "list", *other, "--json")[1]) == []


@pytest.mark.parametrize("form", [[], ["--json"]])
def test_show_hides_values_until_asked(store: Path, pmp: Pmp, form: list[str]) -> None:
    """Field names and shapes only; with --reveal the whole, and that is written down before it is seen."""
    code, out, _ = pmp("dead-letters", "show", "1", *form)
    assert (code, "applicant.name" in out) == (0, True)
    assert not any(value in out for value in (SECRET, "Rosa", "98765432"))
    assert rows(store, "SELECT count(*) FROM operator_acts") == [(1,)]
    code, out, _ = pmp("dead-letters", "show", "1", "--reveal", "--why", "asked by the sender", *form)
    assert (code, SECRET in out) == (0, True)
    acts = rows(store, "SELECT act, object, operator, why FROM operator_acts ORDER BY no")
    assert acts[-1] == ("dead letter revealed", "dead letter 1", "grace", "asked by the sender")


def test_replay_and_discard(store: Path, pmp: Pmp) -> None:
    """A dry run counts, the act moves, a second act on the same finds it not open and is 1."""
    every = ("dead-letters", "replay", "--all-matching", "--code", "invalid", "--why", "mended", "--json")
    assert json.loads(pmp(*every, "--dry-run")[1]) == {
        "act": "replay", "dry_run": True, "numbers": [1], "not_open": [],
    }  # fmt: skip
    assert rows(store, "SELECT state FROM dead_letters WHERE no = 1") == [("open",)]
    assert json.loads(pmp(*every)[1])["numbers"] == [1]
    assert rows(store, "SELECT state, resolved_by FROM dead_letters WHERE no = 1") == [("replayed", "grace")]
    code, out, _ = pmp("dead-letters", "discard", "1", "99", "--why", "x", "--json")
    assert (code, json.loads(out)["not_open"]) == (1, [1, 99])


@pytest.mark.long
def test_a_sweep_by_hand_runs_once(store: Path, pmp: Pmp) -> None:
    """A dry run claims nothing; the run is the date's only one, and status shows it."""
    day = (datetime.now(UTC) - timedelta(days=2)).date().isoformat()
    call = ("sweep", "password_expiry", "--on", day, "--json")
    assert json.loads(pmp(*call, "--dry-run")[1])["ran"] is False
    assert [json.loads(pmp(*call)[1])["ran"] for _ in range(2)] == [True, False]
    (run,) = json.loads(pmp("status", "--json")[1])["sweeps"]
    assert (run["sweep"], run["for_date"]) == ("password_expiry", day)


def test_outbox_list(store: Path, pmp: Pmp) -> None:
    """By default only what was not sent. With --all also the rest, and what the other side said."""
    assert [one["channel"] for one in json.loads(pmp("outbox", "list", "--json")[1])] == ["event"]
    assert json.loads(pmp("outbox", "list", "--channel", "mail", "--json")[1]) == []
    (mail,) = json.loads(pmp("outbox", "list", "--all", "--channel", "mail", "--json")[1])
    assert (mail["state"], mail["reply"]) == ("sent", "250 taken as 77")
    assert json.loads(pmp("outbox", "list", "--state", "held", "--json")[1]) == []


def test_the_outbox_list_names_a_replys_request_and_says_when_it_is_cut(store, pmp):
    change(store, "UPDATE outbox SET channel = 'answer', correlation_id = 'fill-7' WHERE channel = 'event'")
    assert "fill-7" in pmp("outbox", "list")[1]
    assert "--limit" in pmp("outbox", "list", "--all", "--limit", "1")[1]
    assert "--limit" not in pmp("outbox", "list", "--all")[1]


def test_mail_folder(site: Path, pmp: Pmp) -> None:
    """Emails are listed without their text and shown by the beginning of their id."""
    assert pmp("mail", "list", "--json")[:2] == (0, "[]\n")
    assert pmp("mail", "show", "x")[0] == 78
    folder = site.parent / "mail"
    folder.mkdir()
    head = "Date: Tue, 24 Nov 2026 09:00:00 -0500\nTo: a@example.org\nSubject: Hello\nX-PMP-Notice: ticket.opened\n"
    (folder / "abc1.eml").write_text(f"{head}\nThe text.\n")
    (listed,) = json.loads(pmp("mail", "list", "--json")[1])
    assert listed["id"] == "abc1"
    assert "text" not in listed
    assert listed["date"].startswith("2026-11-24T14:00:00")
    assert "Nov 24, 2026, 9:00:00 AM EST" in pmp("mail", "list")[1]
    code, out, _ = pmp("mail", "show", "abc")
    assert (code, "The text." in out) == (0, True)
    assert pmp("mail", "show", "zzz")[0] == 1


@pytest.mark.long
def test_emails_are_found_by_recipient_and_template(site: Path, pmp: Pmp) -> None:
    folder = site.parent / "mail"
    folder.mkdir()
    for hour, (name, user, step) in enumerate([("z", "Al", "opened"), ("y", "al", "closed"), ("x", "sal", "opened")]):
        head = f"Date: Tue, 24 Nov 2026 0{hour}:00:00 -0500\nTo: {user}@example.org\nX-PMP-Notice: ticket.{step}\n"
        (folder / f"{name}.eml").write_text(f"{head}\nThe text.\n")
    for options, ids in {
        "--to AL@example.org": ["z", "y"],
        "--template ticket.opened": ["z", "x"],
        "--template ticket.opened --to al@example.org": ["z"],
    }.items():
        assert [mail["id"] for mail in json.loads(pmp("mail", "list", "--json", *options.split())[1])] == ids
        _, shown, notice = pmp("mail", "show", "--json", *options.split())
        assert (json.loads(shown)["id"], "newest of 2" in notice) == (ids[-1], len(ids) == 2)
    assert pmp("mail", "list", "--template", "ticket.resolved", "--json")[:2] == (0, "[]\n")
    assert pmp("mail", "show", "--template", "ticket.resolved")[0] == 1
    assert pmp("mail", "show", "x", "--to", "al@example.org")[0] == 1
    assert pmp("mail", "show")[0] == 2
    code, _, error = pmp("mail", "list", "--template", "ticket.opend")
    assert (code, "ticket.opened" in error) == (2, True)


def test_shapes_of_other_bodies() -> None:
    """An ASAP file is told by its segments, anything else by its size."""
    asap = dict(describe_redacted_body((SAMPLES / "accepted.clean.version-5.0.dat").read_bytes()))
    assert asap["TH"] == "1 segment"
    assert asap["DSP"] == "3 segments"
    assert describe_redacted_body(b"\xff\xfe") == [("body", "2 bytes, not JSON")]
    assert describe_redacted_body(b"[" * 100_000) == [("body", "100000 bytes, not JSON")]


def test_a_sealed_body_is_opened_by_the_key_of_the_site(store: Path, pmp: Pmp) -> None:
    """Without the key its size is shown and nothing can be revealed. `pmp up` keeps its key in a file, which is found."""
    key = new_private_key()

    async def bury(tx: Transaction) -> None:
        sealed = seal_body(message("sealed"), Vault({"local": key}))
        seq = (await inbox.claim_all(tx, [sealed], NOW))[sealed.key]
        await dead_letters.put(
            tx, seq=seq, envelope=sealed, reason=Reason("x", "It failed."), origin="process", attempts=1, now=NOW
        )

    in_store(store, bury)
    show, reveal = ("dead-letters", "show", "3"), ("--reveal", "--why", "x")
    code, out, _ = pmp(*show)
    assert (code, f"{len(BODY)} bytes" in out, SECRET in out) == (0, True, False)
    assert pmp(*show, *reveal)[0] != 0
    file = store.parent / ".local" / "sealing-key"
    file.parent.mkdir()
    file.write_text(base64.b64encode(key).decode())
    assert "applicant.name" in pmp(*show)[1]
    assert SECRET in pmp(*show, *reveal)[1]


@pytest.mark.long
def test_a_cause_is_rehearsed_and_discarded_up_to_a_number(store: Path, pmp: Pmp) -> None:
    """The rehearsal changes nothing. A later failure needs its own decision."""
    (row,) = json.loads(pmp("dead-letters", "list", "--json")[1])
    before = rows(store, "SELECT * FROM dead_letters")
    code, out, _ = pmp("dead-letters", "rehearse", "--cause", row["cause"], "--json")
    assert (code, json.loads(out)["done"], rows(store, "SELECT * FROM dead_letters")) == (1, 0, before)
    chosen = ("dead-letters", "discard", "--all-matching", "--cause", row["cause"], "--why", "Of no use.")
    assert json.loads(pmp(*chosen, "--upto", str(row["no"] - 1 or 1), "--dry-run", "--json")[1])["numbers"] == [
        row["no"]
    ]
    assert pmp(*chosen, "--kind", "ticket.opened")[0] == 2
    assert pmp(*chosen)[1] == "Discarded: 1.\nFinal reply to: portal. Email to: nobody.\n"


def test_a_dry_run_says_how_many_it_has_not_tried(site, pmp, monkeypatch):
    async def fail_twice():
        with ThreadPoolExecutor(1) as threads:
            async with sqlite_store(site) as store:
                office = LateMessageOffice(store, threads)
                await office.accept(opened())
                for _ in range(2):
                    await office.fail(ticket_acts()["assigned"])

    asyncio.run(fail_twice())
    monkeypatch.setenv("PMP_PUBLISHERS", '{"portal": ["*"]}')
    monkeypatch.setenv("PMP_SPEAKS_FOR", '{"portal": ["administrators"]}')
    monkeypatch.setenv("PMP_SUPPORT_STAFF", '["a@example.org"]')
    monkeypatch.setenv("PMP_SEALING_KEYS", json.dumps({"k1": SEALING_KEY}))
    code, out, _ = pmp("dead-letters", "rehearse", "1", "2", "--most", "1")
    assert (code, "Tried 1 of 2." in out, "Would succeed: 1" in out) == (1, True, True)
    code, out, _ = pmp("dead-letters", "rehearse", "1", "2", "--json")
    assert (code, json.loads(out)["untried"]) == (0, 0)
    code, out, _ = pmp("dead-letters", "replay", "1", "--dry-run", "--why", "A test.")
    assert (code, "`pmp dead-letters rehearse 1`" in out) == (0, True)


def test_a_dry_run_names_the_message_that_has_superseded_a_dead_letter(site, pmp, monkeypatch):
    async def assign_twice():
        with ThreadPoolExecutor(1) as threads:
            async with sqlite_store(site) as store:
                office = LateMessageOffice(store, threads)
                await office.accept(opened())
                await office.fail(ticket_acts()["assigned"])
                return await office.send(ticket_acts()["assigned"])

    later_id = asyncio.run(assign_twice())
    monkeypatch.setenv("PMP_PUBLISHERS", '{"portal": ["*"]}')
    monkeypatch.setenv("PMP_SPEAKS_FOR", '{"portal": ["administrators"]}')
    monkeypatch.setenv("PMP_SUPPORT_STAFF", '["a@example.org"]')
    monkeypatch.setenv("PMP_SEALING_KEYS", json.dumps({"k1": SEALING_KEY}))
    code, out, _ = pmp("dead-letters", "rehearse", "1")
    print(out, _)
    assert (code, f"pmp trace {later_id}" in out) == (1, True)
    (letter,) = json.loads(pmp("dead-letters", "rehearse", "1", "--json")[1])["superseded"]
    assert (letter["no"], letter["later_message_ids"]) == (1, [later_id])
