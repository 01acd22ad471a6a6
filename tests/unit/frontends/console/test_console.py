"""The console lets only signed-in operators in, does only what they chose, and shows no patient data."""

import re
from collections import Counter
from datetime import UTC, datetime, timedelta
from unittest.mock import patch

import pytest

from frontends.console import safe_text
from frontends.console.app import ROUTES
from frontends.console.request_context import ConsoleContext
from store.messaging import dead_letters, inbox
from store.operations import flow, integrity_checks
from store.operations.audit import ChainHead
from store.operations.integrity_checks import IntegrityResult
from tests.helpers.console import every_page, site_of
from tests.helpers.databases import change, rows, sqlite_store
from tests.helpers.running import process
from tests.helpers.site_at_night import at_night
from tests.unit.frontends.cli.filled_store import SECRET, fill, message
from tests.unit.frontends.console.console_desk import BUG, Desk, desk, fail
from tests.unit.workers.processing import ProcessorBench, bench, threads, ticket
from workers.infrastructure.heartbeat import Heartbeat
from workers.operator_tools.rehearsal import Rehearsal, SupersededLetter
from workers.settings import load_settings

__all__ = ["bench", "desk", "threads"]  # fixtures


async def test_a_link_signs_in_once(desk: Desk) -> None:
    """Without it no page opens, and a second use is refused."""
    assert (await desk.browser.get("/")).status == 401
    link = await desk.sign_in()
    assert "No worker is running" in (await desk.browser.get("/")).text
    desk.browser.cookie = ""
    assert (await desk.browser.get(link.removeprefix("http://127.0.0.1:8484"))).status == 403
    assert (await desk.browser.get("/")).status == 401


async def test_who_may_only_look_cannot_act(desk: Desk) -> None:
    """Also not with a form that was made by hand."""
    cause = await fail(desk.site.store, 1)
    await desk.sign_in("look")
    assert (await desk.browser.get(f"/failures/{cause}")).status == 200
    form = {"do": "discard", "upto": "1", "why": "By hand."}
    paths = [path for method, path, right, _ in ROUTES if method == "POST" and right != "look"]
    assert len(paths) > 6
    for path in paths:
        answer = await desk.browser.post(path.replace("{cause}", cause).replace("{seq:int}", "1"), form)
        assert answer.status == 403, path
    assert await desk.open_failures() == 1


@pytest.mark.parametrize(
    "headers",
    [
        {"sec_fetch_site": "cross-site"},
        {"sec_fetch_site": "", "origin": "https://evil.example.org"},
        {"sec_fetch_site": ""},
        {"host": "evil.example.org"},
    ],
)
async def test_the_form_of_another_site_is_refused(desk: Desk, headers: dict[str, str]) -> None:
    """Also if it reaches this machine under a name of its own."""
    cause = await fail(desk.site.store, 1)
    await desk.sign_in()
    form = {"do": "discard", "upto": "1", "why": "Somebody else wants it."}
    assert (await desk.browser.post(f"/failures/{cause}", form, **headers)).status == 403
    assert await desk.open_failures() == 1


async def test_the_operator_sees_who_would_be_told_of_a_discard(desk: Desk) -> None:
    cause = await fail(desk.site.store, 1)
    await desk.sign_in()
    for path in (f"/failures/{cause}", "/messages/1"):
        await desk.browser.post(path, {"do": "audience", "upto": "1", "no": "1"})
        assert "Final reply to: portal. Email to: nobody." in (await desk.browser.get(path)).text
    assert await desk.open_failures() == 1


async def test_without_a_reason_nothing_happens(desk: Desk) -> None:
    """The next page says why."""
    cause = await fail(desk.site.store, 1)
    await desk.sign_in()
    for path, do in ((f"/failures/{cause}", "replay"), (f"/failures/{cause}", "discard"), ("/messages/1", "replay"),
                     ("/messages/1/reveal", "")):  # fmt: skip
        answer = await desk.browser.post(path, {"do": do, "upto": "1", "no": "1", "why": " "})
        assert answer.status == 303
        assert (
            "No changes were made. Please enter a reason." in (await desk.browser.get(answer.headers["location"])).text
        )
    assert await desk.open_failures() == 1
    assert await rows(desk.site.store, "SELECT act FROM operator_acts") == []


async def test_exactly_the_shown_failures_are_replayed(desk: Desk) -> None:
    """Those that arrive after the page was opened need a new decision."""
    cause = await fail(desk.site.store, 12)
    await desk.sign_in()
    page = (await desk.browser.get(f"/failures/{cause}")).text
    assert 'name="upto" value="12"' in page
    await fail(desk.site.store, 3, first=12)
    answer = await desk.browser.post(f"/failures/{cause}", {"do": "replay", "upto": "12", "why": "Fixed."})
    assert answer.status == 303
    await desk.site.finished()
    found = await rows(
        desk.site.store, "SELECT state, count(*), min(no) FROM dead_letters GROUP BY state ORDER BY state"
    )
    assert found == [("open", 3, 13), ("replayed", 12, 1)]


@pytest.mark.long
async def test_a_bug_is_on_the_first_page_before_the_first_message_is_given_up(bench: ProcessorBench) -> None:
    """30 messages meet the same bug. The page names the file and the line at once."""
    bench.refuse_tickets_like("bad%")
    await bench.process(*(ticket(f"bad{number}") for number in range(30)))
    pages = await every_page(site_of(bench.store, load_settings(), clock=bench.clock), (), ())
    assert "30 ticket.opened messages are failing and being retried" in pages["/"]
    assert re.search(r"handlers/help_desk/tickets\.py:\d+ \w+", pages["/"])
    assert await rows(bench.store, "SELECT no FROM dead_letters") == []


async def test_a_relay_with_old_code_is_named_beside_replay(desk: Desk) -> None:
    """It runs the replays. One that started after the last failure is not named."""
    now = datetime.now(UTC)
    old = process(now - timedelta(minutes=1), "app2:771", roles=("relay",))
    new = process(now + timedelta(seconds=30), "app3:1", roles=("relay",))
    for one in (old, new):
        await desk.site.store.write(lambda tx: flow.write_heartbeat(tx, one, {}))  # noqa: B023 - awaited at once
    cause = await fail(desk.site.store, 1)
    await desk.sign_in()
    page = (await desk.browser.get(f"/failures/{cause}")).text
    assert "▲ app2:771</span>" in page
    assert "app3:1" not in page


async def test_the_facts_count_messages_from_their_first_try_and_know_a_clean_stop(tmp_path):
    first = datetime(2026, 6, 15, 11, 9, tzinfo=UTC)
    now = [first]

    async def fail_after_retries(tx):
        (seq,) = (await inbox.claim_all(tx, [message("m1")], first)).values()
        await inbox.settle(tx, seq, "dead", None, now[0])
        await dead_letters.put(
            tx, seq=seq, envelope=message("m1"), reason=BUG, origin="process", attempts=5, now=now[0]
        )
        counts = {"done": 2, "refused": 1, "waiting": 4, "duplicate": 3, "dead": 1}
        await flow.write_heartbeat(
            tx, process(first, "killed:2"), {("ticket.opened", name): n for name, n in counts.items()}
        )

    async with sqlite_store(tmp_path / "pmp.db") as store:
        relay = Heartbeat(store, lambda: now[0], "stopped:1", ("relay",))
        now[0] += timedelta(minutes=7)
        await store.write(fail_after_retries)
        await relay.finish()
        now[0] += timedelta(minutes=1)
        ((cause,),) = await rows(store, "SELECT cause FROM dead_letters")
        pages = await every_page(site_of(store, load_settings(), clock=lambda: now[0]), [cause], ())
    assert "Peak: 0.6, around 7:05 AM EDT" in pages["/"], "Three messages were finished in five minutes."
    assert re.search(r'>7 min</td>\s*<td data-label="Last seen">Stopped ', pages["/"])
    assert pages["/"].count("Last heartbeat") == 1
    assert "First attempt: 7:09 AM EDT" in pages[f"/failures/{cause}"]
    assert "restart these processes first" not in pages[f"/failures/{cause}"]


async def test_a_missed_sweep_is_tested_and_then_run(desk: Desk) -> None:
    """A test sends nothing and needs no reason. A run needs one, and happens only once for a date."""
    await desk.sign_in()
    await fail(desk.site.store, 1)
    day = desk.site.programme.policy.local_date(datetime.now(UTC))
    form = {"part": "administrators_digest", "on": day.isoformat()}
    assert "would send 1 message (administrators.digest: 1)" in await desk.said("/schedule", form | {"do": "rehearse"})
    assert "Please enter a reason" in await desk.said("/schedule", form | {"do": "run"})
    assert await rows(desk.site.store, "SELECT name FROM outbox") == []
    run = form | {"do": "run", "why": "The scheduler was down."}
    assert "1 message" in await desk.said("/schedule", run)
    assert "has already run" in await desk.said("/schedule", run)
    assert await rows(desk.site.store, "SELECT name FROM outbox") == [("administrators.digest",)]
    assert await rows(desk.site.store, "SELECT act, object FROM operator_acts") == [
        ("sweep run", f"administrators_digest for {day}")
    ]


async def test_no_daily_job_runs_after_a_gap_of_over_a_week(desk: Desk) -> None:
    await desk.sign_in()
    today = desk.site.programme.policy.local_date(datetime.now(UTC))
    form = {"part": "password_expiry", "do": "run", "why": "The scheduler was down."}
    assert "job ran" in await desk.said("/schedule", form | {"on": str(today - timedelta(days=8))})
    assert "No changes were made. The daily jobs wait" in await desk.said("/schedule", form | {"on": str(today)})


async def test_one_message_is_rehearsed(desk: Desk) -> None:
    """It stays open."""
    await fail(desk.site.store, 1)
    await desk.sign_in()
    assert "the message would succeed" in await desk.said("/messages/1", {"do": "rehearse", "no": "1"})
    assert await desk.open_failures() == 1


@pytest.mark.parametrize("outcome", ["refused", "waiting", "failed", "partly_accepted", None])
async def test_only_a_dry_run_that_would_succeed_in_full_looks_like_a_success(desk: Desk, outcome) -> None:
    async def rehearse(_):
        codes = {outcome: Counter(["some_code"])} if outcome else {}
        return Rehearsal(datetime.now(UTC), done=int(outcome in (None, "partly_accepted")), **codes)

    await fail(desk.site.store, 1)
    await desk.sign_in()
    desk.site.rehearse = rehearse
    with patch.object(ConsoleContext, "redirect", autospec=True, side_effect=ConsoleContext.redirect) as redirect:
        page = await desk.said("/messages/1", {"do": "rehearse", "no": "1"})
    assert redirect.call_args.kwargs["is_refusal"] == ("some_code" in page) == bool(outcome)


async def test_a_dry_run_shows_why_a_message_is_superseded(desk: Desk) -> None:
    text = "This was not applied, because the later message number 7 (account.revoked) has decided the same matter."

    async def rehearse(numbers):
        return Rehearsal(datetime.now(UTC), superseded=[SupersededLetter(number, text, ["m7"]) for number in numbers])

    cause = await fail(desk.site.store, 1)
    await desk.sign_in()
    desk.site.rehearse = rehearse
    assert text in await desk.said("/messages/1", {"do": "rehearse", "no": "1"})
    assert text in await desk.said(f"/failures/{cause}", {"do": "rehearse", "upto": "1"})


async def test_a_content_is_revealed_after_it_is_recorded(desk: Desk) -> None:
    """No other page shows a value of the message."""
    await desk.site.store.write(fill)
    await desk.sign_in()
    for method, path, _, _ in ROUTES:
        if method == "GET":
            page = await desk.browser.get(
                path.replace("{name}", "failures").replace("{cause}", "0").replace("{seq:int}", "4")
            )
            assert (page.status, SECRET in page.text) == (200, False), path
    answer = await desk.browser.post("/messages/4/reveal", {"no": "1", "why": "The sender asks."})
    assert SECRET in answer.text
    assert answer.headers["refresh"] == "120; url=/messages/4"
    (act,) = await rows(desk.site.store, "SELECT act, object, operator, why FROM operator_acts WHERE operator = 'ana'")
    assert act == ("dead letter revealed", "dead letter 1", "ana", "The sender asks.")


@pytest.mark.parametrize(("faults", "text"), [(0, "the audit trail is intact"), (1, "found 1 error.")])
async def test_the_last_proof_is_beside_the_actions(desk: Desk, faults: int, text: str) -> None:
    """Operators see whether somebody has changed the audit trail."""
    proof = IntegrityResult(datetime.now(UTC), faults, [ChainHead(0, 1, "abc")])
    await desk.site.store.write(lambda tx: integrity_checks.record(tx, proof))
    await desk.sign_in()
    assert text in (await desk.browser.get("/actions")).text


async def test_the_actions_page_says_when_it_omits_older_entries(desk: Desk) -> None:
    await desk.sign_in()
    action = {"act": "part paused", "object": "relay", "operator": "ana", "why": "A test."}
    now = datetime.now(UTC).isoformat()
    with patch("store.operations.overview.list_operator_actions") as list_actions:
        for total, is_cut_off in ((200, False), (201, True)):
            list_actions.return_value = [{**action, "acted_at": now}] * total
            text = (await desk.browser.get("/actions")).text
            assert ("200 entries" in text, "Only the newest" in text) == (True, is_cut_off)


def test_a_page_refuses_plain_text() -> None:
    """Only text that was made for pages can be shown. The error does not repeat the text."""
    assert safe_text.finalize(safe_text.sentence("Ask bo@example.org.")) == "Ask b***@example.org."
    with pytest.raises(TypeError, match=r"^A page may not show a str\.$"):
        safe_text.finalize(SECRET)


async def test_a_template_shows_the_text_of_a_row_only_through_a_filter(desk):
    row = {"reply": "550 <bo@example.org>"}
    assert desk.site.templates.from_string("{{ row.reply|words }}").render(row=row) == "550 &lt;b***@example.org&gt;"
    with pytest.raises(TypeError, match="may not show a str"):
        desk.site.templates.from_string("{{ row.reply }}").render(row=row)


async def test_an_operator_tries_waiting_emails_now(desk):
    await desk.site.store.write(lambda tx: at_night(tx, datetime.now(UTC), failures=1))
    await desk.sign_in()
    page = (await desk.browser.get("/outgoing")).text
    assert "Retry now" in page
    assert re.search(r'"Next attempt">[^<]*\d:\d\d [AP]M', page)
    assert "Please enter a reason" in await desk.said("/outgoing", {"do": "now"})
    assert "emails will be retried now" in await desk.said("/outgoing", {"do": "now", "why": "It works again."})
    assert "No emails are waiting" in await desk.said("/outgoing", {"do": "now", "why": "Once more."})


async def test_an_operator_sees_and_retries_an_email_whose_recipient_was_rejected(desk: Desk) -> None:
    await desk.site.store.write(lambda tx: at_night(tx, datetime.now(UTC), failures=1))
    rejected = "state = 'refused', attempts = 1, reply = 'undeliverable: will be retried: 554 5.7.1 No relay'"
    await change(desk.site.store, "UPDATE outbox SET state = 'sent'")
    await change(
        desk.site.store,
        f"UPDATE outbox SET {rejected} WHERE no = (SELECT min(no) FROM outbox WHERE channel = 'mail')",
    )
    await desk.sign_in()
    page = (await desk.browser.get("/outgoing")).text
    assert all(text in page for text in ("1 rejected email will be retried", "554 5.7.1 No relay", "Retry now"))
    assert "1 email will be retried now" in await desk.said("/outgoing", {"do": "now", "why": "It works again."})


async def test_an_operator_decides_about_one_kind_of_email_at_once(desk: Desk) -> None:
    """The page shows only this kind. The others stay as they are."""
    await desk.site.store.write(lambda tx: at_night(tx, datetime.now(UTC), failures=1))
    await desk.sign_in()
    assert "submission.status_report: Rejected (2)" in (await desk.browser.get("/outgoing")).text
    page = (await desk.browser.get("/outgoing?name=submission.status_report&state=refused")).text
    listed = re.findall(r'name="listed" value="(\d+)"', page)
    assert len(listed) == 2
    for no in listed:
        assert "1 message discarded." in await desk.said(
            "/outgoing", {"all": "1", "listed": no, "do": "never", "why": "Closed."}
        )
    left = await rows(desk.site.store, "SELECT name FROM outbox WHERE state IN ('held', 'refused')")
    assert [name for (name,) in left] == ["account.password_reset"]
