"""A worker on a primary database, and one on a standby that misses the primary's last commits."""

import json
from concurrent.futures import ThreadPoolExecutor
from contextlib import AsyncExitStack
from dataclasses import dataclass, replace
from urllib.parse import urlsplit

from handlers.operations.status_snapshot import take_snapshot
from handlers.secrets.links import decrypt_links
from messages.codec import encode
from messages.envelope import ASAP, JSON, Envelope
from messages.message import has_encrypted_reply
from store.contract import is_postgres
from store.operations import audit
from tests.helpers.databases import rows
from tests.helpers.journal import declare_journal
from tests.helpers.postgres import own_database
from tests.helpers.site import SubprocessSite, example_ticket
from workers import factory
from workers.client import Publisher
from workers.consumer.attempt import Attempt
from workers.infrastructure.service_loop import FailureTracker
from workers.recovery.change_records import ChangeRecordWriter
from workers.recovery.journal_check import JournalCheck
from workers.recovery.journal_publisher import JournalPublisher
from workers.startup.process import build_processor

ADMINISTRATOR = {"administrator": "administrators@example.org", "reason": "As decided."}
REVOKED = ADMINISTRATOR | {"ground": "other"}


@dataclass
class Worker:
    """The parts of a worker on one database server. The test gives it each message, after publishing it for the journal."""

    site: SubprocessSite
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
        self.processor = replace(build_processor(settings, self.store, threads), journal=self.writer)
        self.check = JournalCheck(url, self.writer, FailureTracker(self.store, factory.now, "app1"))
        self.connections.push_async_callback(self.check.close)
        await self.writer.flush()
        return self

    async def another(self):
        return await Worker(self.site, self.stack).start()

    async def standby(self, file="standby.db"):
        """Return a worker on a copy of the database, which receives none of the later commits."""
        if is_postgres(self.site.store):
            await self.connections.aclose()
            name = urlsplit(self.site.store).path[1:]
            server = self.site.store.replace(name, "postgres")
            copy_name = f"{name}_{file.removesuffix('.db')}"
            copy = await self.stack.enter_async_context(own_database(server, copy_name, template=name))
            await self.start()
        else:
            await self.store.backup(copy := self.site.folder / file)
        return await Worker(replace(self.site, store=str(copy)), self.stack).start()

    async def send(self, kind, message_id, body=None, /, **fields):
        content_type = JSON if body is None else ASAP
        body = body or json.dumps(fields).encode()
        await self.portal.publish_body(kind, body, content_type=content_type, message_id=message_id)
        envelope = Envelope(message_id, kind, self.site.user, body, content_type)
        if has_encrypted_reply(kind):
            envelope = replace(envelope, reply_to="replies", sent_at=factory.now())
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
        return [alert.name for alert in snapshot.alerts if alert.name in about_recovery]

    async def recover(self, *options):
        code, out = await self.site.pmp("recover", "--json", *options)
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


async def open_accounts(worker, **states):
    common = {"role": "Admin", "approved_on": "2021-03-04", "first_name": "Robin", "last_name": "Example"}
    accounts = [
        common | {"account_id": name, "email": f"{name}@example.org", "state": state} for name, state in states.items()
    ]
    assert await worker.send("import.accounts", f"import-{min(states)}", rows=accounts) == "done"
