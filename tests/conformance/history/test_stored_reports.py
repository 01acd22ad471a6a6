"""Stored reports of release 0.1.0 without their key, and after six years (rule 112). On both stores."""

import json
from dataclasses import replace
from datetime import timedelta
from types import SimpleNamespace

import pytest

from handlers.sweeps import sweeps
from messages.answer import Answer
from messages.errors import Malformed
from messages.history import HistoryReportReopened
from messages.history_report import HistoryAnswer
from store.operations import overview
from tests.helpers.histories import a_key
from tests.releases.stores.copies import upgraded
from workers.history_client import HistoryClient, ask_privately
from workers.operator_tools.key_verification import verify_encrypted_data
from workers.scheduler.scheduler import Scheduler

pytestmark = pytest.mark.long


async def reopened(site, **more):
    request_id = next(iter(site.told["reports"]))
    ((requester,),) = await site.rows(f"SELECT requester_id FROM history_requests WHERE request_id = '{request_id}'")
    body = {"request_id": request_id, "requester": requester, "reason": "A court asked for it."}
    answer = await site.send("history.report_reopened", body | {"answer_key": a_key().model_dump()} | more)
    return answer["status"], answer.get("code")


async def test_a_report_that_cannot_be_opened_is_refused_with_the_reason(empty_store_url, tmp_path):
    async with upgraded("format2", empty_store_url, tmp_path) as site:
        programme, keys = site.processor.programme, site.settings.keys_of_audit()
        assert await reopened(site, report_id="other") == ("refused", "report_unknown")
        site.processor.programme = replace(programme, report_keys={"r2": bytes(32)})
        assert await reopened(site) == ("refused", "report_key_missing")
        site.processor.programme = programme

        async def kept_after(days):
            later = site.clock.now + timedelta(days=days)
            await Scheduler(site.store, programme, lambda: later, "one").run_sweep(sweeps()["retention"], later.date())
            assert (await site.store.read(lambda tx: overview.reconcile(tx, keys))).is_clean
            assert await site.store.read(lambda tx: verify_encrypted_data(tx, site.settings, later)) == []
            return {bool(content) for (content,) in await site.rows("SELECT content FROM history_copies")}

        assert await kept_after(6 * 365 - 30) == {True}
        assert await kept_after(6 * 365 + 4) == {False}
        assert await reopened(site) == ("refused", "report_erased")
        (early,) = await site.store.read(lambda tx: verify_encrypted_data(tx, site.settings, site.clock.now))
        assert "erased before they were six years old" in early


async def test_the_client_reopens_a_report_but_takes_no_other(empty_store_url, tmp_path):
    async with upgraded("format2", empty_store_url, tmp_path) as site:
        request_id = next(iter(site.told["reports"]))
        ((requester,),) = await site.rows(
            f"SELECT requester_id FROM history_requests WHERE request_id = '{request_id}'"
        )

        async def ask(message, **_):
            body = message.model_dump(mode="json", exclude_none=True) | {"request_id": request_id}
            return Answer.model_validate_json(json.dumps(await site.send(message.kind, body)))

        publisher = SimpleNamespace(ask=ask)
        answer = await HistoryClient(publisher, requester, request_id).ask(HistoryReportReopened, reason="An audit.")
        assert (answer.request_id, bool(answer.report.fills)) == (request_id, True)
        with pytest.raises(Malformed, match="a different request"):
            await ask_privately(
                publisher, HistoryReportReopened, HistoryAnswer, request_id="other", requester=requester, reason="Why."
            )
