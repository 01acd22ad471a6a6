"""A failover loses commits. The journal shows it, and `pmp recover` brings them back without undoing later work."""

import json
from concurrent.futures import ThreadPoolExecutor
from contextlib import AsyncExitStack
from dataclasses import dataclass, replace
from datetime import timedelta
from pathlib import Path
from urllib.parse import urlsplit

import pytest

import messages
from handlers.operations.status_snapshot import take_snapshot
from handlers.secrets.links import decrypt_links
from messages.codec import encode
from messages.envelope import ASAP, JSON, Envelope
from messages.message import kinds
from store.contract import is_postgres
from store.operations import audit
from store.recovery import comparison
from tests.helpers.asap_writer import write_void
from tests.helpers.databases import change, rows
from tests.helpers.journal import declare_journal, delete_journal
from tests.helpers.pharmacy_files import dispensing, file, json_record
from tests.helpers.postgres import own_database
from tests.helpers.site import Site, example_ticket
from workers import factory
from workers.client import Publisher
from workers.consumer.attempt import Attempt
from workers.infrastructure.service_loop import FailureTracker
from workers.recovery import later_decisions, lost_commit_check, lost_commit_recovery
from workers.recovery.change_records import ChangeRecordWriter
from workers.recovery.journal_check import JournalCheck
from workers.recovery.journal_publisher import JournalPublisher
from workers.startup.process import build_processor

ADMINISTRATOR = {"administrator": "administrators@example.org", "reason": "As decided."}
REVOKED = ADMINISTRATOR | {"ground": "other"}


@dataclass
class Worker:
    """The parts of a worker on one database server. The test gives it each message, after publishing it for the journal."""

    site: Site
    stack: AsyncExitStack

    async def start(self):
        settings, url = self.site.settings(), self.site.amqp_url
        self.connections = await self.stack.enter_async_context(AsyncExitStack())
        self.store = await self.connections.enter_async_context(factory.open_store(settings))
        await factory.use_patient_secret(self.store)
        await self.store.write(lambda tx: audit.begin_key(tx, now=factory.now(), keys=settings.keys_of_audit()))
        self.portal = await self.connections.enter_async_context(Publisher(url, app_id="portal"))
        journal = JournalPublisher(url)
        self.connections.push_async_callback(journal.close)
        self.writer = ChangeRecordWriter(self.store, settings.private_keys(), factory.now, journal.send)
        threads = self.connections.enter_context(ThreadPoolExecutor(1))
        self.processor = replace(build_processor(settings, self.store, threads), notes=self.writer)
        self.check = JournalCheck(url, self.writer, FailureTracker(self.store, factory.now, "app1"))
        self.connections.push_async_callback(self.check.close)
        await self.writer.flush()
        return self

    async def another(self):
        return await Worker(self.site, self.stack).start()

    async def standby(self):
        """Return a worker on a copy of the database, which receives none of the later commits."""
        if is_postgres(self.site.store):
            await self.connections.aclose()
            name = urlsplit(self.site.store).path[1:]
            server = self.site.store.replace(name, "postgres")
            copy = await self.stack.enter_async_context(own_database(server, f"{name}_standby", template=name))
            await self.start()
        else:
            await self.store.backup(copy := self.site.folder / "standby.db")
        return await Worker(replace(self.site, store=str(copy)), self.stack).start()

    async def send(self, kind, message_id, body=None, /, **fields):
        content_type = JSON if body is None else ASAP
        body = body or json.dumps(fields).encode()
        await self.portal.publish_body(kind, body, content_type=content_type, message_id=message_id)
        envelope = Envelope(message_id, kind, self.site.user, body, content_type)
        await self.processor.process(Attempt([envelope], factory.now()))
        [(state,)] = await rows(self.store, f"SELECT state FROM inbox WHERE message_id = '{message_id}'")
        return state

    async def open_ticket(self, name):
        assert await self.send("ticket.opened", name, **json.loads(encode(example_ticket(name))[0])) == "done"

    def seal(self, secret, kind, message_id):
        key = self.processor.programme.vault.sealing_key
        return key.seal(secret, sender=self.site.user, kind=kind, message_id=message_id, sealed_at=factory.now())

    async def set_password(self, message_id, account, password):
        sealed = self.seal(password, "account.password_set", message_id)
        assert await self.send("account.password_set", message_id, account_id=account, password=sealed) == "done"

    async def reset_password(self, message_id, account, password):
        await self.send("account.password_reset_requested", f"{message_id}-link", address=f"{account}@example.org")
        [(facts,)] = await rows(self.store, "SELECT facts FROM outbox WHERE name = 'account.password_reset'")
        link = decrypt_links(json.loads(facts), self.processor.programme.vault)["link"]
        reset_id, _, token = link.rpartition("/")[2].partition("#")
        secrets = {"token": token, "password": password}
        sealed = {name: self.seal(value, "account.password_reset", message_id) for name, value in secrets.items()}
        assert await self.send("account.password_reset", message_id, reset_id=reset_id, **sealed) == "done"

    async def alerts(self):
        await self.check.run_once()
        policy = self.processor.programme.policy
        snapshot = await self.store.read(lambda tx: take_snapshot(tx, policy, factory.now()))
        about_recovery = ("commits_lost", "recovery_incomplete", "journal_incomplete")
        return [alert.name for alert in snapshot.needs if alert.name in about_recovery]

    async def recover(self):
        code, out = await self.site.pmp("recover", "--json")
        findings = {finding["code"]: finding["text"] for finding in json.loads(out)["findings"]}
        assert code == bool(findings)
        return findings

    async def column(self, query):
        return [value for (value,) in await rows(self.store, query)]


async def start_primary(site, stack):
    await declare_journal(site)
    primary = await Worker(site, stack).start()
    assert await primary.alerts() == []
    return primary


@pytest.fixture
async def primary(file_site):
    async with AsyncExitStack() as stack:
        yield await start_primary(file_site, stack)


@pytest.fixture
async def any_primary(site):
    async with AsyncExitStack() as stack:
        yield await start_primary(site, stack)


async def open_accounts(worker, **states):
    common = {"role": "Admin", "approved_on": "2021-03-04", "first_name": "Robin", "last_name": "Example"}
    accounts = [
        common | {"account_id": name, "email": f"{name}@example.org", "state": state} for name, state in states.items()
    ]
    assert await worker.send("import.accounts", f"import-{min(states)}", rows=accounts) == "done"


@pytest.mark.parametrize("later_commits", [0, 1, 3])
async def test_a_worker_that_never_saw_the_lost_commits_reports_them(primary, later_commits):
    """With three later commits, the database's numbers are ahead of the lost ones again."""
    standby = await primary.standby()
    for name in "ab":
        await primary.open_ticket(name)
    for number in range(later_commits):
        await standby.open_ticket(f"later-{number}")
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
    assert (code, "`pmp recover`" in " ".join(out.split()), "no messages were lost" in out) == (1, True, False)
    assert await standby.recover() == {}
    assert await rows(standby.store, "SELECT * FROM outbox WHERE channel = 'event'") == await rows(
        primary.store, "SELECT * FROM outbox WHERE channel = 'event'"
    )
    assert await standby.alerts() == []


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
        "operator_actions": "1 part paused.",
        "not_reconciled": "1 import.accounts (message IDs: import-bob).",
        "not_done": "1 account.password_reset (message IDs: reset).",
        "no_copy": "1 ticket.opened (message IDs: unpublished).",
        "not_searched": "1 patient.proposals_listed (message IDs: list).",
    }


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


def test_the_tables_of_the_recovery_name_existing_message_types_and_fields():
    for kind, (_name, *fields) in later_decisions._SHARED_SUBJECTS.items():
        assert set(fields) <= kinds()[kind].model_fields.keys()
    assert later_decisions._SHARED_SUBJECTS.keys() >= later_decisions._WITHDRAWALS
    for prefix in (
        *later_decisions._IN_ANY_ORDER,
        *lost_commit_recovery._MOMENTARY_KINDS,
        *lost_commit_recovery._KINDS_WITH_ROW_NUMBERS,
    ):
        assert any(kind.startswith(prefix) for kind in kinds()), prefix
