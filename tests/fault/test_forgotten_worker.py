"""A worker keeps running while a backup is restored. A second restore brings back all accounts and audit entries."""

import json
import re
from collections import Counter
from dataclasses import replace
from datetime import UTC, datetime

import pytest

from frontends.cli.installers._recovery_check import examine_recovery
from store.contract import is_postgres
from store.operations import audit
from tests.helpers.databases import change
from tests.helpers.failover import open_accounts
from tests.helpers.looking import connections_kept

ACCOUNTS = "SELECT account_id FROM accounts ORDER BY 1"
AUDIT = "SELECT act, outcome, message_id FROM audit"


async def preview(site, *options):
    """Return the result of a dry run, which must leave every table as it was."""
    before = read_all_tables(site)
    code, out = await site.pmp("recover", "--dry-run", "--json", *options)
    assert (code, read_all_tables(site)) == (0, before)
    return json.loads(out)


def read_all_tables(site):
    on_postgres = "SELECT tablename FROM pg_tables WHERE schemaname = current_schema()"
    query = on_postgres if is_postgres(site.store) else "SELECT name FROM sqlite_master WHERE type = 'table'"
    with connections_kept():
        return {name: Counter(site.counted.rows(f"SELECT * FROM {name}")) for (name,) in site.counted.rows(query)}


async def test_an_idle_worker_leaves_the_recovery_complete(any_primary):
    forgotten = await any_primary.standby()
    restored = await forgotten.standby("restored.db")
    await open_accounts(any_primary, ann="active")
    for name in "abc":  # Its branch is both the later and the longer one.
        await change(forgotten.store, f"INSERT INTO alarms VALUES ('{name}', '')")
        await forgotten.writer.flush()

    branches = (await preview(restored.site))["branches"]
    assert [(branch["is_idle"], branch["is_chosen"]) for branch in branches] == [(True, False), (False, True)]
    for _ in range(2):
        assert await restored.recover() == {}
    for query in (ACCOUNTS, AUDIT):
        assert restored.site.counted.rows(query) == any_primary.site.counted.rows(query) != []
    assert await examine_recovery(restored.site.settings()) == []
    await restored.site.start("worker")
    assert await restored.alerts() == []
    await restored.site.stop_all()


@pytest.mark.parametrize(("job", "is_idle"), [("operators_on_call", True), ("credential_expiry", False)])
async def test_a_relay_that_only_emails_alerts_is_idle(primary, job, is_idle):
    forgotten = await primary.standby()
    restored = await forgotten.standby("restored.db")
    await open_accounts(primary, ann="active")
    entry = audit.AuditEntry(f"sweep:{job}", f"sweep.{job}", "done")
    keys = forgotten.site.settings().keys_of_audit()
    await forgotten.store.write(lambda tx: audit.append(tx, [entry], now=datetime.now(UTC), keys=keys))
    await forgotten.writer.flush()

    relays_branch, _ = (await preview(restored.site))["branches"]

    assert (relays_branch["is_idle"], relays_branch["is_chosen"]) == (is_idle, not is_idle)


async def test_after_a_busy_worker_the_operator_can_take_the_other_branch(primary, tmp_path):
    forgotten = await primary.standby()
    first, second = (replace(primary.site, store=str(tmp_path / name)) for name in ("first.db", "second.db"))
    for name in ("first.db", "second.db"):
        await primary.store.backup(tmp_path / name)
    for worker, name in ((primary, "ann"), (forgotten, "bob")):
        await open_accounts(worker, **{name: "active"})
        await worker.send("history.requested", f"search-{name}")

    code, out = await first.pmp("recover", "--json")
    (branch,) = re.findall(r"--branch (\w+)", out)
    assert code == 1
    for site, *options in (
        (first, branch),
        (forgotten.site, branch),
        (second, "typo"),
        (second, branch, "--checked=x"),
    ):
        assert (await site.pmp("recover", "--branch", *options))[0] == 2
    assert second.counted.rows(ACCOUNTS) == []

    assert (await second.pmp("recover", "--dry-run", "--branch", "typo"))[0] == 2
    assert (await second.pmp("recover", "--dry-run", "--checked=x"))[0] == 2
    of_used_copy = await preview(forgotten.site)
    assert (of_used_copy["has_continued"], of_used_copy["branches"]) == (True, [])
    default = await preview(second)
    assert [finding["code"] for finding in default["findings"]] == ["other_branch"]
    assert [(one["id"] == branch, one["messages"], one["is_chosen"]) for one in default["branches"]] == [
        (False, 2, True),
        (True, 2, False),
    ]
    code, out = await second.pmp("recover", "--dry-run", "--branch", branch)
    assert (code, f"Branch {branch} would be restored." in out, out.count("would not be restored")) == (0, True, 1)
    assert "`pmp recover --branch ID`" in out
    second.more = {"PMP_OPERATORS_ON_CALL": '["ops@example.org"]'}

    code, out = await second.pmp("recover", "--branch", branch, "--json")
    codes = [finding["code"] for finding in json.loads(out)["findings"]]
    assert (code, codes[0], "backup_changed" in codes) == (1, "other_branch", False)
    assert second.counted.rows(ACCOUNTS) == [("ann",), ("bob",)]
    assert second.counted.rows("SELECT need FROM alarms") == [], "no alert's email is held with the others"
    for worker, query in ((primary, "SELECT * FROM audit"), (forgotten, AUDIT)):
        assert set(worker.site.counted.rows(query)) < set(second.counted.rows(query))
    assert await examine_recovery(second.settings()) == []
    assert (await second.pmp("prove"))[0] == 0
