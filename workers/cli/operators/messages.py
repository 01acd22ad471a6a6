"""`pmp messages`: find messages with the same filters as the console.

A message's kind is its type, and ``seq`` is the sequence number that it gets when it is processed. The backlog holds the
messages that were received but not processed yet.
"""

from __future__ import annotations

from typing import Annotated

from cyclopts import Parameter, validators

from handlers.operations.operator_alerts import shown_kind
from store.contract import as_text
from store.messaging.message_search import Found, WrongFilter
from workers.cli.app import AT_FAULT, GOOD, AsJson, WrongUse, existing_store, site_settings
from workers.cli.output import hint, moment, print_json, print_table, say_folded
from workers.operator_tools.message_filters import CUT_SHORT, STATES, find_messages

_STATE_LABELS = {state: word for word, state in STATES.items()}
_TIME_HELP = "2026-01-31 or 2026-01-31T14:30, in the program's time zone unless it ends in Z or an offset."


async def messages(
    *,
    kind: Annotated[str, Parameter(help="Only this kind of message. `unknown` means all that do not exist.")] = "",
    sender: Annotated[str, Parameter(help="Only from this sender.")] = "",
    state: Annotated[str, Parameter(help=f"Only in this state: {', '.join(STATES)}.")] = "",
    since: Annotated[str, Parameter(help=f"Only those received at or after this time: {_TIME_HELP}")] = "",
    until: Annotated[str, Parameter(help="Only those received before this time.")] = "",
    before: Annotated[str, Parameter(help="The next page: the number that the previous one gave.")] = "",
    most: Annotated[int, Parameter(help="The size of a page.", validator=validators.Number(gte=1, lte=500))] = 50,
    json: AsJson = False,
) -> int:
    """Find messages by kind, sender, state and time, newest first. `pmp trace` shows what happened to one.

    Exit code 1: the search was cut short.
    """
    settings = site_settings()
    filters = {"kind": kind, "sender": sender, "state": state, "since": since, "until": until, "before": before}
    async with existing_store(settings) as store:
        try:
            page = await find_messages(store, filters, settings.programme.zone, limit=most)
        except WrongFilter as error:
            raise WrongUse(f"--{error.field}: {error.text}") from None
    if json:
        print_json(page)
    else:
        _print_page(page)
    if page.is_cut_short:
        hint(CUT_SHORT)
    return AT_FAULT if page.is_cut_short else GOOD


def _print_page(page: Found) -> None:
    rows = [
        [
            message.seq or "",
            moment(as_text(message.received_at)),
            _STATE_LABELS[message.state],
            shown_kind(message.kind),
            message.sender,
            message.message_id,
        ]
        for message in page.messages
    ]
    if page.is_cut_short:
        empty = "not known"
    elif page.in_backlog:
        empty = "none processed"
    else:
        empty = "none match"
    print_table("Messages", ["no", "received", "state", "kind", "sender", "message"], rows, empty=empty)
    if page.in_backlog:
        say_folded(f"→ Received, but not processed yet: {page.in_backlog:,}. `--state received` lists them.")
    if page.next_before is not None:
        say_folded(f"→ There are more: run the same command with `--before {page.next_before}`")
