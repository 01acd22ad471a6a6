"""A failover loses commits. The journal shows it, and `pmp recover` brings them back without undoing later work."""

import json
from datetime import timedelta
from pathlib import Path

import pytest

import messages
from frontends.cli.installers._recovery_check import examine_recovery
from messages.codec import encode
from messages.envelope import Envelope
from messages.errors import Misconfigured
from store.recovery import comparison
from tests.helpers.asap_writer import write_void
from tests.helpers.databases import change, rows
from tests.helpers.failover import ADMINISTRATOR, REVOKED, open_accounts
from tests.helpers.journal import delete_journal
from tests.helpers.pharmacy_files import dispensing, file, json_record
from tests.helpers.site import example_ticket
from workers import factory
from workers.consumer.attempt import Attempt
from workers.recovery import lost_commit_check
from workers.startup import process


@pytest.mark.release_except("1")
@pytest.mark.parametrize("later_commits", [0, 1, 3])
async def test_a_worker_that_never_saw_the_lost_commits_reports_them(primary, later_commits):
    """With three later commits, the database's numbers are ahead of the lost ones again."""
    standby = await primary.standby()
    for name in "ab":
        await primary.open_ticket(name)
    for number in range(later_commits):
        await standby.open_ticket(f"later-{number}")
    assert [finding.id for finding in await examine_recovery(standby.site.settings())] == ["recovery.due"]
    assert await standby.alerts() == ["commits_lost"]
    assert await (await standby.another()).alerts() == ["commits_lost"], "a restart does not end the alert"


async def test_restarts_several_workers_and_a_failover_without_loss_raise_no_alert(any_primary):
    workers = [any_primary, await any_primary.another()]
    for name, worker in zip("abcd", workers * 2, strict=True):
        await worker.open_ticket(name)  # Each also publishes the other's newest change record again.
    await workers[1].connections.aclose()
    standby = await any_primary.standby()
    await change(standby.store, "UPDATE journal_comparison SET server = 'the old primary'")
    await standby.open_ticket("e")
    assert await standby.alerts() == []
    await standby.open_ticket("f")
    assert await examine_recovery(standby.site.settings()) == []
    assert await (await standby.another()).alerts() == []


async def test_an_old_primary_that_commits_later_is_noticed_on_both_servers(primary):
    standby = await primary.standby()
    for name in "abc":
        await standby.open_ticket(name)
    assert await standby.alerts() == []
    await primary.open_ticket("d")
    assert (await standby.alerts(), await primary.alerts()) == (["commits_lost"], ["commits_lost"])


@pytest.mark.parametrize(("is_same_server", "alerts"), [(True, []), (False, ["commits_lost"])])
async def test_a_burst_is_read_only_after_a_change_of_server(primary, monkeypatch, is_same_server, alerts):
    monkeypatch.setattr(lost_commit_check, "_BUSY_MESSAGES", 1)
    standby = await primary.standby()
    await primary.open_ticket("a")
    if not is_same_server:
        await change(standby.store, "UPDATE journal_comparison SET server = 'the old primary'")
    assert await standby.alerts() == alerts


@pytest.mark.release
async def test_old_record_ids_are_forgotten_without_a_false_alert(primary, monkeypatch):
    monkeypatch.setattr(comparison, "_IDS_KEPT", 1)
    for name in "abcd":
        await primary.open_ticket(name)
    assert await primary.alerts() == []
    assert await primary.column("SELECT count(*) FROM journal_record_ids") == [2]
    await change(primary.store, "UPDATE journal_comparison SET next_offset = 0")
    assert await primary.alerts() == []


async def test_a_database_that_was_not_used_since_gets_the_lost_rows_back(primary):
    standby = await primary.standby()
    await primary.open_ticket("a")
    code, out = await standby.site.pmp("prove")
    assert (code, "`pmp recover`" in " ".join(out.split()), "OK: no message" in out) == (1, True, False)
    assert await standby.recover() == {}
    assert await rows(standby.store, "SELECT * FROM outbox WHERE channel = 'event'") == await rows(
        primary.store, "SELECT * FROM outbox WHERE channel = 'event'"
    )
    assert await standby.alerts() == []


@pytest.mark.release
async def test_rows_that_an_interrupted_recovery_restored_are_not_later_work(primary):
    standby = await primary.standby()
    await primary.open_ticket("a")
    await standby.site.pmp("prove")
    loss = await standby.store.read(comparison.read)
    assert await standby.recover() == {}
    # A command that is interrupted after it has restored the rows leaves the loss recorded.
    await standby.store.write(lambda tx: comparison.restart(tx, loss.next_offset))
    await standby.store.write(lambda tx: comparison.record_loss(tx, loss.first_lost))
    assert await standby.recover() == {}
    assert await standby.alerts() == []


async def test_lost_commits_keep_a_database_from_being_migrated_only_if_it_was_not_used_since(any_primary, monkeypatch):
    await any_primary.open_ticket("a")
    standby = await any_primary.standby()
    for name in "bcd":
        await any_primary.open_ticket(name)
    monkeypatch.setattr(process, "migrations", lambda _: [("9999_later", "")])
    settings = standby.site.settings()
    with pytest.raises(Misconfigured, match="Run `pmp recover` first"):
        await process.refuse_migration_before_recovery(settings, standby.store)

    await standby.open_ticket("later")
    assert await standby.alerts() == ["commits_lost"]
    await process.refuse_migration_before_recovery(settings, standby.store)
    assert await standby.recover() == {}
    assert sorted(await standby.column("SELECT ticket_id FROM tickets")) == [*"abcd", "later"]


async def test_the_recovery_undoes_no_later_revocation_or_password_change(any_primary):
    primary = any_primary
    await open_accounts(primary, ann="active", bob="suspended", cy="revoked", di="active", ed="active", flo="active")
    standby = await primary.standby()

    await primary.open_ticket("lost")
    assert await primary.send("account.revoked", "revoke-ann", account_id="ann", **REVOKED) == "done"
    for name in ("bob", "cy"):
        assert await primary.send("account.reinstated", f"reinstate-{name}", account_id=name, **ADMINISTRATOR) == "done"
    for name in ("di", "ed", "flo"):
        await primary.set_password(f"lost-{name}", name, "Lost!Horse-17")
    assert await primary.send("account.reinstated", "rejected", account_id="flo", **ADMINISTRATOR) == "refused"
    await primary.send("account.login_failed", "sign-in", address="ed@example.org")

    await standby.open_ticket("later")
    assert await standby.send("account.suspended", "suspend-ann", account_id="ann", **REVOKED) == "done"
    assert await standby.send("account.revoked", "revoke-bob", account_id="bob", **REVOKED) == "done"
    assert await standby.send("account.revoked", "revoke-cy", account_id="cy", **REVOKED) == "refused"
    await standby.set_password("later-di", "di", "Later!Horse-18")
    await standby.reset_password("later-ed", "ed", "Later!Horse-18")
    passwords = "SELECT password_hash FROM accounts WHERE account_id IN ('di', 'ed') ORDER BY account_id"
    later_passwords = await standby.column(passwords)
    assert await standby.alerts() == ["commits_lost"]

    findings = await standby.recover()

    assert dict(await rows(standby.store, "SELECT account_id, state FROM accounts")) == {
        "ann": "revoked", "bob": "revoked", "cy": "revoked", "di": "active", "ed": "active", "flo": "active",
    }  # fmt: skip
    assert await standby.column(passwords) == later_passwords
    assert await standby.column("SELECT password_hash <> '' FROM accounts WHERE account_id = 'flo'") == [True]
    assert await standby.column("SELECT ticket_id FROM tickets ORDER BY no") == ["later", "lost"]
    assert await standby.column("SELECT count(*) FROM login_failures") == [0]
    held = await standby.column(
        "SELECT DISTINCT message_id FROM outbox o JOIN inbox USING (seq) WHERE o.state = 'held'"
    )
    assert sorted(held) == ["lost", "lost-flo", "revoke-ann"]
    unreconciled = ["reinstate-bob", "reinstate-cy", "lost-di", "lost-ed"]
    assert await standby.column("SELECT message_id FROM dead_letters WHERE state = 'open' ORDER BY no") == unreconciled
    assert list(findings) == ["not_reconciled"]
    assert ", ".join(unreconciled) in findings["not_reconciled"]
    assert await standby.alerts() == ["recovery_incomplete"]
    code, out = await standby.site.pmp("prove")
    assert code == 0, out
    assert (await standby.site.pmp("recover", "--checked", "Reviewed."))[0] == 0
    assert await standby.alerts() == []


async def test_the_recovery_undoes_no_later_void(any_primary):
    """All files have the same time in their headers, so only the order of receipt puts the voids last."""
    primary = any_primary
    pharmacy = {"dea": "AB1234563", "name": "EXAMPLE", "dispenser_kind": "pharmacy", "contact_email": "rx@example.org"}
    assert await primary.send("dispenser.registered", "pharmacy", submitters=[primary.site.user], **pharmacy) == "done"
    created_at = factory.now() - timedelta(hours=1)

    async def submit(worker, name, *records):
        body = file(name, *records, created_at=created_at, version="5.0")
        assert await worker.send("dispensation.file_submitted", name, body) == "done"

    await submit(primary, "before", dispensing("1"), dispensing("2"))
    standby = await primary.standby()
    await submit(primary, "lost", dispensing("1", "01", DSP10="5"), dispensing("2", "02"), *map(dispensing, "34"))
    await submit(primary, "withdrawn", dispensing("5"))
    assert await primary.send("dispensation.record_submitted", "lost-record", **json_record("6")) == "done"
    await submit(standby, "later", dispensing("1", "02"), dispensing("3", "02"))
    await standby.send("dispensation.file_submitted", "withdrawal", write_void("5.0", "withdrawn", created_at))
    await standby.send("dispensation.record_submitted", "later-record", **json_record("6", status="void"))

    assert await standby.recover() == {}, "the recovery also finds a loss that no worker has reported"

    assert await standby.column("SELECT prescription_number FROM dispensations WHERE state = 'active'") == ["4"]
    assert await standby.alerts() == []
    code, out = await standby.site.pmp("prove")
    assert code == 0, out


async def test_the_recovery_reports_what_it_cannot_repeat(primary):
    await open_accounts(primary, ann="active")
    standby = await primary.standby()
    await primary.reset_password("reset", "ann", "Lost!Horse-17")
    await open_accounts(primary, bob="active")
    request = json.loads((Path(messages.__file__).parent / "samples/patient.proposals_listed.json").read_text())
    assert (
        await primary.send("patient.proposals_listed", "list", **request | {"administrator": "ann@example.org"})
        == "done"
    )
    unpublished = Envelope("unpublished", "ticket.opened", primary.site.user, encode(example_ticket("a"))[0])
    await primary.processor.process(Attempt([unpublished], factory.now()))
    assert (await primary.site.pmp("pause", "mail", "--why", "A test."))[0] == 0
    await standby.open_ticket("later")
    findings = await standby.recover()
    assert {code: text.partition(": ")[2] for code, text in findings.items()} == {
        "operator_actions": "1 part paused (mail).",
        "not_reconciled": "1 import.accounts (message IDs: import-bob).",
        "not_done": "1 account.password_reset (message IDs: reset). Accounts: ann.",
        "no_copy": "1 ticket.opened (message IDs: unpublished).",
        "not_searched": "1 patient.proposals_listed (message IDs: list). Accounts: ann.",
    }


@pytest.mark.release
async def test_the_alert_ends_even_if_the_journal_has_lost_the_evidence(primary):
    standby = await primary.standby()
    await primary.open_ticket("lost")
    await standby.open_ticket("later")
    assert await standby.alerts() == ["commits_lost"]
    assert (await standby.site.pmp("recover", "--checked", "Not recovered."))[0] == 0
    await delete_journal(primary.site)
    assert "commits_lost" in await standby.alerts()
    assert list(await standby.recover()) == ["gap"]
    assert "commits_lost" not in await standby.alerts()
