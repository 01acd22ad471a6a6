"""Run a simulation from the first message to the checks."""

import asyncio
import json
import os
from collections import Counter
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, ExitStack, asynccontextmanager
from dataclasses import dataclass, replace
from pathlib import Path

from pydantic import SecretStr

from frontends.local.private import Say
from frontends.local.site_broker import running_broker, start_in_thread
from frontends.local.up import prepare_site
from handlers.patients.keys import use_secret
from handlers.patients.lookup import derive_patient_key
from messages.errors import BrokerAway, Misconfigured
from store.contract import Store, Transaction
from store.operations import audit, overview
from tests.helpers.every_row import Tables, every_row
from tests.helpers.postgres import own_database, postgres_server
from tests.simulation.checks import Check
from tests.simulation.closing import close_month
from tests.simulation.closing.tasks import check_daily_emails
from tests.simulation.drill.day import Day
from tests.simulation.drill.drill import drill_of
from tests.simulation.errands import check_coverage
from tests.simulation.judge import FULL_DAYS, every_kind, judge
from tests.simulation.place import month_settings, own_vhost
from tests.simulation.play import Played, play
from tests.simulation.search import Places, search
from tests.simulation.senders import senders_of
from tests.simulation.stage import Stage, stage
from tests.simulation.story import expect
from tests.simulation.story.cast import Cast
from tests.simulation.story.script import Script
from workers.factory import build_management_client
from workers.settings import Settings

COVERED_DAYS = 8
"""The modeled days have sent each of their message types by then."""


@dataclass(frozen=True, slots=True)
class Result:
    played: Played
    tables: Tables
    """The database at the end of the modeled month."""
    checks: tuple[Check, ...]

    @property
    def is_clean(self) -> bool:
        return all(check.holds for check in self.checks)


async def simulate(
    settings: Settings, say: Say, *, log: Path, days: int, seed: int, postgres: bool = False, drill: bool = False
) -> Result:
    """Play the days, and compare the result with the model.

    Args:
        settings: of any site. Database, emails, virtual host and broker users are the simulation's own.
        say: gets each line for people.
        log: the log of this process. It is searched at the end. All other files are in the same folder.
        days: how many.
        seed: another seed gives other people and events.
        postgres: use a new PostgreSQL database instead of a SQLite file.
        drill: also play one more day, lose the database, and recover it from a backup and the journal.
    """
    script, cast = expect(days, seed)
    use_secret("")  # the model needs the ids before there is a store
    ids = {one.last_name: derive_patient_key(one.named) for one in cast.patients}
    say(
        f"This simulation plays {days} days of a small state in a few minutes: {len(script.lines):,} messages (seed {seed})."
    )
    say(f"All people and patients are made up. The emails, the log and the database stay in {log.parent}.")
    async with AsyncExitStack() as stack:
        placed = await stack.enter_async_context(running_broker(settings, say))
        own = await stack.enter_async_context(own_vhost(month_settings(placed, log.parent)))
        if postgres:
            url = await stack.enter_async_context(own_postgres(say))
            own = own.model_copy(update={"store": SecretStr(url)})
        site = await stack.enter_async_context(prepare_site(own, say, local=log.parent))
        senders = await stack.enter_async_context(senders_of(site, ids))
        rehearsal = await stack.enter_async_context(drill_of(site, days, seed)) if drill else None
        async with stage(site, senders, script) as scene:
            await scene.store.write(lambda tx: tx.run("patients.propose_secret", secret=""))  # the model's
            played = await play(scene, script, rehearsal.before if rehearsal else None)
            say("The last day is over. Now the result is compared with a simple model of the rules.")
            say("Two more days follow, for the rarer types of messages and for working off every task.")
            result = await _judge_and_close(scene, script, cast, played, days=days, log=log)
            if rehearsal is None:
                return result
            say(f"One more day passes. Then the database is lost. The backup is of {rehearsal.backup_at:%B %d}.")
            day = await Day(scene, script, cast).play()
        return replace(result, checks=(*result.checks, day, *await rehearsal.recover(scene.clock.now)))


@asynccontextmanager
async def own_postgres(say: Say) -> AsyncIterator[str]:
    """Return a new database, on the PostgreSQL server that is found or on one started for this block."""
    with ExitStack() as stack:
        server = await start_in_thread(stack, postgres_server(say))
        async with own_database(server.url, f"pmp_simulation_{os.getpid()}") as url:
            yield url


async def _judge_and_close(scene: Stage, script: Script, cast: Cast, played: Played, *, days: int, log: Path) -> Result:
    """Compare the month with the model, play the days after it, and check what all of them have left behind."""
    site, store = scene.site, scene.store
    where = site.store.get_secret_value()
    month_tables = await every_row(where)
    checks = [*judge(month_tables, played), check_daily_emails(month_tables)]
    checks += [every_kind(month_tables)] if days >= FULL_DAYS else []
    checks += await close_month(scene, script, cast, played)
    await scene.prove()
    tables = await every_row(where)
    checks += [check_coverage(tables)] if days >= COVERED_DAYS else []
    keys = site.keys_of_audit()
    checks += [await conservation(store, scene.senders.published, keys), await _trail(store, keys)]
    checks += [
        Check(
            "rule 60", "integrity checks that passed (pmp prove)", len(scene.proofs), tuple(filter(None, scene.proofs))
        )
    ]
    listing = json.dumps(await store.read(_listing), default=str)
    await asyncio.to_thread(scene.senders.mailbox.read)
    files = () if where.startswith("postgres") else tuple(Path(where).parent.glob(f"{Path(where).name}*"))
    read = {"listing of dead letters": listing, **await _pages(scene, tables)}
    places = Places(tables, files, site.mail_folder, log, read, await _broker_folder(site))
    checks += await asyncio.to_thread(search, places, cast, played.sent, scene.senders.mailbox.secrets)
    return Result(played, month_tables, tuple(checks))


async def _pages(scene: Stage, tables: Tables) -> dict[str, str]:
    """Return every page of the console, with all causes, and a message of each kind in each state."""
    from tests.helpers.console import every_page, site_of  # it needs Playwright, and the demo runs without

    causes = {row["cause"] for row in tables["dead_letters"] if row["state"] == "open"}
    messages = {(row["kind"], row["state"]): row["seq"] for row in tables["inbox"]}
    site = site_of(scene.store, scene.site, clock=lambda: scene.clock.now)
    return {f"page {path}": text for path, text in (await every_page(site, causes, messages.values())).items()}


async def conservation(store: Store, published: int, keys: audit.AuditKeys) -> Check:
    found = await store.read(lambda tx: overview.reconcile(tx, keys))
    against = [f"{one.rule}: {one.count}" for one in found.offences]
    against += [] if found.sums_agree else ["the sums do not agree"]
    against += [] if found.taken == published else [f"{published} published, {found.taken} taken"]
    return Check("rule 50", "messages that are in exactly one place (pmp reconcile)", found.taken, tuple(against))


async def _trail(store: Store, keys: audit.AuditKeys) -> Check:
    async def unit(tx: Transaction) -> audit.Verified:
        return [found async for found in audit.verify(tx, keys=keys)][-1]

    found = await store.read(unit)
    against = [f"chain {one.chain}, place {one.place}: {one.what}" for one in found.breaks]
    return Check("rule 60", "rows of the audit trail without a break (pmp audit verify)", found.rows, tuple(against))


async def _listing(tx: Transaction) -> Counter[str]:
    rows = await tx.rows("dead_letters.causes", recent="")
    return Counter({f"{row['kind']} {row['code']} {row['text']}": int(row["number"]) for row in rows})


async def _broker_folder(site: Settings) -> Path | None:
    """Return the broker's data folder if it is on this machine."""
    management = build_management_client(site)
    if management is None:
        return None
    try:
        nodes = json.loads(await management.ask("GET", "nodes"))
    except BrokerAway, Misconfigured:
        return None
    folder = Path(nodes[0]["db_dir"])
    return folder if await asyncio.to_thread(folder.is_dir) else None
