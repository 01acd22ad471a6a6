"""A guess at ``?check`` is rejected if it would do the opposite of what it says."""

import httpx2
import pytest

from messages.codec import Limits
from tests.helpers.repository import ROOT
from workers.factory import build_programme
from workers.settings import Settings
from workers.web.http_api import HttpApi


async def post(query):
    api = HttpApi("amqp://127.0.0.1/", None, build_programme(Settings()), Limits())
    body = (ROOT / "messages/samples/ticket.opened.json").read_bytes()
    async with httpx2.AsyncClient(transport=httpx2.ASGITransport(api.app()), base_url="http://localhost") as client:
        return await client.post(
            f"/messages/ticket.opened?{query}", content=body, headers={"Content-Type": "application/json"}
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
