"""A console page sends its forms to the right place, and reports what really happened."""

import gzip
import re
from dataclasses import replace
from datetime import UTC, datetime
from unittest.mock import AsyncMock

import pytest

from frontends.console import failures
from frontends.console.request_context import TrialResult
from frontends.console.safe_text import SafeText
from messages.answer import Answer
from messages.codec import Limits
from store.contract import Transaction
from store.messaging import dead_letters, inbox
from tests.helpers.databases import change, rows
from tests.helpers.site_at_night import at_night
from tests.unit.frontends.cli.filled_store import message
from tests.unit.frontends.console.console_desk import BUG, Desk, desk, fail

__all__ = ["desk"]  # a fixture


async def test_a_message_can_be_discarded_while_its_content_is_shown(desk: Desk) -> None:
    await fail(desk.site.store, 1)
    await desk.sign_in()
    path = "/messages/1/reveal"
    page = (await desk.browser.post(path, {"no": "1", "why": "The sender asks."})).text
    (target,) = re.findall(r'discard this message</h2>\s*<form method="post"(?: action="([^"]+)")?', page)
    await desk.browser.post(target or path, {"do": "discard", "no": "1", "why": "It is a test message."})
    assert await desk.open_failures() == 0


async def test_a_page_refreshes_itself_only_if_its_url_can_be_loaded_again(desk: Desk) -> None:
    """Otherwise it would claim to be out of date after five seconds."""
    await fail(desk.site.store, 1)
    await desk.sign_in()
    assert 'id="pause"' in (await desk.browser.get("/messages/1")).text
    assert 'id="pause"' not in (await desk.browser.get("/messages/2")).text
    assert 'id="pause"' not in (await desk.browser.post("/messages/1/reveal", {"no": "1", "why": "Asked."})).text


async def test_content_without_its_key_is_no_database_outage_and_no_disclosure(desk: Desk) -> None:
    now = datetime.now(UTC)
    envelope = replace(message("m1"), sealed_with="retired")

    async def fail_sealed(tx: Transaction) -> None:
        (seq,) = (await inbox.claim_all(tx, [envelope], now)).values()
        await inbox.settle(tx, seq, "dead", None, now)
        await dead_letters.put(tx, seq=seq, envelope=envelope, reason=BUG, origin="process", attempts=5, now=now)

    await desk.site.store.write(fail_sealed)
    await desk.sign_in()
    assert "is not available. The encrypted body" in await desk.said("/messages/1/reveal", {"no": "1", "why": "Asked."})
    assert await rows(desk.site.store, "SELECT act FROM operator_acts") == []


@pytest.mark.parametrize(("status", "text"), [("accepted", "succeeded"), ("partly_accepted", "only partly accepted")])
async def test_a_trial_replay_tells_a_partial_success_from_a_full_one(desk: Desk, monkeypatch, status, text) -> None:
    await_outcome = failures._await_outcome

    async def process_at_once(context, seq: int, begun_at: datetime) -> TrialResult:
        reply = Answer(status=status, message_id="m0", kind="ticket.opened").model_dump_json()
        await desk.site.store.write(lambda tx: inbox.settle(tx, seq, "done", reply, begun_at))
        return await await_outcome(context, seq, begun_at)

    monkeypatch.setattr(failures, "_await_outcome", process_at_once)
    cause = await fail(desk.site.store, 2)
    await desk.sign_in()
    assert text in await desk.said(f"/failures/{cause}", {"do": "try", "upto": "2", "why": "Fixed."})


async def test_a_double_click_replays_one_message(desk: Desk, monkeypatch) -> None:
    monkeypatch.setattr(
        failures, "_await_outcome", AsyncMock(return_value=TrialResult(SafeText("Done."), is_good=True))
    )
    path = f"/failures/{await fail(desk.site.store, 3)}"
    await desk.sign_in()
    for oldest, open_count in (("1", 2), ("1", 2), ("2", 1)):
        await desk.said(path, {"do": "try", "upto": "3", "oldest": oldest, "why": "Fixed."})
        assert len(await rows(desk.site.store, "SELECT no FROM dead_letters WHERE state = 'open'")) == open_count
    assert 'name="oldest" value="3"' in (await desk.browser.get(path)).text


async def test_a_filter_without_matches_does_not_hide_other_outgoing_messages(desk: Desk) -> None:
    await desk.site.store.write(lambda tx: at_night(tx, datetime.now(UTC), failures=1))
    await change(desk.site.store, "UPDATE outbox SET state = 'sent' WHERE name <> 'account.password_reset'")
    await desk.sign_in()
    page = (await desk.browser.get("/outgoing?name=submission.status_report&state=refused")).text
    assert "No outgoing messages need your decision" not in page
    assert "Show all" in page


@pytest.mark.parametrize("ending", ["replay all", "resolved elsewhere", "failed again"])
async def test_a_new_incident_starts_at_the_first_step(desk: Desk, monkeypatch, ending) -> None:
    result = TrialResult(SafeText("The trial has ended."), is_good=ending != "failed again")
    monkeypatch.setattr(failures, "_await_outcome", AsyncMock(return_value=result))
    cause = await fail(desk.site.store, 2)
    path = f"/failures/{cause}"
    await desk.sign_in()
    assert "Old reason" in await desk.said(path, {"do": "try", "upto": "2", "why": "Old reason"})
    if ending == "replay all":
        await desk.said(path, {"do": "replay", "upto": "2", "why": "Old reason"})
    else:
        await change(desk.site.store, "UPDATE dead_letters SET state = 'replayed'")
    await fail(desk.site.store, 1, first=2)
    if ending == "failed again":  # The new dead letter then belongs to the message of the trial.
        await change(desk.site.store, "UPDATE dead_letters SET seq = 1 WHERE state = 'open'")
    desk.site.snapshots.forget()
    page = (await desk.browser.get(path)).text
    assert ("Old reason" in page) == (result.text in page) == (ending == "failed again")


@pytest.mark.parametrize("damage", ["", "shortened", "too large"])
async def test_a_compressed_file_is_described_and_shown_unpacked(desk: Desk, monkeypatch, damage) -> None:
    now, packed = datetime.now(UTC), gzip.compress(b"TH*4.2*1*01**20260101*1200*P**~~PAT*ALDER~" + b"DSP*00~" * 99)
    envelope = replace(message("m1"), body=packed[:-9] if damage == "shortened" else packed, content_encoding="gzip")
    if damage == "too large":
        monkeypatch.setattr(Limits, "body_bytes_max", lambda *_: 200)

    async def fail_packed(tx: Transaction) -> None:
        (seq,) = (await inbox.claim_all(tx, [envelope], now)).values()
        await inbox.settle(tx, seq, "dead", None, now)
        await dead_letters.put(tx, seq=seq, envelope=envelope, reason=BUG, origin="process", attempts=5, now=now)

    await desk.site.store.write(fail_packed)
    await desk.sign_in()
    assert ("not JSON" in (await desk.browser.get("/messages/1")).text) == bool(damage)
    assert ("PAT*ALDER" in (await desk.browser.post("/messages/1/reveal", {"no": "1", "why": "Asked."})).text) != bool(
        damage
    )
