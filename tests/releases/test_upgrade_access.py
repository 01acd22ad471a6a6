"""Sessions, second factors, added logins and imported data of release 0.3.0 work after the upgrade, on both engines."""

import json
from datetime import timedelta

import pytest

from tests.helpers.authenticator import generate_code
from tests.releases.stores import story
from tests.releases.stores.copies import upgraded


@pytest.mark.long
async def test_users_and_imported_data_are_as_they_were(empty_store_url, tmp_path):
    async with upgraded("format4", empty_store_url, tmp_path) as site:
        site.clock.now = story.LAST_DAY + timedelta(minutes=1)
        await _sessions_go_on(site)
        await _the_second_factor_is_asked_for(site)
        await _the_added_login_reports(site)
        await _imported_data_are_there(site)


async def _sessions_go_on(site):
    for name, factor in (("doctor", "needed"), ("guarded", "enrolled")):
        user = (await site.send("session.checked", {"session": story.SESSIONS[name]}))["result"]
        assert (user["id"], user["factor"]) == (name, factor)


async def _the_second_factor_is_asked_for(site):
    login = {"address": "guarded@example.org", "password": story.PASSWORD}
    used, unused = story.RECOVERY_CODES[:2]
    for more, refusal in (
        ({}, "code_required"), ({"code": used}, "code_wrong"), ({"code": unused}, None),
        ({"code": generate_code(story.SEED, site.clock.now)}, None),
    ):  # fmt: skip
        assert (await site.send("account.login_attempted", login | more)).get("code") == refusal


async def _the_added_login_reports(site):
    file = {"transaction": "NEW", "created_at": site.clock.now.isoformat()}
    file["records"] = [story.record("RX31", *story.OTHER)]
    answer = await site.send("dispensation.records_submitted", file, sender=story.ADDED_PUBLISHER)
    assert answer["status"] == "accepted", answer
    assert await site.rows("SELECT dispenser FROM dispensations WHERE prescription_number = 'RX31'") == [
        (story.PHARMACY,)
    ]


async def _imported_data_are_there(site):
    await site.project()
    person = {"last_name": "WILLOW", "first_name": "PAT", "date_of_birth": "1970-01-31"}
    question = {"request_id": "imported", "requester": "imported", "is_current_patient": True, "patient": person}
    fills = json.loads(await site.ask("history.requested", question))["report"]["fills"]
    assert [one["prescription_number"] for one in fills] == ["RX30"]
