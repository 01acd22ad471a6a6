"""Let the code of a release write the stores that are kept in this folder. Run it once for each release, and never again.

    cd CHECKOUT_OF_THE_RELEASE
    PYTHONPATH=. python PATH/TO/write.py NAME postgresql://pmp@127.0.0.1:5432/EMPTY_DATABASE

It needs ``pg_dump``, but no broker. For each engine it writes ``NAME/ENGINE.xz``, the store, and ``NAME/ENGINE.json``, what the
release has told its users. ``NAME/notices.json`` has the facts of its e-mails.
"""

import asyncio
import json
import lzma
import os
import sqlite3
import subprocess
import sys
import tempfile
import tomllib
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime, timedelta
from functools import partial
from pathlib import Path
from typing import Any

import asyncpg
from argon2 import PasswordHasher
from story import tell

from handlers.secrets.links import decrypt_links
from handlers.secrets import Vault
from messages.codec import Limits
from messages.envelope import JSON, Envelope
from notifier.folder import FolderTransport
from workers.settings import Settings

from tests.helpers.authenticator import generate_code
from messages.answer_sealing import make_key, open_sealed, public_part
from store.dispensing import publishers
from store.messaging import backlog
from store.messaging.recipients import RecipientRules
from workers import factory
from workers.consumer.processor import Processor
from workers.consumer.quarantine import Delivery, Quarantine
from workers.relay.mail import MailSender
from workers.projection.projection import TreatmentsProjection
from workers.scheduler.scheduler import Scheduler

HERE = Path(__file__).parent


@dataclass
class Release:
    """The workers of the release, with a clock that the story sets."""

    settings: Settings
    store: Any
    threads: ThreadPoolExecutor
    now: datetime = datetime(2026, 1, 1, tzinfo=UTC)
    told: dict[str, Any] = field(default_factory=lambda: {"patient_ids": {}, "links": {}, "reports": {}})
    sent: int = 0

    def __post_init__(self):
        self.vault = Vault(self.settings.private_keys(), hasher=PasswordHasher(1, 8, 1))
        self.programme = replace(factory.build_programme(self.settings), vault=self.vault)
        self.processor = Processor(self.store, self.programme, self.clock, self.threads, Limits())

    def clock(self):
        return self.now

    async def send(self, kind, body, *, sender="portal", ends="done", old_sealing=False, **properties):
        """Process a message, and check its state in the inbox. Return its answer. Secrets are sealed here."""
        self.sent += 1
        message_id = properties.pop("message_id", f"m-{self.sent}")
        if isinstance(body, dict):
            for name in body.keys() & {"password", "token", "seed", "code", "recovery_codes"}:
                body = body | {name: self._sealed(body[name], sender, kind, message_id, old_sealing)}
            body = json.dumps(body).encode()
        properties = {"content_type": JSON, "reply_to": f"{sender}.answers"} | properties
        await Quarantine(self.processor).process(
            [Delivery(Envelope(message_id, kind, sender, body, **properties), False)]
        )
        ((state, answer),) = await self.rows(f"SELECT state, answer FROM inbox WHERE message_id = '{message_id}'")
        assert state == ends, (kind, state, answer)
        return json.loads(answer or "{}")

    def _sealed(self, secret, sender, kind, message_id, old_sealing):
        key = self.vault.sealing_key
        if old_sealing:
            return key.encrypt(f"{message_id}\0{secret}")
        return key.seal(secret, sender=sender, kind=kind, message_id=message_id, sealed_at=self.now)

    def code_of(self, seed):
        return generate_code(seed, self.now)

    async def add_publisher(self, name, dispenser):
        """Store what `pmp publishers add` stores. The command itself needs a broker."""
        await self.store.write(lambda tx: publishers.add(tx, name, [dispenser]))

    async def leave_in_backlog(self, kind, body):
        self.sent += 1
        envelope = Envelope(f"m-{self.sent}", kind, "gateway", json.dumps(body).encode(), reply_to="gateway.answers")
        arrival = backlog.Arrival(envelope, self.now)
        await self.store.write(lambda tx: backlog.put_all(tx, "pmp.dispensation", [arrival]))

    async def lose_turn(self):
        """Lease the first message of the backlog, as a worker that then dies."""
        lease = {"now": self.now, "leased_until": self.now + timedelta(seconds=20), "to_local_date": datetime.date}
        assert await self.store.write(lambda tx: backlog.lease(tx, "pmp.dispensation", "gateway", limit=1, **lease))

    async def report(self, question):
        """Ask for a history, and remember the answer as the user read it."""
        key, answers = make_key(), []

        async def receive(_envelope, answer):
            answers.append(json.loads(answer))

        self.processor.send_privately = receive
        await self.send("history.requested", question | {"answer_key": public_part(key)})
        self.told["reports"][question["request_id"]] = open_sealed(answers[0]["result"]["sealed"], key)

    async def link(self, recipient):
        """Return the id and the secret of the newest link in the e-mails to this address."""
        found = await self.rows(f"SELECT facts FROM outbox WHERE destination = '{recipient}' ORDER BY no DESC")
        facts = next(one for (text,) in found if "link" in (one := json.loads(text)))
        return decrypt_links(facts, self.vault)["link"].rpartition("/")[2].split("#")

    async def send_mails(self):
        renderer = factory.build_renderer(self.settings)
        sender = MailSender(
            self.store, renderer, FolderTransport(self.settings.mail_folder), self.clock, "writer", 120,
            RecipientRules(1000, renderer.urgent), partial(decrypt_links, vault=self.vault),
        )  # fmt: skip
        while await sender.run_once():
            pass

    async def project(self):
        projection = TreatmentsProjection(self.store, self.programme, self.clock, "writer")
        while not await projection.is_done():
            await projection.run_once()

    async def sweep(self):
        await self.project()
        await Scheduler(self.store, self.programme, self.clock, "writer").run_due()

    async def rows(self, query):
        where = self.settings.store.get_secret_value()
        if not where.startswith("postgres"):
            with closing(sqlite3.connect(where)) as connection:
                return connection.execute(query).fetchall()
        connection = await asyncpg.connect(where)
        try:
            return [tuple(row) for row in await connection.fetch(query)]
        finally:
            await connection.close()


def pmp(where, *arguments):
    command = [sys.executable, "-c", "import sys; from frontends.cli import main; sys.exit(main())", *arguments]
    subprocess.run(command, env=os.environ | {"PMP_STORE": where, "PMP_OPERATOR": "operator"}, check=True)


async def fill(where, folder):
    given = json.loads((HERE / "settings.json").read_text())
    known = {name: value for name, value in given.items() if name in Settings.model_fields}
    settings = Settings(store=where, mail_folder=folder / "mail", **known)
    async with factory.open_store(settings) as store:
        await factory.use_patient_secret(store)
        with ThreadPoolExecutor(1) as threads:
            release = Release(settings, store, threads)
            await tell(release)
    return release.told | {"stopped_at": release.now.isoformat()}


def dump(where):
    """Return a SQLite file, or SQL that PostgreSQL runs without ``psql``."""
    if not where.startswith("postgres"):
        with closing(sqlite3.connect(where, isolation_level=None)) as connection:
            connection.execute("VACUUM")
        return Path(where).read_bytes()
    command = ["pg_dump", "--no-owner", "--no-privileges", "--rows-per-insert=1000", where]
    lines = subprocess.run(command, check=True, capture_output=True).stdout.splitlines(keepends=True)
    return b"".join(line for line in lines if not line.startswith((b"\\restrict", b"\\unrestrict")))


def notices():
    """Return the declared facts and the sample of each notice, one on a line."""
    lines = []
    for file in sorted(Path("notifier/templates").glob("*/*/notice.toml")):
        entries = tomllib.loads(file.read_text())
        kept = {"facts": entries["facts"], "sample": entries["sample"]}
        lines.append(f'"{file.parent.parent.name}.{file.parent.name}": {json.dumps(kept)}')
    return "{\n" + ",\n".join(lines) + "\n}\n"


def main(name, postgres_url):
    (HERE / name).mkdir()
    (HERE / name / "notices.json").write_text(notices())
    with tempfile.TemporaryDirectory() as folder:
        for engine, where in (("sqlite", f"{folder}/pmp.db"), ("postgres", postgres_url)):
            pmp(where, "migrate")
            pmp(where, "drugs", "load", str(HERE / "product.txt"))
            pmp(where, "drugs", "load", "--example")  # last, because loading a directory removes the examples
            told = asyncio.run(fill(where, Path(folder)))
            (HERE / name / f"{engine}.xz").write_bytes(lzma.compress(dump(where)))
            (HERE / name / f"{engine}.json").write_text(json.dumps(told, indent=1) + "\n")


if __name__ == "__main__":
    main(*sys.argv[1:])
