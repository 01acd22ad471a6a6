"""The console pages that find a message, show its history, and act on it if it has failed."""

from collections.abc import AsyncIterator, Sequence
from typing import Final

from starlette.responses import Response

from frontends.console import safe_text, search
from frontends.console.request_context import ConsoleContext
from frontends.console.safe_text import SafeText
from messages.errors import Permanent
from store.contract import Transaction
from store.messaging import dead_letters
from store.messaging.message_search import RECEIVED, ListedMessage
from store.operations import message_history, unprocessed
from store.operations.message_attempts import OUTCOME_LABELS
from store.operations.message_history import MessageHistory
from store.operations.unprocessed import Received
from workers.operator_tools.discards import Discarder, preview_discard
from workers.operator_tools.operator_actions import (
    REPLAY,
    Decision,
    build_replay_schedule,
    open_dead_letter,
    read_dead_letter,
)
from workers.operator_tools.rehearsal import Rehearsal

_FOUND_MAX: Final = 20
_NOT_RECEIVED: Final = "No message was found with this ID, ticket number or file name."
_NOT_PROCESSED: Final = (
    "No processed message matches your search. "
    "Some files are still waiting to be processed. To find one of them, search by its message ID."
)
REVEALED_SECONDS: Final = 120


async def find(context: ConsoleContext) -> Response:
    """Go to the message with an id, or list the messages about a ticket, an account or a file."""
    reference = context.field("reference")
    processed: Sequence[MessageHistory] = ()
    in_backlog: Sequence[Received] = ()
    if reference:
        processed, in_backlog = await context.site.store.read(lambda tx: _find_by_reference(tx, reference))
    if not processed and not in_backlog:
        has_backlog = (await context.site.snapshots.latest()).status.backlog
        return context.refuse("/messages", _NOT_PROCESSED if has_backlog else _NOT_RECEIVED)
    if len(processed) == 1 and not in_backlog:
        return context.redirect(f"/messages/{processed[0].seq}", "One matching message was found.")
    matches = [*map(_list_processed, processed), *map(_list_unprocessed, in_backlog)]
    return await context.page(
        "messages",
        f"{safe_text.pluralize(len(matches), 'message')} found",
        rows=[search.format_row(context, match) for match in matches],
        is_full=len(processed) == _FOUND_MAX,  # There may be more matches.
        waiting=in_backlog,
    )


def _list_processed(history: MessageHistory) -> ListedMessage:
    return ListedMessage(
        seq=history.seq,
        kind=history.kind,
        state=history.state,
        sender=history.sender,
        message_id=history.message_id,
        received_at=history.events[0].at,
    )


def _list_unprocessed(message: Received) -> ListedMessage:
    return ListedMessage(
        seq=None,
        kind=message.kind,
        state=RECEIVED,
        sender=message.sender,
        message_id=message.message_id,
        received_at=message.received_at,
    )


async def _find_by_reference(tx: Transaction, reference: str) -> tuple[Sequence[MessageHistory], Sequence[Received]]:
    """Read the inbox and the backlog in one transaction, so that a message that moves between them is not missed."""
    processed = await message_history.trace(tx, reference, limit=_FOUND_MAX)
    in_backlog = await unprocessed.find_by_message_id(tx, reference)
    return processed, in_backlog


async def message_page(context: ConsoleContext, body: SafeText | None = None) -> Response:
    """Show what happened to one message. Its content is shown only if the caller passes the revealed ``body``."""
    seq: int = context.request.path_params["seq"]
    store = context.site.store
    row = await store.read(lambda tx: message_history.get(tx, seq))
    if row is None:
        return await context.page("missing", f"Message {seq} was not found", status=404)
    history = await store.read(lambda tx: message_history.build_history(tx, row, context.site.programme.policy.zone))
    letter = await store.read(lambda tx: dead_letters.newest_of_message(tx, seq))
    field_shapes: dict[str, str] = {}  # The name and type of each field, without its value.
    if letter:
        # This decrypts the body. With ``is_needed=False``, a missing key is described instead of raising an error.
        _, field_shapes = open_dead_letter(letter, context.site.settings.private_keys(), is_needed=False)
    return await context.page(
        "message",
        f"Message {seq}",
        seq=seq,
        message=row,
        state=safe_text.state(row["state"]),
        story=history,
        letter=letter,
        fields=field_shapes,
        body=body,
        outcomes=OUTCOME_LABELS,
    )


async def decide(context: ConsoleContext) -> Response:
    """Rehearse, replay or discard a failed message, depending on the button that was pressed."""
    path = context.request.url.path
    letter_number = _read_letter_number(context)
    decision = context.decision()  # None if the operator gave no reason for the audit trail.
    button = context.field("do")
    if button == "rehearse":
        rehearsal = await context.site.rehearse([letter_number])  # Its transaction is rolled back.
        return context.redirect(path, _describe_rehearsal(rehearsal), is_refusal=not rehearsal.is_full_success)
    if button == "audience":
        audience = await preview_discard(context.site.store, context.site.programme, [letter_number], context.now)
        return context.redirect(path, f"No changes were made. If you discard this message: {audience.describe()}")
    if decision is not None and button == "replay":
        return await _replay(context, letter_number, decision)
    if decision is not None and button == "discard":
        return await _discard(context, letter_number, decision)
    return context.refuse(path)


def _read_letter_number(context: ConsoleContext) -> int:
    """Return the number of the form's dead letter. No dead letter has the default, 0."""
    return max(context.numbers("no"), default=0)


async def _replay(context: ConsoleContext, letter_number: int, decision: Decision) -> Response:
    due_times = build_replay_schedule(context.now, per_second=1, defer_days=context.site.programme.policy.defer_days)
    results = REPLAY.perform(context.site.store, [letter_number], decision, due_times)
    return await _confirm(context, results, "The message will be replayed within a few seconds.")


async def _discard(context: ConsoleContext, letter_number: int, decision: Decision) -> Response:
    results = Discarder(context.site.store, context.site.programme).perform([letter_number], decision)
    return await _confirm(context, results, "The message has been discarded.")


async def _confirm(context: ConsoleContext, results: AsyncIterator[tuple[int, bool]], confirmation: str) -> Response:
    """Run an action on one dead letter, and say whether it took effect."""
    path = context.request.url.path
    changed_numbers = [number async for number, was_applied in results if was_applied]
    if not changed_numbers:
        return context.refuse(path, "No changes were made. This dead letter has already been resolved.")
    return context.redirect(path, confirmation)


def _describe_rehearsal(rehearsal: Rehearsal) -> str:
    """Describe the outcome of a dry run of one dead letter."""
    if rehearsal.superseded:
        return f"Dry run result: the sender would get this reply: {rehearsal.superseded[0].text} No changes were made."
    if rehearsal.is_full_success:
        mails = f", and {safe_text.pluralize(rehearsal.mails, 'email')} would be sent" if rehearsal.mails else ""
        return f"Dry run result: the message would succeed{mails}. No changes were made."
    for outcome, codes in (
        ("be only partly accepted", rehearsal.partly_accepted),
        ("be rejected", rehearsal.refused),
        ("be deferred", rehearsal.waiting),
        ("fail again", rehearsal.failed),
    ):
        if codes:
            return f"Dry run result: the message would {outcome} ({next(iter(codes))}). No changes were made."
    return "This dead letter has already been resolved."


async def reveal(context: ConsoleContext) -> Response:
    """Record who sees the content of a failed message and why. Then show it for two minutes."""
    path = f"/messages/{context.request.path_params['seq']}"
    letter_number = _read_letter_number(context)
    decision = context.decision()
    if decision is None:
        return context.refuse(path)
    letter = await read_dead_letter(context.site.store, letter_number)
    if letter is None or letter["seq"] != context.request.path_params["seq"]:
        return context.refuse(path, "The content of this message is not available.")
    try:
        body, _ = open_dead_letter(letter, context.site.settings.private_keys(), is_needed=True)
    except Permanent as error:  # The key is missing.
        return context.refuse(path, f"The content of this message is not available. {error}")
    await read_dead_letter(context.site.store, letter_number, reveal=decision)  # This records the disclosure.
    page = await message_page(context, safe_text.revealed(body.decode("utf-8", "replace")))
    page.headers["Refresh"] = f"{REVEALED_SECONDS}; url={path}"
    return page
