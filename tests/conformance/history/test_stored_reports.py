"""Stored reports of release 0.1.0 without their key, and after six years (rule 112). On both stores."""

from dataclasses import replace
from datetime import timedelta

from handlers.sweeps import sweeps
from store.operations import overview
from tests.helpers.histories import a_key
from tests.releases.stores.copies import upgraded
from workers import key_uses
from workers.scheduling.scheduler import Scheduler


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
            assert await site.store.read(lambda tx: key_uses.faults(tx, site.settings, later)) == []
            return {bool(content) for (content,) in await site.rows("SELECT content FROM history_copies")}

        assert await kept_after(6 * 365 - 30) == {True}
        assert await kept_after(6 * 365 + 4) == {False}
        assert await reopened(site) == ("refused", "report_erased")
        (early,) = await site.store.read(lambda tx: key_uses.faults(tx, site.settings, site.clock.now))
        assert "erased before they were six years old" in early
