"""The pages about failures: all causes, and one cause with Rehearse, Try one, Replay and Discard."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping, Sequence
from dataclasses import replace
from datetime import timedelta
from typing import Final

from starlette.responses import Response

from handlers.operations.needs import running
from store.contract import Row, as_moment
from store.messaging import dead_letters, deferred
from store.operations import message_history
from store.operations.overview import Cause, Status
from workers.operating.operator_actions import DISCARD, REPLAY, Action, Decision, Extra, spaced
from workers.operating.rehearsal import Rehearsal
from workers.web.console import shown
from workers.web.console.shown import Shown
from workers.web.console.visit import Tried, Visit

REHEARSED_MAX: Final = 200
_PER_SECOND: Final = 20.0
_LISTED_MAX = 20
_TRY_SECONDS, _LOOK_SECONDS = 8.0, 0.2


async def failures_page(visit: Visit) -> Response:
    """List the causes, also of messages that are still tried again: they show a bug minutes before the first failure."""
    status = (await visit.site.snapshots.latest()).status
    failed = {one.cause: one for one in status.causes}
    retried = {one.cause: one for one in status.waiting if one.is_retried}
    rows = []
    for cause in {**failed, **retried}:
        both = [one for one in (failed.get(cause), retried.get(cause)) if one is not None]
        newest = max(both, key=lambda one: one.newest_at)
        rows.append(
            {
                "path": Shown(f"/failures/{cause}"),
                "kind": shown.kind(newest.kind),
                "why": shown.words(newest.text),
                "place": Shown(newest.place),
                "arriving": sum(one.recent for one in both),
                "failed": _count(failed.get(cause)),
                "retried": _count(retried.get(cause)),
                "first": visit.at(min(one.first_at for one in both)),
                "last": visit.ago(newest.newest_at),
            }
        )
    rows.sort(key=lambda row: not row["arriving"])
    number = sum(one.count for one in status.causes)
    title = f"{shown.counted(number, 'message')} failed" if number else "No message has failed"
    return await visit.page("failures", title, rows=rows)


def _count(cause: Cause | None) -> Shown | None:
    return None if cause is None else shown.number(cause.count)


async def cause_page(visit: Visit) -> Response:
    """Show one cause, and lead from the repair to the replay."""
    cause = visit.request.path_params["cause"]
    status = (await visit.site.snapshots.latest()).status
    both = [one for one in (*status.causes, *status.waiting) if one.cause == cause]
    rows = await visit.site.store.read(lambda tx: dead_letters.newest_of_cause(tx, cause, most=_LISTED_MAX))
    if not both:
        return await visit.page("solved", "These failures are solved")
    newest, failed = (
        max(both, key=lambda one: one.newest_at),
        next((one for one in status.causes if one.cause == cause), None),
    )
    number = failed.count if failed else 0
    rehearsal, tried = visit.site.rehearsals.get(cause), visit.site.tries.get(cause)
    what = f"{shown.number(number)} {shown.kind(newest.kind)} message{'s' if number != 1 else ''} failed"
    return await visit.page(
        "cause",
        what if number else f"{shown.kind(newest.kind)} messages fail and are tried again",
        why=shown.words(newest.text), place=Shown(newest.place), code=Shown(newest.code),
        first=visit.at(min(one.first_at for one in both)), last=visit.ago(newest.newest_at),
        number=number, number_text=shown.number(number), cause=Shown(cause),
        retried=_count(next((one for one in status.waiting if one.cause == cause), None)),
        upto=max((row["no"] for row in rows), default=0), rehearsed=min(number, REHEARSED_MAX),
        rehearsal=None if rehearsal is None else _sentences(rehearsal),
        rehearsed_at=None if rehearsal is None else visit.ago(rehearsal.at), tried=tried,
        last_reason=shown.words(tried.why if tried else ""),
        step=3 if tried is not None and tried.is_good else 2 if rehearsal is not None and rehearsal.has_success else 1,
        old_relays=[] if failed is None else old_relays(status, failed),
        lasts=shown.span(timedelta(seconds=number / _PER_SECOND)),
        rows=[_row(visit, row) for row in rows],
    )  # fmt: skip


def _row(visit: Visit, row: Row) -> Mapping[str, object]:
    return {
        "seq": row["seq"],
        "sender": Shown(row["sender"]),
        "failed": visit.ago(as_moment(row["died_at"])),
        "attempts": row["attempts"],
    }


def old_relays(status: Status, failed: Cause) -> Sequence[Shown]:
    """Return the running relays that started before the last failure. They execute replays, so they may fail again."""
    return [Shown(one.machine) for one in running(status) if "relay" in one.roles and one.started_at < failed.newest_at]


async def decide(visit: Visit) -> Response:
    """Do what the operator chose for a cause: rehearse, try one, replay or discard."""
    cause, chosen = visit.request.path_params["cause"], visit.field("do")
    path, upto = f"/failures/{cause}", max(visit.numbers("upto"), default=0)
    site = visit.site
    numbers = await site.store.read(lambda tx: dead_letters.numbers_of_cause(tx, cause, upto=upto))
    if not numbers:
        return visit.refuse(path, "Nothing was done. These failures are not open any more.")
    if chosen == "rehearse":
        site.rehearsals[cause] = await site.rehearse(numbers[:REHEARSED_MAX])
        return visit.go(path, "Rehearsed. Nothing was changed.")
    decision = visit.decision()
    return visit.refuse(path) if decision is None else await _perform(visit, chosen, numbers, decision)


async def _perform(visit: Visit, chosen: str, numbers: Sequence[int], decision: Decision) -> Response:
    cause, site = visit.request.path_params["cause"], visit.site
    path, messages = f"/failures/{cause}", shown.counted(len(numbers), "message")
    match chosen:
        case "try":
            tried = site.tries[cause] = replace(await _try_one(visit, numbers[0], decision), why=decision.why)
            return visit.go(path, tried.text, is_refusal=not tried.is_good)
        case "replay":
            pace = spaced(visit.now, per_second=_PER_SECOND, defer_days=site.programme.policy.defer_days)
            site.in_background(_act_on_all(visit, REPLAY, numbers, decision, pace))
            return visit.go(path, f"{messages} will run again, {_PER_SECOND:g} a second.")
        case "discard":
            site.in_background(_act_on_all(visit, DISCARD, numbers, decision))
            return visit.go("/failures", f"{messages} will be discarded.")
    return visit.refuse(path, "Nothing was done. Choose one of the buttons.")


async def _act_on_all(
    visit: Visit, action: Action, numbers: Sequence[int], decision: Decision, extra: Extra = lambda _: {}
) -> None:
    """Act on each dead letter. If the process ends meanwhile, the rest stays open, and the operator decides again."""
    async for _ in action.perform(visit.site.store, numbers, decision, extra):
        visit.site.snapshots.forget()


async def _try_one(visit: Visit, no: int, decision: Decision) -> Tried:
    """Replay one dead letter and wait for its outcome."""
    store, begun_at = visit.site.store, visit.now
    row = await store.read(lambda tx: dead_letters.get(tx, no))
    pace = spaced(begun_at, per_second=1, defer_days=visit.site.programme.policy.defer_days)
    done = [was_possible async for _, was_possible in REPLAY.perform(store, [no], decision, pace)]
    if row is None or done != [True]:
        return Tried(Shown("Another operator has decided about this message."), is_good=False)
    seq: int = row["seq"]
    while visit.now - begun_at < timedelta(seconds=_TRY_SECONDS):
        message = await store.read(lambda tx: message_history.get(tx, seq))
        state = message["state"] if message is not None else "waiting"
        if state == "done":
            return Tried(Shown(f"Message {seq} succeeded after {shown.span(visit.now - begun_at)}."), is_good=True)
        if state != "waiting":
            word = "was refused" if state == "refused" else "failed again"
            return Tried(Shown(f"Message {seq} {word}. Open it to see why."), is_good=False)
        waits = await store.read(lambda tx: deferred.reason_to_wait(tx, seq))
        if waits is not None and waits["code"] != "replayed":
            return Tried(Shown(f"Message {seq} did not succeed. It waits for another try."), is_good=False)
        await asyncio.sleep(_LOOK_SECONDS)
    return Tried(Shown(f"Message {seq} has not run yet. Does a relay run?"), is_good=False)


def _sentences(rehearsal: Rehearsal) -> Sequence[Mapping[str, object]]:
    """Return the outcomes, the good ones first."""
    found = [(True, rehearsal.done, "would succeed")] if rehearsal.done else []
    found += [(True, rehearsal.mails, "e-mails would be sent")] if rehearsal.mails else []
    found += [(False, number, f"would be refused ({code})") for code, number in rehearsal.refused.most_common()]
    found += [(False, number, f"would wait ({code})") for code, number in rehearsal.waiting.most_common()]
    found += [(False, number, f"would fail again ({what})") for what, number in rehearsal.failed.most_common()]
    return [
        {"is_good": is_good, "number": shown.number(number), "what": shown.words(what)}
        for is_good, number, what in found
    ]
