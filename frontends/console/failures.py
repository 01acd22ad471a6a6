"""The console pages about failed messages: the list of causes, and the page of one cause.

A cause groups the messages that failed for the same reason. After fixing a cause, the operator takes three steps:
rehearse (a dry run that is rolled back), try one message for real, and replay all. The operator can also discard them.
"""

import asyncio
from collections import Counter
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping, Sequence
from dataclasses import replace
from datetime import datetime, timedelta
from typing import Final

from starlette.responses import Response

from frontends.console import safe_text
from frontends.console.request_context import ConsoleContext, TrialResult
from frontends.console.safe_text import SafeText
from handlers.operations.operator_alerts import list_running_processes
from messages.answer import Answer
from store.contract import Row
from store.messaging import dead_letters, deferred
from store.operations import message_history
from store.operations.overview import FailureGroup, Status
from workers.consumer.deferred import select_bulk_kinds
from workers.operator_tools.discards import Discarder, preview_discard
from workers.operator_tools.operator_actions import REPLAY, Decision, build_replay_schedule
from workers.operator_tools.rehearsal import Rehearsal

REHEARSED_MAX: Final = 200
_REPLAYS_PER_SECOND: Final = 20.0
_LISTED_MAX = 20
_TRY_SECONDS = 8.0
"""How long the step "Try one" waits for the message's outcome."""
_POLL_SECONDS = 0.2


class _Failures:
    """The messages of one cause: its dead letters, and those that are still being retried. At least one group exists."""

    def __init__(self, failed: FailureGroup | None, retried: FailureGroup | None) -> None:
        self.failed = failed
        self.retried = retried
        groups = [group for group in (failed, retried) if group is not None]
        self.newest = max(groups, key=lambda group: group.newest_at)
        self.first_at = min(group.first_at for group in groups)
        self.is_arriving = any(group.recent for group in groups)
        """Whether messages were added in the last ten minutes."""


async def failures_page(context: ConsoleContext) -> Response:
    """List the causes. Messages that are still being retried count too: they reveal a bug minutes before any dead letter."""
    status = (await context.site.snapshots.latest()).status
    failed = {group.cause: group for group in status.causes}
    # ``causes`` groups the open dead letters, and ``waiting`` the deferred messages, of which only some await a retry.
    retried = {group.cause: group for group in status.waiting if group.is_retried}
    rows = [_Failures(failed.get(cause), retried.get(cause)) for cause in failed | retried]
    rows.sort(key=lambda row: not row.is_arriving)
    failed_count = sum(group.count for group in status.causes)
    if failed_count:
        title = f"{safe_text.pluralize(failed_count, 'message')} failed"
    elif retried:
        retried_count = sum(group.count for group in retried.values())
        title = f"{safe_text.pluralize(retried_count, 'message is', 'messages are')} being retried"
    else:
        title = "No dead letters"
    return await context.page("failures", title, rows=rows)


async def cause_page(context: ConsoleContext) -> Response:
    """Show one cause, and guide the operator through the three steps."""
    cause = context.request.path_params["cause"]
    status = (await context.site.snapshots.latest()).status
    # ``causes`` groups the open dead letters. ``waiting`` groups all deferred messages, whether they await a retry or a
    # prerequisite. The list of causes shows only those that await a retry, but this page accepts any cause.
    failed = _find_group(status.causes, cause)
    retried = _find_group(status.waiting, cause)
    if failed is None and retried is None:
        return await _outcomes_page(context, cause)
    newest_letters = await context.site.store.read(
        lambda tx: dead_letters.newest_of_cause(tx, cause, limit=_LISTED_MAX)
    )
    # The form sends this number back, so that an action leaves out dead letters that arrive after the page was shown.
    last_letter_number = max((letter["no"] for letter in newest_letters), default=0)
    letter_numbers = await context.site.store.read(
        lambda tx: dead_letters.numbers_of_cause(tx, cause, upto=last_letter_number)
    )
    failures = _Failures(failed, retried)
    failed_count = failed.count if failed else 0
    # A message that fails its trial keeps its time of receipt, so only a new incident begins after the last step.
    if context.site.last_step_at.get(cause, failures.first_at) < failures.first_at:
        _forget_steps(context, cause)
    last_rehearsal = context.site.rehearsals.get(cause)
    last_try = context.site.tries.get(cause)  # The result of the step "Try one".
    return await context.page(
        "cause",
        _format_title(failures, failed_count),
        failures=failures,
        failed_count=failed_count,
        rows=newest_letters,
        last_letter_number=last_letter_number,
        oldest_letter_number=min(letter_numbers, default=0),
        rehearsal_size=min(failed_count, REHEARSED_MAX),
        rehearsal=last_rehearsal,
        outcomes=_list_outcomes(last_rehearsal) if last_rehearsal else (),
        last_try=last_try,
        old_relays=find_outdated_relays(status, failed) if failed else (),
        replay_duration=timedelta(seconds=failed_count / _REPLAYS_PER_SECOND),
        step=_current_step(last_rehearsal, last_try),
    )


async def _outcomes_page(context: ConsoleContext, cause: str) -> Response:
    """Show what has become of a cause's messages. A replay closes a dead letter before its message has an outcome."""
    counts = await context.site.store.read(lambda tx: dead_letters.count_outcomes(tx, cause))
    if not counts:
        title = "No failed messages have this cause"
    elif "waiting" in counts:
        title = f"{safe_text.pluralize(counts['waiting'], 'message is', 'messages are')} being replayed"
    elif "dead" in counts:
        title = f"{safe_text.pluralize(counts['dead'], 'message')} failed again"
    elif "refused" in counts:
        title = f"{safe_text.pluralize(counts['refused'], 'replayed message was', 'replayed messages were')} rejected"
    else:
        title = "These dead letters have been resolved"
    outcomes = [(safe_text.state(state), count) for state, count in counts.items()]
    return await context.page("outcomes", title, outcomes=outcomes)


def _forget_steps(context: ConsoleContext, cause: str) -> None:
    for steps in (context.site.rehearsals, context.site.tries, context.site.last_step_at):
        steps.pop(cause, None)


def _find_group(groups: Sequence[FailureGroup], cause: str) -> FailureGroup | None:
    return next((group for group in groups if group.cause == cause), None)


def _format_title(failures: _Failures, failed_count: int) -> str:
    kind = safe_text.kind(failures.newest.kind)
    if not failed_count:
        state = "failing and being retried" if failures.newest.is_retried else "waiting"
        return f"{kind} messages are {state}"
    messages = safe_text.pluralize(failed_count, f"{kind} message")
    return f"{messages} failed"


def _current_step(last_rehearsal: Rehearsal | None, last_try: TrialResult | None) -> int:
    """Return the step to highlight: 1 to rehearse, 2 to try one message, or 3 to replay all."""
    if last_try is not None and last_try.is_good:
        return 3
    if last_rehearsal is not None and last_rehearsal.has_success:
        return 2
    return 1


def find_outdated_relays(status: Status, failed: FailureGroup) -> Sequence[SafeText]:
    """Return the processes that would run the replay and started before the last failure, so that they may lack the fix."""
    role = "worker" if failed.kind in select_bulk_kinds(is_wanted=True).listed else "relay"  # Workers replay the files.
    return [
        SafeText(process.machine)
        for process in list_running_processes(status)
        if role in process.roles and process.started_at < failed.newest_at
    ]


async def decide(context: ConsoleContext) -> Response:
    """Do what the operator chose for a cause: rehearse, try one, replay or discard."""
    site = context.site
    cause = context.request.path_params["cause"]
    path = f"/failures/{cause}"
    button = context.field("do")
    last_letter_number = max(context.numbers("upto"), default=0)
    letter_numbers = await site.store.read(lambda tx: dead_letters.numbers_of_cause(tx, cause, upto=last_letter_number))
    if not letter_numbers:
        return context.refuse(path, "No changes were made. These messages have already been replayed or discarded.")
    if button == "rehearse":
        site.rehearsals[cause] = await site.rehearse(letter_numbers[:REHEARSED_MAX])
        site.last_step_at[cause] = context.now
        return context.redirect(path, "The dry run has finished. No changes were made.")
    if button == "audience":
        audience = await preview_discard(site.store, site.programme, letter_numbers[:REHEARSED_MAX], context.now)
        scope = f"the first {REHEARSED_MAX}" if len(letter_numbers) > REHEARSED_MAX else "these messages"
        return context.redirect(path, f"No changes were made. If you discard {scope}: {audience.describe()}")
    decision = context.decision()
    if decision is None:  # The operator gave no reason for the audit trail.
        return context.refuse(path)
    if action := _AUDITED_ACTIONS.get(button):
        return await action(context, cause, letter_numbers, decision)
    return context.refuse(path, "No changes were made. Please select an action.")


async def _replay_oldest(
    context: ConsoleContext, cause: str, letter_numbers: Sequence[int], decision: Decision
) -> Response:
    # This holds after the first click of a double click.
    if any(shown < letter_numbers[0] for shown in context.numbers("oldest")):
        return context.redirect(f"/failures/{cause}", "That message has already been replayed or discarded.")
    result = await _try_one(context, letter_numbers[0], decision)
    context.site.tries[cause] = replace(result, why=decision.why)  # The form offers this reason again for the replay.
    context.site.last_step_at[cause] = context.now
    return context.redirect(f"/failures/{cause}", result.text, is_refusal=not result.is_good)


async def _replay_all(
    context: ConsoleContext, cause: str, letter_numbers: Sequence[int], decision: Decision
) -> Response:
    defer_days = context.site.programme.policy.defer_days
    due_times = build_replay_schedule(context.now, per_second=_REPLAYS_PER_SECOND, defer_days=defer_days)
    await _start_action(context, REPLAY.perform(context.site.store, letter_numbers, decision, due_times))
    _forget_steps(context, cause)
    messages = safe_text.pluralize(len(letter_numbers), "message")
    confirmation = f"{messages} will be replayed at a rate of {_REPLAYS_PER_SECOND:g} per second."
    return context.redirect(f"/failures/{cause}", confirmation)


async def _discard_all(
    context: ConsoleContext, _cause: str, letter_numbers: Sequence[int], decision: Decision
) -> Response:
    discarder = Discarder(context.site.store, context.site.programme)
    await _start_action(context, discarder.perform(letter_numbers, decision))
    return context.redirect("/failures", f"{safe_text.pluralize(len(letter_numbers), 'message')} will be discarded.")


_AUDITED_ACTIONS: Final[Mapping[str, Callable[[ConsoleContext, str, Sequence[int], Decision], Awaitable[Response]]]] = {
    "try": _replay_oldest,
    "replay": _replay_all,
    "discard": _discard_all,
}
"""The buttons that change something, and so require a reason."""


async def _start_action(context: ConsoleContext, results: AsyncIterator[tuple[int, bool]]) -> None:
    """Wait for the first transaction, so that the operator sees if the action cannot be done. Do the rest in the background."""
    await anext(results)
    context.site.in_background(_finish_action(context, results))


async def _finish_action(context: ConsoleContext, results: AsyncIterator[tuple[int, bool]]) -> None:
    """Act on each dead letter. If the process ends meanwhile, the rest stays open, and the operator decides again."""
    async for _ in results:
        context.site.snapshots.forget()


async def _try_one(context: ConsoleContext, letter_number: int, decision: Decision) -> TrialResult:
    """Replay one dead letter and wait for its outcome."""
    store = context.site.store
    begun_at = context.now
    letter = await store.read(lambda tx: dead_letters.get(tx, letter_number))
    due_times = build_replay_schedule(begun_at, per_second=1, defer_days=context.site.programme.policy.defer_days)
    results = REPLAY.perform(store, [letter_number], decision, due_times)
    were_replayed = [was_replayed async for _, was_replayed in results]
    if letter is None or were_replayed != [True]:
        return TrialResult(SafeText("Another operator has already replayed or discarded this message."), is_good=False)
    return await _await_outcome(context, letter["seq"], begun_at)


async def _await_outcome(context: ConsoleContext, seq: int, begun_at: datetime) -> TrialResult:
    """Poll the inbox until a replayed message has an outcome, or the time is up."""
    store = context.site.store
    while context.now - begun_at < timedelta(seconds=_TRY_SECONDS):
        message = await store.read(lambda tx: message_history.get(tx, seq))
        state = message["state"] if message is not None else "waiting"
        if message is not None and _is_partly_accepted(message):
            return TrialResult(SafeText(f"Message {seq} was only partly accepted."), is_good=False)
        if state == "done":
            return TrialResult(
                SafeText(f"Message {seq} succeeded after {safe_text.duration(context.now - begun_at)}."), is_good=True
            )
        if state != "waiting":
            outcome = "was rejected" if state == "refused" else "failed again"
            return TrialResult(SafeText(f"Message {seq} {outcome}. Open the message to see the reason."), is_good=False)
        deferral = await store.read(lambda tx: deferred.get_deferral(tx, seq))
        # The code "replayed" means that the message is still waiting for a relay. Any other means that it was deferred again.
        if deferral is not None and deferral["code"] != "replayed":
            return TrialResult(SafeText(f"Message {seq} did not succeed and is waiting to be retried."), is_good=False)
        await asyncio.sleep(_POLL_SECONDS)
    return TrialResult(
        SafeText(f"Message {seq} has not been replayed yet. Check that a relay and a worker are running."),
        is_good=False,
    )


def _is_partly_accepted(message: Row) -> bool:
    reply_json = message["answer"]
    return bool(reply_json) and Answer.model_validate_json(reply_json).status == "partly_accepted"


def _list_outcomes(rehearsal: Rehearsal) -> Sequence[tuple[bool, int, str]]:
    """Return each outcome of a dry run as (is good, count, description). The good outcomes come first."""
    outcomes = []
    if rehearsal.done:
        outcomes.append((True, rehearsal.done, "would succeed"))
    if rehearsal.mails:
        outcomes.append((True, rehearsal.mails, f"{'email' if rehearsal.mails == 1 else 'emails'} would be sent"))
    outcomes += [
        (False, count, f"of the successful messages would be only partly accepted ({code})")
        for code, count in rehearsal.partly_accepted.most_common()
    ]
    outcomes += [(False, count, f"would be rejected ({code})") for code, count in rehearsal.refused.most_common()]
    outcomes += [(False, count, f"would be deferred ({code})") for code, count in rehearsal.waiting.most_common()]
    outcomes += [(False, count, f"would fail again ({error})") for error, count in rehearsal.failed.most_common()]
    if rehearsal.untried:
        outcomes.append((False, rehearsal.untried, "could not be tried in time, or had been resolved"))
    counts_by_text = Counter(letter.text for letter in rehearsal.superseded)
    for text, count in counts_by_text.most_common(_LISTED_MAX):
        outcomes.append((False, count, f"would get this reply: {text}"))
    return outcomes
