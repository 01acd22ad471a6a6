"""`pmp messages`: find messages with the same filters as the console."""

from typing import Annotated

from cyclopts import Parameter, validators

from frontends.cli.app import EXIT_FAILURE, EXIT_OK, AsJson, WrongUse, load_site_settings, open_existing_store
from frontends.cli.output import format_stored_timestamp, print_json, print_table, print_wrapped
from frontends.command_support.terminal import print_stderr
from handlers.operations.operator_alerts import sanitize_kind
from store.contract import format_db_timestamp
from store.messaging.message_search import SearchPage, WrongFilter
from workers.operator_tools.message_filters import INCOMPLETE_SEARCH_WARNING, STATES, find_messages

_STATE_LABELS = {state: word for word, state in STATES.items()}
_TIME_HELP = "2026-01-31 or 2026-01-31T14:30. The program's time zone is used unless you add Z or an offset."


async def messages(
    *,
    kind: Annotated[str, Parameter(help="Filter by message type. Use `unknown` for all unrecognized types.")] = "",
    sender: Annotated[str, Parameter(help="Filter by sender.")] = "",
    state: Annotated[str, Parameter(help=f"Filter by state: {', '.join(STATES)}.")] = "",
    since: Annotated[str, Parameter(help=f"Only messages received at or after this time: {_TIME_HELP}")] = "",
    until: Annotated[str, Parameter(help="Only messages received before this time.")] = "",
    before: Annotated[
        str, Parameter(help="Show the next page, using the number printed below the previous page.")
    ] = "",
    most: Annotated[
        int, Parameter(help="The number of messages per page.", validator=validators.Number(gte=1, lte=500))
    ] = 50,
    json: AsJson = False,
) -> int:
    """Find messages by type, sender, state and time, newest first. Use `pmp trace` to see a message's history.

    Exit code 1: the search was incomplete.
    """
    settings = load_site_settings()
    filters = {"kind": kind, "sender": sender, "state": state, "since": since, "until": until, "before": before}
    async with open_existing_store(settings) as store:
        try:
            page = await find_messages(store, filters, settings.programme.zone, limit=most)
        except WrongFilter as error:
            raise WrongUse(f"--{error.field}: {error.text}") from None
    if json:
        print_json(page)
    else:
        _print_page(page)
    # A search is cut short if there are too many combinations of type and sender to read them all.
    if page.is_cut_short:
        print_stderr(INCOMPLETE_SEARCH_WARNING)
    return EXIT_FAILURE if page.is_cut_short else EXIT_OK


def _print_page(page: SearchPage) -> None:
    rows = [
        [
            message.seq or "",
            format_stored_timestamp(format_db_timestamp(message.received_at)),
            _STATE_LABELS[message.state],
            sanitize_kind(message.kind),
            message.sender,
            message.message_id,
        ]
        for message in page.messages
    ]
    if page.is_cut_short:
        empty = "unable to determine"
    elif page.in_backlog:
        empty = "none processed"
    else:
        empty = "no matches"
    print_table("Messages", ["no", "received", "state", "type", "sender", "message"], rows, empty=empty)
    if page.in_backlog:
        print_wrapped(
            f"→ Received but not processed yet: {page.in_backlog:,}. Use `--state received` to list these messages."
        )
    if page.next_before is not None:
        print_wrapped(f"→ To see more, run the same command with `--before {page.next_before}`")
