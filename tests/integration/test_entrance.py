"""Clients without AMQP send messages over HTTP and get the same answers."""

import asyncio
import base64
import gzip
import json
from urllib.parse import urljoin

from pydantic import SecretStr

from tests.helpers.console import browser
from tests.helpers.http_api import SAMPLES, Client, basic, client, entrance_of, site
from tests.helpers.site import SubprocessSite, example_ticket, until

__all__ = ["client", "site"]  # fixtures

NEWER_KEY = SecretStr(base64.b64encode(b"2" * 32).decode())


async def test_a_developer_tries_a_message_in_the_browser(client: Client, site: SubprocessSite) -> None:
    """Check needs no login. Send uses the developer's own."""
    await site.start()
    async with browser() as opened:
        page = await opened.new_page()
        await page.goto(f"{client.url}/kinds/ticket.opened")
        answer = page.locator(".answer")
        await page.click("button[name=check]")
        await answer.get_by_text("The message was not sent").wait_for()
        await page.click("summary")
        await page.fill("[name=user]", client.user)
        await page.fill("[name=password]", client.password)
        numbers = []
        for _ in range(2):  # the same text again is the same message
            async with page.expect_response("**/messages/ticket.opened") as reply:
                await page.click("button[name=send]")
            numbers.append((await (await reply.value).json())["result"]["number"])
        assert numbers[0] == numbers[1]
        await answer.get_by_text(numbers[0]).wait_for()


async def test_enter_after_the_password_sends_the_message(client: Client, site: SubprocessSite) -> None:
    await site.start()
    async with browser() as opened:
        page = await opened.new_page()
        await page.goto(f"{client.url}/kinds/dispensation.file_submitted")
        answer = page.locator(".answer")
        await page.press("button[name=check]", "Enter")
        await answer.get_by_text("Validation found no errors. The message was not sent.").wait_for()
        assert site.counted.states() == {}
        await page.click("summary")
        await page.fill("[name=user]", client.user)
        for password, text in (("wrong", "login_refused"), (client.password, "were accepted")):
            await page.fill("[name=password]", password)
            await page.press("[name=password]", "Enter")
            await answer.get_by_text(text).wait_for()
        assert site.counted.states() == {"done": 1}


async def test_a_message_over_http_has_the_same_answer_and_effect(client: Client, site: SubprocessSite) -> None:
    """The same key again returns the same answer and changes nothing. Another body under the key is refused."""
    await site.start()
    body = example_ticket("t1").model_dump_json().encode()
    first = await client.send("/messages/ticket.opened", body, key="k1")
    again = await client.send("/messages/ticket.opened", body, key='"k1"')
    other = await client.send("/messages/ticket.opened", example_ticket("t2").model_dump_json().encode(), key="k1")
    later = await client.send("/answers/k1")
    assert (first.status, first.body["status"]) == (200, "accepted")
    assert (again.status, again.body, later.body) == (200, first.body, first.body)
    assert (other.status, other.body["code"]) == (422, "message_id_reused")
    assert site.counted.tickets() == ["t1"]
    bounced = (SAMPLES / "mail.bounced.json").read_bytes()
    assert (await client.send("/messages/mail.bounced", bounced, key="k2")).status == 200
    without_result = await client.send("/answers/k2")
    assert (without_result.status, without_result.body["status"]) == (200, "accepted")


async def test_a_file_with_its_name_and_gzip(client: Client, site: SubprocessSite) -> None:
    """A pharmacy sends an ASAP file and gets its report. A check stores nothing."""
    await site.start()
    file = (SAMPLES / "dispensation.file_submitted.dat").read_bytes()
    headers = {"Content_Type": "text/x-asap", "Content_Disposition": 'attachment; filename="monday.dat"'}
    checked = await client.send("/messages/dispensation.file_submitted?check", file, login="-", **headers)
    assert (checked.status, checked.body["status"]) == (200, "accepted")
    assert site.counted.states() == {}
    sent = await client.send(
        "/messages/dispensation.file_submitted", gzip.compress(file), key="f1", Content_Encoding="gzip", **headers
    )
    assert (sent.status, sent.body["status"]) == (200, "accepted")
    assert site.counted.rows("SELECT file_name FROM submissions") == [("monday.dat",)]


async def test_the_location_of_any_key_leads_to_its_answer(client, site):
    keys = ["Store #12 monday", "a?b", "50%25", "a/../b", "..", '""quoted""']
    locations = []
    for number, key in enumerate(keys):
        body = example_ticket(f"t{number}").model_dump_json().encode()
        later = await client.send("/messages/ticket.opened", body, key=key, Prefer="wait=0")
        locations.append(urljoin("/messages/ticket.opened", later.headers["location"]))
    await site.start()
    await client.send("/messages/ticket.opened", example_ticket("last").model_dump_json().encode(), key="last")
    assert [(await client.send(one)).body["message_id"] for one in locations] == [*keys[:-1], '"quoted"']


async def test_the_location_answers_202_in_every_process_until_there_is_a_result(client, site):
    body = example_ticket("t1").model_dump_json().encode()
    location = (await client.send("/messages/ticket.opened", body, key="k1", Prefer="wait=0")).headers["location"]
    async with entrance_of(site, site.settings()) as other:
        waiting = await other.send(location)
        assert (waiting.status, waiting.headers["location"]) == (202, location)
        for never_given in (location.replace("k1", "k2"), location + "0", "/answers/k2"):
            assert (await other.send(never_given)).status == 404
        await site.start()
        await client.send("/messages/ticket.opened", body, key="k1")
        assert [(await other.send(path)).status for path in (location, "/answers/k1")] == [200, 200]


async def test_a_request_that_a_stop_interrupts_is_resent_and_takes_effect_once(client, site):
    body = example_ticket("t1").model_dump_json().encode()
    await site.start("worker")  # Without a relay, no reply is sent.
    async with entrance_of(site, site.settings()) as stopped:
        waiting = asyncio.create_task(stopped.send("/messages/ticket.opened", body, key="k1", Prefer="wait=60"))
        await until(lambda: site.counted.tickets() == ["t1"], "the ticket is stored")
    reply = await waiting
    assert (reply.status, reply.body["code"], reply.headers["retry-after"]) == (503, "unavailable", "10")
    await site.start("relay")
    assert (await client.send("/messages/ticket.opened", body, key="k1")).status == 200
    assert site.counted.tickets() == ["t1"]


async def test_a_kind_whose_answer_is_never_kept_gets_no_location(client):
    body = (SAMPLES / "session.checked.json").read_bytes()
    reply = await client.send("/messages/session.checked", body, key="s1", Prefer="wait=0")
    assert (reply.status, "location" in reply.headers) == (503, False)


async def test_a_pharmacy_corrects_one_record(client: Client, site: SubprocessSite) -> None:
    """It reads what is open, sends the one record again with the right value, and finds it among its stored records."""
    await site.start()
    good = json.loads((SAMPLES / "dispensation.record_submitted.json").read_bytes())
    bad = good | {"days_supply": 0}
    body = json.dumps({"transaction": "MONDAY", "records": [bad]}).encode()
    await client.send("/messages/dispensation.records_submitted", body, key="r1")
    question = b'{"list": "open_errors"}'
    (error,) = (await client.send("/messages/dispensation.list_requested", question, key="q1")).body["result"]["items"]
    assert (error["prescription_number"], error["faults"][0]["field"]) == (good["prescription_number"], "days_supply")
    stored = await client.send("/messages/dispensation.record_submitted", json.dumps(good).encode(), key="r2")
    assert stored.body["result"]["verdict"] == "stored"
    after = await client.send("/messages/dispensation.list_requested", question, key="q1")
    assert after.body["result"]["items"] == []

    period = {"only": good["dispenser"]["dea"], "from_on": good["filled_on"], "to_on": good["filled_on"]}
    for question, field, expected in (
        ({"list": "faults", "only": "r1"}, "field", "days_supply"),
        ({"list": "records", **period}, "message_id", "r2"),
    ):
        page = await client.send("/messages/dispensation.list_requested", json.dumps(question).encode(), key=field)
        assert page.body["result"]["items"][0][field] == expected


async def test_a_password_in_plain_text_is_sealed_before_it_leaves(client: Client, site: SubprocessSite) -> None:
    """The same request again has the same bytes, so it is the same message."""
    await site.start()
    body = json.dumps({"address": "nobody@example.org", "password": "correct horse battery"}).encode()
    first = await client.send("/messages/account.login_attempted", body, key="l1")
    again = await client.send("/messages/account.login_attempted", body, key="l1")
    assert (first.status, first.body) == (again.status, again.body)
    assert first.body["code"] == "wrong"
    rotated = site.settings().model_copy(update={"sealing_keys": {"k2": NEWER_KEY} | site.settings().sealing_keys})
    async with entrance_of(site, rotated) as other:  # another process, which has a newer key
        later = await other.send("/messages/account.login_attempted", body, key="l1")
        changed = await other.send("/messages/account.login_attempted", body.replace(b"horse", b"mouse"), key="l1")
    assert (later.status, later.body) == (first.status, first.body)
    assert changed.body["code"] == "message_id_reused"
    assert b"correct horse" not in site.log().encode()


async def test_a_message_that_waits_is_taken_but_has_no_result_yet(client: Client, site: SubprocessSite) -> None:
    """The client gets an address for the result."""
    await site.start()
    body = b'{"ticket_id": "t9", "actor": "administrators@example.org"}'
    waits = await client.send("/messages/ticket.closed", body, key="c1")
    assert (waits.status, waits.body["status"], waits.headers["location"]) == (202, "waiting", "/answers/c1")
    polled = await client.send("/answers/c1")
    assert (polled.status, polled.body["code"], polled.body["until"]) == (202, "ticket_unknown", waits.body["until"])


BAD: list[tuple[str, bytes | None, dict[str, str], int, str]] = [
    ("/messages/ticket.opened", b"{}", {}, 422, "invalid"),
    ("/messages/ticket.opened", b"{", {}, 400, "not_json"),
    ("/messages/ticket.opened", b"[" * 100_000, {}, 400, "not_json"),
    ("/messages/ticket.opened", b" " * 1_100_000, {}, 413, "body_too_large"),
    ("/messages/ticket.opened", b"{}", {"Content_Type": "text/plain"}, 415, "wrong_content_type"),
    ("/messages/ticket.opened", b"{}", {"Content_Encoding": "br"}, 415, "wrong_content_encoding"),
    ("/messages/ticket.opened", b"{}", {"Content_Encoding": "gzip"}, 400, "not_gzip"),
    ("/messages/ticket.opened", gzip.compress(b" " * 9_000_000), {"Content_Encoding": "gzip"}, 413, "body_too_large"),
    ("/messages/ticket.opened", b"{}", {"login": basic("guest", "wrong")}, 401, "login_refused"),
    ("/messages/ticket.opened", b"{}", {"login": "Bearer x"}, 401, "login_missing"),
    ("/messages/ticket.opened", b"{}", {"key": "k" * 256}, 400, "message_id_missing"),
    ("/messages/ticket.sung", b"{}", {}, 404, "unknown_kind"),
    ("/answers/unknown", None, {}, 404, "not_received"),
    ("/elsewhere", None, {}, 404, "unknown_address"),
    ("/messages/ticket.opened", None, {}, 405, "wrong_method"),
]


async def test_bad_requests_get_their_documented_status(client: Client, site: SubprocessSite) -> None:
    """The problem names the cause, and nothing reaches the workers."""
    for path, body, headers, status, code in BAD:
        reply = await client.send(path, body, **{"key": "bad", **headers})
        assert (reply.status, reply.body["code"], reply.body["type"]) == (status, code, f"/problems/{code}")
        assert reply.headers["content-type"] == "application/problem+json"
    assert "ticket.opened" in (await client.send("/messages/ticket.created", b"{}", key="bad")).body["title"]
    assert "POST /messages/" in (await client.send("/tickets/1", None)).body["title"]
    assert site.counted.states() == {}
