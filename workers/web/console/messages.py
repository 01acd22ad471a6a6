"""The pages about messages: the newest, one message with all that happened, and the search."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from starlette.responses import Response

from store.contract import Transaction
from store.messaging import dead_letters
from store.messaging.message_search import RECEIVED, ListedMessage
from store.operations import message_history, unprocessed
from store.operations.message_attempts import WORDS
from store.operations.message_history import MessageHistory
from store.operations.unprocessed import Received
from workers.operator_tools.operator_actions import (  # fmt: skip
    DISCARD,
    REPLAY,
    open_dead_letter,
    read_dead_letter,
    spaced,
)
from workers.web.console import safe_text, search
from workers.web.console.request_context import Visit
from workers.web.console.safe_text import Shown

_FOUND_MAX: Final = 20
_NOT_RECEIVED: Final = "Nothing with this id, number or file name has been received."
_NOT_PROCESSED: Final = (
    "No processed message has this id, number or file name. "
    "It may be in a file that waits: only its message id finds that."
)
REVEALED_SECONDS: Final = 120


async def find(visit: Visit) -> Response:
    """Go to the message with an id, or list the messages about a ticket, an account or a file."""
    reference = visit.field("reference")
    found, waiting = await visit.site.store.read(lambda tx: _with_reference(tx, reference)) if reference else ((), ())
    if not found and not waiting:
        has_backlog = (await visit.site.snapshots.latest()).status.backlog
        return visit.refuse("/messages", _NOT_PROCESSED if has_backlog else _NOT_RECEIVED)
    if len(found) == 1 and not waiting:
        return visit.go(f"/messages/{found[0].seq}", "Found one message.")
    listed = [
        ListedMessage(one.seq, one.kind, one.state, one.sender, one.message_id, one.events[0].at) for one in found
    ]
    listed += [ListedMessage(None, one.kind, RECEIVED, one.sender, one.message_id, one.received_at) for one in waiting]
    return await visit.page(
        "messages",
        f"{safe_text.counted(len(listed), 'message')} found",
        rows=[search.shown_row(visit, one) for one in listed],
        is_full=len(found) == _FOUND_MAX,
        waiting=waiting,
    )


async def _with_reference(tx: Transaction, reference: str) -> tuple[Sequence[MessageHistory], Sequence[Received]]:
    """Read the inbox and the backlog at one moment, so that a message on its way between them is not missed."""
    return await message_history.trace(tx, reference, most=_FOUND_MAX), await unprocessed.with_id(tx, reference)


async def message_page(visit: Visit, body: Shown | None = None) -> Response:
    """Show what happened to one message, without the values in it."""
    seq: int = visit.request.path_params["seq"]
    store = visit.site.store
    row = await store.read(lambda tx: message_history.get(tx, seq))
    if row is None:
        return await visit.page("missing", f"There is no message {seq}", status=404)
    story = await store.read(lambda tx: message_history.story(tx, row))
    letter = await store.read(lambda tx: dead_letters.newest_of_message(tx, seq))
    fields = open_dead_letter(letter, visit.site.settings.private_keys(), is_needed=False)[1] if letter else {}
    return await visit.page(
        "message", f"Message {seq}", seq=seq, message=row, state=safe_text.state(row["state"]), story=story, letter=letter,
        fields=fields, body=body, outcomes=WORDS,
    )  # fmt: skip


async def decide(visit: Visit) -> Response:
    """Try a failed message again, or discard it."""
    path, no, decision = visit.request.url.path, max(visit.numbers("no"), default=0), visit.decision()
    if visit.field("do") == "rehearse":
        return visit.go(path, await _rehearse(visit, no))
    chosen = {"replay": REPLAY, "discard": DISCARD}.get(visit.field("do"))
    if decision is None or chosen is None:
        return visit.refuse(path)
    pace = spaced(visit.now, per_second=1, defer_days=visit.site.programme.policy.defer_days)
    extra = pace if chosen is REPLAY else lambda _: {}
    done = [was_possible async for _, was_possible in chosen.perform(visit.site.store, [no], decision, extra)]
    if done != [True]:
        return visit.refuse(path, "Nothing was done. This message is not open any more.")
    return visit.go(path, "A relay handles it within seconds." if chosen is REPLAY else "Discarded.")


async def _rehearse(visit: Visit, no: int) -> str:
    """Say what would become of one message. Its transaction is rolled back."""
    found = await visit.site.rehearse([no])
    if found.done:
        mails = f", and {safe_text.counted(found.mails, 'e-mail')} would be sent" if found.mails else ""
        return f"Rehearsed: it would succeed{mails}. Nothing was changed."
    for word, codes in (("be refused", found.refused), ("wait", found.waiting), ("fail again", found.failed)):
        if codes:
            return f"Rehearsed: it would {word} ({next(iter(codes))}). Nothing was changed."
    return "This message is not open any more."


async def reveal(visit: Visit) -> Response:
    """Record who sees the content of a failed message and why. Then show it for two minutes."""
    path = f"/messages/{visit.request.path_params['seq']}"
    no, decision = max(visit.numbers("no"), default=0), visit.decision()
    if decision is None:
        return visit.refuse(path)
    letter = await read_dead_letter(visit.site.store, no, decision)
    if letter is None or letter["seq"] != visit.request.path_params["seq"]:
        return visit.refuse(path, "There is no such content.")
    body, _ = open_dead_letter(letter, visit.site.settings.private_keys(), is_needed=True)
    page = await message_page(visit, safe_text.revealed(body.decode("utf-8", "replace")))
    page.headers["Refresh"] = f"{REVEALED_SECONDS}; url={path}"
    return page
