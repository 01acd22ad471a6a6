"""An error from before the upgrade has no digest of its patient, but reports find it by its prescription (rule 47)."""

from __future__ import annotations

import json

import pytest

from tests.helpers.pharmacy_files import json_record
from tests.releases.stores.copies import upgraded


async def read_cautions(site, request_id):
    await site.project()
    person = {"last_name": "EXAMPLE", "first_name": "ROBIN", "date_of_birth": "1980-01-01"}
    question = {"request_id": request_id, "requester": "doctor", "is_current_patient": True, "patient": person}
    report = json.loads(await site.ask("history.requested", question))["report"]
    return {caution["code"] for caution in report["cautions"]}


@pytest.mark.long
async def test_an_earlier_error_causes_the_caution_until_it_is_corrected(empty_store_url, tmp_path):
    async with upgraded("format17", empty_store_url, tmp_path) as site:
        rejected = json_record("RX20", dispenser={"dea": "BX1234563"}, written_on="2026-06-05", filled_on="2026-06-05")
        refill = rejected | {"filled_on": "2026-06-11", "fill_number": 1}
        await site.send("dispensation.record_submitted", refill, sender="gateway")
        assert "records_rejected" in await read_cautions(site, "before")
        await site.send("dispensation.record_submitted", rejected | {"quantity": "60"}, sender="gateway")
        assert "records_rejected" not in await read_cautions(site, "after")
