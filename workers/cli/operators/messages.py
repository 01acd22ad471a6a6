"""`pmp messages`: find messages with the console's filters."""

from __future__ import annotations

from typing import Annotated

from cyclopts import Parameter, validators

from handlers.operations.operator_alerts import shown_kind
from store.contract import as_text
from store.messaging.message_search import WrongFilter
from workers.cli.app import AT_FAULT, GOOD, AsJson, WrongUse, existing_store, site_settings
from workers.cli.output import hint, moment, print_json, print_table, say_folded
from workers.operator_tools.message_filters import CUT_SHORT, STATES, find_messages

_WORDS = {state: word for word, state in STATES.items()}
_TIME = "2026-01-31 or 2026-01-31T14:30, in the program's time zone unless it ends in Z or an offset."


async def messages(
    *,
    kind: Annotated[str, Parameter(help="Only this kind of message. `unknown` means all that do not exist.")] = "",
    sender: Annotated[str, Parameter(help="Only from this sender.")] = "",
    state: Annotated[str, Parameter(help=f"Only in this state: {', '.join(STATES)}.")] = "",
    since: Annotated[str, Parameter(help=f"Only those received at or after this time: {_TIME}")] = "",
    until: Annotated[str, Parameter(help="Only those received before this time.")] = "",
    before: Annotated[str, Parameter(help="The next page: the number that the previous one gave.")] = "",
    most: Annotated[int, Parameter(help="The size of a page.", validator=validators.Number(gte=1, lte=500))] = 50,
    json: AsJson = False,
) -> int:
    """Find messages by kind, sender, state and time, newest first. `pmp trace` shows what happened to one.

    Exit code 1: the search was cut short.
    """
    settings = site_settings()
    typed = {"kind": kind, "sender": sender, "state": state, "since": since, "until": until, "before": before}
    async with existing_store(settings) as store:
        try:
            found = await find_messages(store, typed, settings.programme.zone, limit=most)
        except WrongFilter as error:
            raise WrongUse(f"--{error.field}: {error.text}") from None
    if json:
        print_json(found)
    else:
        rows = [
            [
                one.seq or "",
                moment(as_text(one.received_at)),
                _WORDS[one.state],
                shown_kind(one.kind),
                one.sender,
                one.message_id,
            ]
            for one in found.messages
        ]
        empty = "not known" if found.is_cut_short else "none processed" if found.in_backlog else "none match"
        print_table("Messages", ["no", "received", "state", "kind", "sender", "message"], rows, empty=empty)
        if found.in_backlog:
            say_folded(f"→ Received, but not processed yet: {found.in_backlog:,}. `--state received` lists them.")
        if found.next_before is not None:
            say_folded(f"→ There are more: run the same command with `--before {found.next_before}`")
    if found.is_cut_short:
        hint(CUT_SHORT)
    return AT_FAULT if found.is_cut_short else GOOD
