"""`pmp trace`: show what happened to a message."""

from datetime import UTC
from typing import Annotated

from cyclopts import Parameter

from frontends.cli.app import (
    EXIT_FAILURE,
    EXIT_OK,
    AsJson,
    load_site_settings,
    open_existing_store,
)
from frontends.cli.output import (
    format_table_time,
    print_json,
    print_line,
    print_wrapped,
)
from frontends.command_support.terminal import print_stderr
from handlers.program.dates import format_count
from store.contract import Transaction
from store.operations import message_history
from store.operations.message_attempts import OUTCOME_LABELS, PastAttempt


async def trace(
    reference: Annotated[
        str,
        Parameter(
            help="A message ID, a file name, or the number of a ticket, registration, "
            "account, dispenser or transaction."
        ),
    ],
    /,
    *,
    json: AsJson = False,
) -> int:
    """Show the history of a message, including each processing attempt.

    Exit code 1: no message was found.
    """
    settings = load_site_settings()
    zone = UTC if json else settings.programme.zone

    async def find_histories(tx: Transaction) -> tuple[message_history.MessageHistory, ...]:
        processed = await message_history.trace(tx, reference, zone=zone)
        return processed + await message_history.trace_in_backlog(tx, reference)

    async with open_existing_store(settings) as store:
        histories = await store.read(find_histories)
    if json:
        print_json(histories)
        return EXIT_OK if histories else EXIT_FAILURE
    if not histories:
        print_stderr(
            "No message with this ID, number or file name has been received. It may still be "
            "in a queue. Run `pmp status` to check. If the HTTP API rejected it, only the log has it."
        )
        return EXIT_FAILURE
    for history in histories:
        _print_history(history)
    return EXIT_OK


def _print_history(history: message_history.MessageHistory) -> None:
    state = "failed" if history.state == "dead" else history.state
    print_wrapped(f"{history.kind} from {history.sender}: {state} ({history.message_id})")
    for event in history.events:
        print_wrapped(f"{format_table_time(event.at)}  {event.what:<10} {event.text}", indent="  ", rest=" " * 6)
    if history.attempts:
        print_line("  Attempts:")
    for attempt in history.attempts:
        print_wrapped(_format_attempt(attempt), indent="  ", rest=" " * 6)
    if history.lost_attempts:
        print_line(f"  The process exited during {format_count(history.lost_attempts, 'attempt')}.")


def _format_attempt(attempt: PastAttempt) -> str:
    timestamp = "" if attempt.at is None else f"{format_table_time(attempt.at)}  "
    number = "" if attempt.number is None else f"{attempt.number}. "
    return f"{timestamp}{number}{OUTCOME_LABELS[attempt.outcome]}: {attempt.cause}"
