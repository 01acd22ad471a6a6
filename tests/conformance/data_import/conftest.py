"""Run `pmp import fills` in front of the real handlers, with small batches and pages."""

from contextlib import nullcontext

import pytest

from frontends.cli.importing import commands, run
from frontends.data_import import fills as fill_reader
from frontends.data_import import snapshot
from messages.message import GROUPS
from store.data_import import snapshots
from tests.helpers import records
from tests.helpers.fill_imports import Operator
from tests.portal.in_process import portal_in
from workers.settings import load_settings


@pytest.fixture
async def operator(store_url, tmp_path, monkeypatch, capsys):
    rights = {"publishers": {"test": ("*", "import.*")}, "speaks_for": {"test": GROUPS}}
    async with portal_in(tmp_path, store_url, **rights) as portal:
        await records.know_drugs(portal.store)
        made = Operator(portal, tmp_path, capsys)
        monkeypatch.setattr(commands, "load_site_settings", load_settings)
        monkeypatch.setattr(run, "require_broker_url", lambda _: "")
        monkeypatch.setattr(run, "Publisher", lambda *_, **__: nullcontext(made.publisher))
        for module, name in ((fill_reader, "_BATCH_ROWS"), (snapshots, "_PAGE_ROWS"), (snapshot, "WITHDRAWALS_MAX")):
            monkeypatch.setattr(module, name, 2 if module is snapshot else 20)
        yield made
