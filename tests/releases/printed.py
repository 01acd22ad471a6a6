"""Run the commands with ``--json`` on a site that has rows of every sort, and name the keys that they print.

`pmp submit`, `pmp history` and `pmp lists NAME` need workers and print their answers unchanged. ``answers.py`` makes those.
"""

import asyncio
import json
import re
from datetime import UTC, datetime
from pathlib import Path

import pytest

from tests.helpers.databases import sqlite_store
from tests.helpers.running import runs_well
from tests.helpers.site import SEALING_KEY
from tests.releases.answers import FILES, busy_office, history_answers, keys_of
from tests.unit.frontends.cli.filled_store import fill, rows

_FILE = FILES / "partly_accepted.R05+R12+R14.record-errors.dat"
_MAIL = "To: a@example.org\nDate: Mon, 15 Jun 2026 15:00:00 +0000\nSubject: A test\n\nIt works.\n"
_COMMANDS = (
    "migrate", "doctor", "topology declare|--dry-run", "topology declare", "topology show", "publishers list", "settings",
    "roles", "keys new", "keys list", "keys public", "kinds list", "kinds show|ticket.opened", "check|file.dat", "lists",
    "publish|dispensation.file_submitted file.dat", "console", "status", "health", "trace|good", "trace|broken",
    "trace|later", "reconcile", "prove", "audit verify", "audit heads", "audit show|--actor portal", "alerts list",
    "alerts show|A-1 --why x", "dead-letters list", "dead-letters show|1", "dead-letters rehearse|--cause {cause}",
    "mail list", "mail show|one", "dead-letters replay|1 --why x --dry-run",
    "dead-letters discard|1 --why x --dry-run", "outbox list|--all", "outbox release|1 --why x --dry-run",
    "outbox discard|1 --why x --dry-run", "mail test|a@example.org", "mail templates", "mail preview|ticket.opened",
    "submissions list", "submissions show|1", "submissions report|1", "patients list", "patients show|1 --why x",
    "drugs load|--example", "drugs list", "drugs show|00093005801", "pause|mail --why x", "resume|mail --why x",
    "sweep|password_expiry", "rebuild treatments", "recover|--dry-run", "recover",
)  # fmt: skip
"""Each command, and after a bar its arguments."""
_CONTENT = re.compile(r"(schema|sample|facts|body|body_shapes|definition)[.\[]")
"""Keys below these belong to a message, a notice or a policy, and not to the command."""


def printed_keys(store, pmp):
    """Return a line for each key that a command prints."""
    asyncio.run(_fill(store))
    Path("file.dat").write_bytes(_FILE.read_bytes())
    Path("mail").mkdir()
    Path("mail/one.eml").write_text(_MAIL)
    ((cause,), *_) = rows(store, "SELECT cause FROM dead_letters")
    found = set()
    for command in _COMMANDS:
        name, _, arguments = command.partition("|")
        _, out, error = pmp(*name.split(), *arguments.format(cause=cause).split(), "--json")
        assert out, (command, error)
        found |= {f"pmp {name} {key}" for key in keys_of(json.loads(out)) if not _CONTENT.search(key)}
    return found


async def _fill(path):
    async with sqlite_store(path) as store:
        await store.write(fill)
        await store.write(lambda tx: runs_well(tx, datetime.now(UTC)))
        await history_answers(await busy_office(store))


@pytest.fixture
def printed(site, pmp, rabbitmq, amqp_url, monkeypatch):
    """Return the keys that the commands print."""
    monkeypatch.setenv("PMP_AMQP_URL", amqp_url)
    monkeypatch.setenv("PMP_MANAGEMENT_URL", rabbitmq.management_url)
    monkeypatch.setenv("PMP_SEALING_KEYS", json.dumps({"k1": SEALING_KEY}))
    monkeypatch.setenv("PMP_PUBLISHERS", json.dumps({"portal": ["*"]}))
    monkeypatch.setenv("PMP_SPEAKS_FOR", json.dumps({"portal": ["applicants"]}))
    return printed_keys(site, pmp)
