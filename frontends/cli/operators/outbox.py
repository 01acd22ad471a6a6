"""`pmp outbox`: list the emails, events and replies that were not sent, and send them again or discard them.

An email is held if it may already have arrived, so that an operator decides whether to send it again.
"""

from collections.abc import Callable, Sequence
from typing import Annotated, Literal

from cyclopts import App, Parameter

from frontends.cli.app import (
    POSITIVE,
    AsJson,
    DryRun,
    LimitOption,
    ReasonOption,
    choice_to_filter,
    load_site_settings,
    open_existing_store,
)
from frontends.cli.bulk_actions import BulkOptions, Selection, apply_to_rows, build_decision
from frontends.cli.output import print_json, print_line, print_list
from handlers.program.dates import format_age, format_count
from store.contract import Row, Store, Transaction, parse_timestamp
from store.engines.long_reads import long_reads
from store.messaging import outbox
from store.operations import unsent
from store.operations.message_history import format_destination
from workers.factory import now
from workers.operator_tools.operator_actions import (
    NEVER_SEND,
    RERENDER,
    SEND_AGAIN,
    Action,
    find_outgoing_numbers,
    retry_emails_now,
)

app = App(name="outbox", help="List, resend or discard unsent emails, events and replies.")

Numbers = Annotated[int, Parameter(help="Numbers from `pmp outbox list`.", validator=POSITIVE)]
Channel = Annotated[Literal["any", "mail", "event", "answer"], Parameter(help="Filter by channel.")]
Name = Annotated[str, Parameter(help="Filter by name, such as ticket.opened.")]
_STATE = Parameter(help="Filter by state.")
_FIELDS = "no channel name destination state attempts created_at due_at settled_at reply seq correlation_id".split()
_HELD = "Held emails may already have been delivered. Check with the recipient before resending."
_UNRENDERED = "To send the emails that could not be rendered, after the repair: `pmp outbox rerender --why …`."
_RECHECKED = "To send the emails that will be retried, without waiting: `pmp outbox retry --why …`."
_UNDECIDED = "To resend: `pmp outbox release NO --why …`. To discard: `pmp outbox discard NO --why …`."
_NEXT_STEPS: dict[str, Callable[[unsent.UnsentReason], bool]] = {
    _HELD: lambda message: message.state == "held",
    _UNRENDERED: lambda message: message.state == "refused" and message.is_render_failure,
    _RECHECKED: lambda message: message.awaits_recheck,
    _UNDECIDED: lambda message: message.state in SEND_AGAIN.states,
}


@app.command(name="list")
async def outbox_list(
    *,
    channel: Channel = "any",
    name: Name = "",
    state: Annotated[
        Literal["any", "due", "claimed", "handed_over", "sent", "refused", "unknown", "held", "discarded"], _STATE
    ] = "any",
    everything: Annotated[
        bool, Parameter(name="--all", negative="", help="Include sent and discarded messages.")
    ] = False,
    most: LimitOption = 100,
    json: AsJson = False,
) -> None:
    """List unsent emails, events and replies, oldest first, with the reason for each."""
    includes_finished = everything or state != "any"

    async def read_rows(tx: Transaction) -> Sequence[Row]:
        if includes_finished:
            return await outbox.list_messages(
                tx, channel=choice_to_filter(channel), name=name, state=choice_to_filter(state), limit=most
            )
        return await outbox.list_unsent(tx, channel=choice_to_filter(channel), name=name, limit=most)

    async with open_existing_store(load_site_settings()) as store:
        # The queries return the newest rows first, so that the limit cuts off the oldest.
        rows = list(reversed(await store.read(read_rows)))
    current_time = now()
    reasons = [unsent.UnsentReason(row["channel"], row["state"], row["reply"]) for row in rows]
    next_steps = [step for step, is_relevant in _NEXT_STEPS.items() if any(map(is_relevant, reasons))]
    if len(rows) == most:
        next_steps.append("There may be older messages. To see them, raise `--limit`.")
    print_list(
        "Outgoing messages" if includes_finished else "Not sent",
        rows,
        {
            "no": "no",
            "age": lambda row: format_age(parse_timestamp(row["created_at"]), current_time),
            "channel": "channel",
            "name": _format_name,
            "state": lambda row: row["state"].replace("_", " "),
            "attempts": "attempts",
            "to": lambda row: format_destination(row["destination"]),
            "last reply": lambda row: None if row["state"] == "sent" else row["reply"],
        },
        json=json,
        # These are the keys of the --json output.
        fields=_FIELDS,
        next_steps=next_steps,
    )


def _format_name(row: Row) -> str:
    """Return a message's name. For a reply or an event, add the ID of the message that caused it, which `pmp trace` accepts."""
    return f"{row['name']} (ID {row['correlation_id']})" if row["correlation_id"] else str(row["name"])


@app.command
async def release(
    *numbers: Numbers,
    channel: Channel = "any",
    name: Name = "",
    state: Annotated[Literal["any", "refused", "unknown", "held"], _STATE] = "any",
    all_matching: Annotated[
        bool,
        Parameter(
            negative="",
            help="Resend everything that matches the filters. Held messages are only included with --state held.",
        ),
    ] = False,
    dry_run: DryRun = False,
    why: ReasonOption,
    json: AsJson = False,
) -> int:
    """Resend messages that were rejected, are held, or may not have been delivered. The Message-ID stays the same.

    Exit code 1: at least one message could not be resent.
    """
    selection = _select(SEND_AGAIN, numbers, channel=channel, name=name, state=state, all_matching=all_matching)
    result = await apply_to_rows(SEND_AGAIN, selection, BulkOptions(reason=why, dry_run=dry_run, json=json))
    return result.exit_code


@app.command
async def discard(
    *numbers: Numbers,
    channel: Channel = "any",
    name: Name = "",
    state: Annotated[Literal["any", "due", "refused", "unknown", "held"], _STATE] = "any",
    all_matching: Annotated[
        bool,
        Parameter(
            negative="",
            help="Discard everything that matches the filters. Due messages are only included with --state due.",
        ),
    ] = False,
    dry_run: DryRun = False,
    why: ReasonOption,
    json: AsJson = False,
) -> int:
    """Discard messages so that they are never sent. They are kept, along with your reason.

    Exit code 1: at least one message could not be discarded, for example because it has already been sent.
    """
    selection = _select(NEVER_SEND, numbers, channel=channel, name=name, state=state, all_matching=all_matching)
    result = await apply_to_rows(NEVER_SEND, selection, BulkOptions(reason=why, dry_run=dry_run, json=json))
    return result.exit_code


@app.command
async def rerender(*, dry_run: DryRun = False, why: ReasonOption, json: AsJson = False) -> int:
    """Send the emails that could not be rendered, after you have repaired the cause.

    Reminders are checked again, and emails that have missed their deadline are not sent.
    """

    async def select_unrendered(store: Store) -> Sequence[int]:
        with long_reads():
            return await store.read(unsent.list_unrendered)

    selection = Selection(find_matching=select_unrendered)
    result = await apply_to_rows(RERENDER, selection, BulkOptions(reason=why, dry_run=dry_run, json=json))
    return result.exit_code


@app.command
async def retry(*, why: ReasonOption, json: AsJson = False) -> None:
    """Immediately retry all emails that are waiting for their next attempt. A running relay starts within 30 seconds."""
    settings = load_site_settings()
    operator_decision = build_decision(settings, why)
    async with open_existing_store(settings) as store:
        count = await retry_emails_now(store, operator_decision)
    if json:
        print_json({"due_now": count})
    else:
        print_line(
            f"{format_count(count, 'email')} will be retried now." if count else "No emails are waiting to be retried."
        )


def _select(
    action: Action, numbers: Sequence[int], *, channel: str, name: str, state: str, all_matching: bool
) -> Selection:
    """Return the numbered rows, or all that match the filters and allow the action."""
    channel, name, state = map(choice_to_filter, (channel, name, state))

    async def find_matching(store: Store) -> Sequence[int]:
        return await find_outgoing_numbers(store, action, channel=channel, name=name, state=state)

    return Selection(
        numbers=numbers, find_matching=find_matching if all_matching else None, has_filters=any((channel, name, state))
    )
