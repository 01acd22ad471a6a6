"""The doctor says whether the database needs a recovery, and says so if it cannot tell."""

import pytest

from frontends.cli.installers._recovery_check import examine_recovery
from store.recovery import journal
from store.recovery.journal import RecoveryFinding
from tests.helpers.databases import sqlite_store
from tests.helpers.ports import free_port
from tests.helpers.site import SEALING_KEY
from workers.factory import now
from workers.settings import load_settings


@pytest.mark.parametrize(("code", "expected"), [("gap", "recovery.unseen"), ("not_routed", "recovery.due")])
async def test_without_a_broker_only_the_database_can_tell(tmp_path, code, expected):
    path, url = tmp_path / "pmp.db", f"amqp://pmp:made-up@127.0.0.1:{free_port()}/pmp"
    settings = load_settings(store=str(path), amqp_url=url, sealing_keys={"k1": SEALING_KEY})
    assert (await examine_recovery(settings), path.exists()) == ([], False)
    async with sqlite_store(path) as store:
        await store.write(lambda tx: journal.add_finding(tx, RecoveryFinding(code, ""), now()))
    assert [finding.id for finding in await examine_recovery(settings)] == [expected]
