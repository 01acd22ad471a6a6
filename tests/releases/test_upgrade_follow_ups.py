"""Files that failed, and days that were skipped, before the upgrade get no follow-up afterward."""

from datetime import timedelta

import pytest

from store.dispensing import submissions
from tests.releases.stores.copies import upgraded
from tests.unit.handlers.bench import HandlerBench


@pytest.mark.long
async def test_an_upgraded_database_sends_no_reminders_of_earlier_failed_files(empty_store_url, tmp_path):
    async with upgraded("format6", empty_store_url, tmp_path) as site:
        assert "failed" in {row["verdict"] for row in await site.store.read(submissions.load_page)}
        bench = HandlerBench(site.store, site.processor.programme, site.clock.now)
        reminded_of = []
        for days in range(1, 9):
            for mail in await bench.sweep(bench.today + timedelta(days=days), "error_reminders"):
                reminded_of += mail.facts["files"]
        assert reminded_of, "The reminders of rejected records continue."
        assert [row for row in reminded_of if "failure" in row or "missing_days" in row] == []
        assert await site.rows("SELECT DISTINCT problem FROM open_errors") == [("records",)]
        assert await site.rows("SELECT dispenser FROM reporting_gaps") == []
