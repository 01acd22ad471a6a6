"""A guess at ``?check`` is rejected if it would do the opposite of what it says."""

import json
from datetime import UTC, datetime, timedelta

import httpx2
import pytest

from frontends.http_api.app import HttpApi
from messages.codec import Limits
from tests.helpers.repository import ROOT
from workers.factory import build_programme
from workers.settings import Settings


def read_sample(kind):
    return json.loads((ROOT / f"messages/samples/{kind}.json").read_bytes())


async def post(query, kind="ticket.opened", fields=None):
    api = HttpApi("amqp://127.0.0.1/", None, build_programme(Settings()), Limits())
    body = json.dumps(fields or read_sample(kind))
    async with httpx2.AsyncClient(transport=httpx2.ASGITransport(api.app()), base_url="http://localhost") as client:
        return await client.post(
            f"/messages/{kind}?{query}", content=body, headers={"Content-Type": "application/json"}
        )


@pytest.mark.parametrize(
    "query",
    "dry_run=true dry_run dry-run=1 dryRun=yes Check check=false check=0 check=No check=false&check=true".split(),
)
async def test_a_harmful_guess_names_the_right_parameter(query):
    response = await post(query)
    assert response.status_code == 400
    assert "?check" in response.json()["title"]


@pytest.mark.parametrize("query", ["check", "check=", "check=true", "check=1"])
async def test_a_true_check_validates(query):
    assert (await post(query)).json()["status"] == "accepted"


@pytest.mark.parametrize("query", ["", "dry_run=false", "trace=1"])
async def test_other_requests_go_on_to_be_sent(query):
    assert (await post(query)).json()["code"] == "login_missing"


async def test_a_missing_field_gets_its_check_under_its_json_name():
    record = read_sample("dispensation.record_submitted") | {"days_supply": None}
    single = (await post("check", "dispensation.record_submitted", record)).json()
    listed = (await post("check", "dispensation.records_submitted", {"transaction": "T", "records": [record]})).json()
    assert (single["code"], single["field"]) == ("R14", "days_supply")
    assert [(fault["check"], fault["field"]) for fault in listed["faults"]] == [("R14", "days_supply")]


@pytest.mark.parametrize(("days_ago", "is_valid"), [(2, True), (-900, False)])
async def test_json_records_get_the_checks_of_a_file(days_ago, is_valid):
    day = str(datetime.now(UTC).date() - timedelta(days=days_ago))
    record = read_sample("dispensation.record_submitted") | {"written_on": day, "filled_on": day}
    single = await post("check", "dispensation.record_submitted", record)
    kind = "dispensation.records_submitted"
    listed = (await post("check", kind, read_sample(kind) | {"records": [record]})).json()
    assert (single.status_code, "R04" in single.text) == (200 if is_valid else 422, not is_valid)
    assert (listed["status"], "R04" in json.dumps(listed)) == ("accepted" if is_valid else "refused", not is_valid)
    assert (listed["kind"], "accepted" in listed["text"]) == (kind, False)
    assert all("The message was not sent." in reply["text"] for reply in (single.json(), listed))
