"""Reports take account of an error from before the upgrade, which has no digest of its patient (rules 47, 93)."""

import json

import pytest

from tests.helpers.pharmacy_files import json_record
from tests.releases.stores.copies import upgraded


async def read_report(site, request_id):
    await site.project()
    person = {"last_name": "EXAMPLE", "first_name": "ROBIN", "date_of_birth": "1980-01-01"}
    question = {"request_id": request_id, "requester": "doctor", "is_current_patient": True, "patient": person}
    return json.loads(await site.ask("history.requested", question))["report"]


async def read_cautions(site, request_id):
    return {caution["code"] for caution in (await read_report(site, request_id))["cautions"]}


@pytest.mark.long
@pytest.mark.parametrize("name", ["format17", "format19"])
async def test_an_earlier_error_causes_the_caution_until_it_is_corrected(name, empty_store_url, tmp_path):
    async with upgraded(name, empty_store_url, tmp_path) as site:
        rejected = json_record("RX20", dispenser={"dea": "BX1234563"}, written_on="2026-06-05", filled_on="2026-06-05")
        refill = rejected | {"filled_on": "2026-06-11", "fill_number": 1}
        await site.send("dispensation.record_submitted", refill, sender="gateway")
        assert "records_rejected" in await read_cautions(site, "before")
        await site.send("dispensation.record_submitted", rejected | {"quantity": "60"}, sender="gateway")
        assert "records_rejected" not in await read_cautions(site, "after")


@pytest.mark.long
async def test_the_revision_that_corrects_an_earlier_error_may_be_a_duplicate(empty_store_url, tmp_path):
    async with upgraded("format17", empty_store_url, tmp_path) as site:
        rejected = json_record("RX20", dispenser={"dea": "BX1234563"}, written_on="2026-06-05", filled_on="2026-06-05")
        for changes in ({"fill_number": 1}, {"status": "revise"}):
            await site.send("dispensation.record_submitted", rejected | changes, sender="gateway")
        fills = [fill for fill in (await read_report(site, "after"))["fills"] if fill["prescription_number"] == "RX20"]
        assert ["possible_duplicate" in fill["marks"] for fill in fills] == [True, True]
