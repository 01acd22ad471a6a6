"""The URL in ``Location`` leads to the reply to the very message that was posted."""

import asyncio
import hashlib
import json
from dataclasses import replace

import httpx2
import pytest

from frontends.http_api.app import HttpApi
from messages.codec import Limits, decode, list_client_bodies
from messages.envelope import Envelope
from tests.helpers.http_api import SAMPLES
from tests.helpers.site import example_ticket
from tests.unit.workers.processing import bench, threads
from workers.client import Publisher

__all__ = ["bench", "threads"]  # fixtures


@pytest.fixture
def queued(monkeypatch):
    """The messages that were published, and that no worker has taken."""
    envelopes = []

    async def publish_body(publisher, kind, body, *, content_type, message_id, **_):
        envelopes.append(Envelope(message_id, kind, publisher.user, body, content_type))

    monkeypatch.setattr(Publisher, "connect", lambda _: asyncio.sleep(0))
    monkeypatch.setattr(Publisher, "publish_body", publish_body)
    return envelopes


@pytest.fixture
async def client(bench, queued):
    api = HttpApi("amqp://localhost/", bench.store, bench.processor.programme, Limits())
    transport = httpx2.ASGITransport(api.app())
    async with httpx2.AsyncClient(transport=transport, base_url="http://localhost", auth=("portal", "x")) as client:
        yield client
    await api.close()


async def post(client, body, kind="ticket.opened", **headers):
    """Post a message under the key ``k``, and return the URL to poll."""
    headers = {"Content-Type": "application/json", "Idempotency-Key": "k", "Prefer": "wait=0"} | headers
    response = await client.post(f"/messages/{kind}", content=body, headers=headers)
    assert response.status_code == 202, response.text
    assert response.json()["kind"] == kind
    return response.headers["location"]


async def poll(client, *locations):
    return [(await client.get(location)).status_code for location in locations]


async def test_a_reused_key_leads_to_its_refusal(client, bench, queued):
    first, second, repeat = [await post(client, example_ticket(name).model_dump_json()) for name in ("a", "b", "a")]
    earlier_form = "/answers/k?receipt=" + hashlib.sha256(b"portal\0k").hexdigest()[:16]
    assert await poll(client, first, second, earlier_form, "/answers/k") == [202, 202, 202, 404]
    await bench.process(queued[0])
    assert await poll(client, first, second, repeat) == [200, 202, 200]
    assert (await client.get(first)).json()["kind"] == "ticket.opened"
    assert (await client.get(second)).headers["location"] == second
    await bench.process(*queued[1:])
    assert await poll(client, first, second, repeat, earlier_form, "/answers/k") == [200, 422, 200, 200, 200]
    refusal = (await client.get(second)).json()
    assert (refusal["code"], refusal["message_id"]) == ("message_id_reused", "k")


@pytest.mark.parametrize("kind", ["credential.roster_received", "import.licenses", "registration.submitted"])
async def test_a_repeat_leads_to_the_reply_that_the_workers_give_it(client, bench, queued, kind):
    """The first two types have several encodings, and the third has a password, which the API encrypts."""
    fields = json.loads((SAMPLES / f"{kind}.json").read_bytes())
    await post(client, json.dumps(fields), kind)
    posted = queued.pop()
    first_bodies = list_client_bodies(decode(posted, Limits())) or [posted.body]
    await bench.process(replace(posted, body=first_bodies[0]))
    repeat = await post(client, json.dumps(fields), kind)
    assert (await client.get(repeat)).json() == (await client.get("/answers/k")).json()


async def test_the_url_has_no_digest_of_a_patient_query(client):
    location = await post(client, (SAMPLES / "history.requested.json").read_bytes(), "history.requested")
    assert "." not in location


@pytest.mark.parametrize(
    "headers",
    [
        {"Content-Type": "application/json; note=" + "x" * 300},
        {"Content-Type": "application/json" + " " * 300 + "; charset=utf-8"},
        {"Content-Disposition": "attachment; filename*0=a; filename*=b"},
    ],
)
async def test_odd_headers_do_not_keep_a_message_from_being_sent(client, queued, headers):
    await post(client, example_ticket("a").model_dump_json(), **headers)
    assert [envelope.content_type for envelope in queued] == ["application/json"]
