"""Open a copy of a store that a release wrote. ``story.py`` says what is in it.

``format1`` is from the code before release 0.1.0 (73ce432), ``format2`` from release 0.1.0 (e17a9e0),
``format3`` from release 0.2.0 (171360f), ``format4`` from release 0.3.0 (f2ab0e34),
``format5`` from release 0.4.0 (aa76e4ff), ``format6`` from release 0.5.0 (1a8482bf),
``format7`` from release 0.6.0 (024839ec), ``format8`` from release 0.7.0 (553dcf2f),
``format9`` from release 0.8.0 (a8af9513), ``format10`` from release 0.9.0 (d8d24161),
``format11`` from release 0.10.0 (892a4e0c), ``format12`` from release 0.11.0 (3ea96dbc),
``format13`` from release 0.12.0 (31ac493e), ``format14`` from release 0.13.0 (82c44cbb),
``format15`` from release 0.14.0 (afbb4a75), ``format16`` from release 0.15.0 (898e5f21),
``format17`` from release 0.16.0 (3da820ba), ``format18`` from release 0.17.0 (4f4bfb6f8),
and ``format19`` from release 0.18.0 (383b42e9).

    @pytest.mark.parametrize("name", STORES)
    async def test_something(name, empty_store_url, tmp_path):  # runs on both engines
        async with upgraded(name, empty_store_url, tmp_path) as site:
            await site.project()
"""

from tests.helpers.seeds import SerialNumbers
import json
import lzma
from concurrent.futures import ThreadPoolExecutor
from contextlib import asynccontextmanager
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from pathlib import Path

import asyncpg

from messages.answer_sealing import make_key, open_sealed, public_part
from handlers.secrets import Vault
from messages.codec import Limits
from messages.envelope import Envelope
from store.contract import Store, is_postgres
from tests.helpers.contexts import QUICK_HASHER
from tests.helpers.databases import rows
from tests.helpers.clock import Clock
from workers import factory
from workers.consumer.deferred import DeferredProcessor
from workers.consumer.processor import Processor
from workers.consumer.quarantine import Delivery, Quarantine
from workers.projection.projection import TreatmentsProjection
from workers.settings import Settings, load_settings

HERE = Path(__file__).parent
STORES = [f"format{number}" for number in range(1, len([*HERE.glob("*/sqlite.xz")]) + 1)]
_NUMBERS = SerialNumbers()


async def restore(name, url):
    """Fill an empty store with a copy, and do not migrate it. Return what the release told its users.

    That is ``patient_ids`` by prescription number, open ``links``, ``reports`` by request id, and ``stopped_at``.
    """
    engine = "postgres" if is_postgres(url) else "sqlite"
    content = lzma.decompress((HERE / name / f"{engine}.xz").read_bytes())
    if engine == "sqlite":
        _write_privately(Path(url), content)
    else:
        connection = await asyncpg.connect(url)
        try:
            await connection.execute(content.decode())
        finally:
            await connection.close()
    return json.loads((HERE / name / f"{engine}.json").read_text())


def _write_privately(file, content):
    file.write_bytes(content)
    file.chmod(0o600)


def settings_of(url, folder, **more):
    """Return the settings with which the stores were written. The broker user of the dead letters now has its rights."""
    given = json.loads((HERE / "settings.json").read_text())
    for table in ("publishers", "speaks_for"):
        given[table]["clerk"] = given[table]["portal"]
    return load_settings(store=url, mail_folder=folder / "mail", **given | more)


@dataclass
class Upgraded:
    """Today's workers on a migrated copy. They need no broker, and their clock stands still."""

    settings: Settings
    store: Store
    processor: Processor
    clock: Clock
    told: dict

    async def rows(self, query):
        return await rows(self.store, query)

    async def send(self, kind, body, *, sender="portal"):
        """Process a message, and return its answer. Secrets in the body are sealed here."""
        message_id, answers = f"new-{next(_NUMBERS)}", []
        key = self.processor.programme.vault.sealing_key
        sealed = {
            name: key.seal(body[name], sender=sender, kind=kind, message_id=message_id, sealed_at=self.clock.now)
            for name in body.keys() & {"password", "token", "code"}
        }

        async def receive(_envelope, answer):
            answers.append(answer)

        envelope = Envelope(message_id, kind, sender, json.dumps(body | sealed).encode(), reply_to=f"{sender}.answers")
        await Quarantine(replace(self.processor, send_privately=receive)).process([Delivery(envelope, False)])
        stored = await self.rows(f"SELECT facts FROM outbox WHERE correlation_id = '{message_id}' ORDER BY no DESC")
        return json.loads(answers[0] if answers else stored[0][0])

    async def ask(self, kind, body):
        """Send a question about a patient, and return the JSON text of the opened answer."""
        key = make_key()
        answer = await self.send(kind, body | {"answer_key": public_part(key)})
        assert answer["status"] == "accepted", answer
        return open_sealed(answer["result"]["sealed"], key)

    async def run_waiting(self):
        waiting = DeferredProcessor(self.processor, 120)
        while await waiting.run_once():
            pass

    async def project(self):
        projection = TreatmentsProjection(self.store, self.processor.programme, self.clock, "upgraded")
        while not await projection.is_done():
            await projection.run_once()


@asynccontextmanager
async def upgraded(name, url, folder, **settings):
    """Provide a migrated copy in the empty store at ``url``, a quarter of an hour after the release stopped."""
    told = await restore(name, url)
    site = settings_of(url, folder, **settings)
    clock = Clock(datetime.fromisoformat(told["stopped_at"]) + timedelta(minutes=15))
    programme = replace(factory.build_programme(site), vault=Vault(site.private_keys(), hasher=QUICK_HASHER))
    async with factory.open_store(site) as store:
        await store.migrate()
        await factory.use_patient_secret(store)
        with ThreadPoolExecutor(1) as threads:
            yield Upgraded(site, store, Processor(store, programme, clock, threads, Limits()), clock, told)
