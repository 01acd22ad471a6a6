"""The pages about failures: all causes, and one cause with Rehearse, Try one, Replay and Discard."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Sequence
from dataclasses import replace
from datetime import timedelta
from typing import Final

from starlette.responses import Response

from handlers.operations.operator_alerts import running
from store.messaging import dead_letters, deferred
from store.operations import message_history
from store.operations.overview import Cause, Status
from workers.operator_tools.operator_actions import DISCARD, REPLAY, Decision, spaced
from workers.operator_tools.rehearsal import Rehearsal
from workers.web.console import safe_text
from workers.web.console.request_context import Tried, Visit
from workers.web.console.safe_text import Shown

REHEARSED_MAX: Final = 200
_PER_SECOND: Final = 20.0
_LISTED_MAX = 20
_TRY_SECONDS, _LOOK_SECONDS = 8.0, 0.2


class _Failures:
    """The messages of one cause: those that have failed, and those that are tried again. One of the two exists."""

    def __init__(self, failed: Cause | None, retried: Cause | None) -> None:
        self.failed, self.retried = failed, retried
        both = [cause for cause in (failed, retried) if cause is not None]
        self.newest = max(both, key=lambda cause: cause.newest_at)
        self.first_at = min(cause.first_at for cause in both)
        self.is_arriving = any(cause.recent for cause in both)


async def failures_page(visit: Visit) -> Response:
    """List the causes, also of messages that are still tried again: they show a bug minutes before the first failure."""
    status = (await visit.site.snapshots.latest()).status
    failed = {cause.cause: cause for cause in status.causes}
    retried = {cause.cause: cause for cause in status.waiting if cause.is_retried}
    rows = [_Failures(failed.get(cause), retried.get(cause)) for cause in failed | retried]
    rows.sort(key=lambda row: not row.is_arriving)
    number = sum(one.count for one in status.causes)
    title = f"{safe_text.counted(number, 'message')} failed" if number else "No message has failed"
    return await visit.page("failures", title, rows=rows)


async def cause_page(visit: Visit) -> Response:
    """Show one cause, and lead from the repair to the replay."""
    cause = visit.request.path_params["cause"]
    status = (await visit.site.snapshots.latest()).status
    failed = next((found for found in status.causes if found.cause == cause), None)
    retried = next((found for found in status.waiting if found.cause == cause), None)
    if failed is None and retried is None:
        return await visit.page("solved", "These failures are solved")
    rows = await visit.site.store.read(lambda tx: dead_letters.newest_of_cause(tx, cause, most=_LISTED_MAX))
    failures, number = _Failures(failed, retried), failed.count if failed else 0
    kind = safe_text.kind(failures.newest.kind)
    counted = safe_text.counted(number, f"{kind} message")
    title = f"{counted} failed" if number else f"{kind} messages fail and are tried again"
    rehearsal, tried = visit.site.rehearsals.get(cause), visit.site.tries.get(cause)
    return await visit.page(
        "cause", title, failures=failures, number=number, rows=rows, upto=max((row["no"] for row in rows), default=0),
        rehearsed=min(number, REHEARSED_MAX), rehearsal=rehearsal, outcomes=_outcomes(rehearsal) if rehearsal else (),
        tried=tried, old_relays=old_relays(status, failed) if failed else (), lasts=timedelta(seconds=number / _PER_SECOND),
        step=3 if tried is not None and tried.is_good else 2 if rehearsal is not None and rehearsal.has_success else 1,
    )  # fmt: skip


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
    path, messages = f"/failures/{cause}", safe_text.counted(len(numbers), "message")
    match chosen:
        case "try":
            tried = site.tries[cause] = replace(await _try_one(visit, numbers[0], decision), why=decision.why)
            return visit.go(path, tried.text, is_refusal=not tried.is_good)
        case "replay":
            pace = spaced(visit.now, per_second=_PER_SECOND, defer_days=site.programme.policy.defer_days)
            await _start_action(visit, REPLAY.perform(site.store, numbers, decision, pace))
            return visit.go(path, f"{messages} will run again, {_PER_SECOND:g} a second.")
        case "discard":
            await _start_action(visit, DISCARD.perform(site.store, numbers, decision))
            return visit.go("/failures", f"{messages} will be discarded.")
    return visit.refuse(path, "Nothing was done. Choose one of the buttons.")


async def _start_action(visit: Visit, results: AsyncIterator[tuple[int, bool]]) -> None:
    """Wait for the first transaction, so that the operator sees if the action cannot be done. Do the rest in the background."""
    await anext(results)
    visit.site.in_background(_finish_action(visit, results))


async def _finish_action(visit: Visit, results: AsyncIterator[tuple[int, bool]]) -> None:
    """Act on each dead letter. If the process ends meanwhile, the rest stays open, and the operator decides again."""
    async for _ in results:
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
            return Tried(Shown(f"Message {seq} succeeded after {safe_text.span(visit.now - begun_at)}."), is_good=True)
        if state != "waiting":
            word = "was refused" if state == "refused" else "failed again"
            return Tried(Shown(f"Message {seq} {word}. Open it to see why."), is_good=False)
        waits = await store.read(lambda tx: deferred.reason_to_wait(tx, seq))
        if waits is not None and waits["code"] != "replayed":
            return Tried(Shown(f"Message {seq} did not succeed. It waits for another try."), is_good=False)
        await asyncio.sleep(_LOOK_SECONDS)
    return Tried(Shown(f"Message {seq} has not run yet. Does a relay run?"), is_good=False)


def _outcomes(rehearsal: Rehearsal) -> Sequence[tuple[bool, int, str]]:
    """Return whether each outcome is good, its number and its words. The good ones come first."""
    found = [(True, rehearsal.done, "would succeed")] if rehearsal.done else []
    found += [(True, rehearsal.mails, "e-mails would be sent")] if rehearsal.mails else []
    found += [(False, number, f"would be refused ({code})") for code, number in rehearsal.refused.most_common()]
    found += [(False, number, f"would wait ({code})") for code, number in rehearsal.waiting.most_common()]
    found += [(False, number, f"would fail again ({what})") for what, number in rehearsal.failed.most_common()]
    return found
