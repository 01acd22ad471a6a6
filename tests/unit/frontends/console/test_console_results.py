"""A console page reports the state after an action, and keeps what the operator has entered."""

from datetime import UTC, datetime, timedelta

import pytest

from store.messaging import outbox
from store.messaging.outbox import OutgoingMessage
from tests.helpers.databases import change
from tests.helpers.running import runs_well
from tests.unit.frontends.console.console_desk import desk, fail

__all__ = ["desk"]  # fixture


@pytest.mark.parametrize(
    ("state", "title"),
    [
        ("waiting", "1 message is being replayed"),
        ("dead", "1 message failed again"),
        ("refused", "1 replayed message was rejected"),
        ("done", "These dead letters have been resolved"),
    ],
)
async def test_a_cause_is_resolved_only_when_its_messages_are(desk, state, title):
    path = f"/failures/{await fail(desk.site.store, 1)}"
    await desk.sign_in()
    page = await desk.said(path, {"do": "replay", "upto": "1", "why": "Fixed."})
    assert ("is being replayed" in page, 'class="good"' in page) == (True, False)
    await change(desk.site.store, f"UPDATE inbox SET state = '{state}'")
    page = (await desk.browser.get(path)).text
    assert (title in page, 'class="good"' in page) == (True, state == "done")


async def test_an_unknown_cause_is_not_resolved(desk):
    await desk.sign_in()
    page = (await desk.browser.get("/failures/made-up")).text
    assert ("No failed messages have this cause" in page, 'class="good"' in page) == (True, False)


async def queue_email(desk, waited):
    now = datetime.now(UTC)
    email = OutgoingMessage("mail", "account.password_reset", "robin@example.org", {}, key="1")
    await desk.site.store.write(lambda tx: runs_well(tx, now))
    await desk.site.store.write(lambda tx: outbox.stage_all(tx, [email], now - waited))
    await desk.sign_in()


@pytest.mark.parametrize(("minutes", "is_behind"), [(0, False), (4, True)])
async def test_the_outbox_is_behind_whenever_the_overview_says_so(desk, minutes, is_behind):
    await queue_email(desk, timedelta(minutes=minutes))
    overview, page = [(await desk.browser.get(path)).text for path in ("/", "/outgoing")]
    assert ("behind: 1 email" in overview, "behind: 1 email" in page, "● OK" not in page) == (is_behind,) * 3


@pytest.mark.parametrize(("reply", "is_response"), [("released by an operator", False), ("451 Try later", True)])
async def test_a_release_is_not_the_mail_servers_response(desk, reply, is_response):
    await queue_email(desk, timedelta())
    await change(desk.site.store, f"UPDATE outbox SET reply = '{reply}'")
    assert ("Last response from the mail server" in (await desk.browser.get("/outgoing")).text) == is_response


async def test_a_dry_run_keeps_the_job_date_and_reason_and_a_pause_uses_up_the_reason(desk):
    await desk.sign_in()
    form = {"part": "administrators_digest", "on": "2026-06-01", "why": "Asked by lee@example.org"}
    kept = ("<option selected>administrators_digest<", 'value="2026-06-01"', 'value="Asked by lee@example.org"')
    for button, expected in (("rehearse", kept), ("pause", kept[:2])):
        page = await desk.said("/schedule", form | {"do": button})
        assert tuple(entry for entry in kept if entry in page) == expected
    assert "<option selected>" not in (await desk.browser.get("/schedule")).text
    assert "Please select a job" in await desk.said("/schedule", {"do": "pause", "why": "No job."})


async def test_a_preview_or_refusal_keeps_the_reason(desk):
    cause = await fail(desk.site.store, 1)
    await desk.sign_in()
    for path in (f"/failures/{cause}", "/messages/1"):
        for button in ("rehearse", "audience", "unknown"):
            page = await desk.said(path, {"do": button, "upto": "1", "no": "1", "why": "Fixed <b>"})
            assert 'value="Fixed &lt;b&gt;"' in page
