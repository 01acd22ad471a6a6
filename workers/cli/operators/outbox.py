"""`pmp outbox`: e-mails, events and answers that were not sent, and what an operator decides about them."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Annotated, Literal

from cyclopts import App, Parameter

from handlers.program.dates import counted
from store.contract import Row, Store, Transaction, as_moment
from store.messaging import outbox
from store.operations.message_history import addressee
from workers.cli.app import POSITIVE, AsJson, DryRun, Most, Why, act, decision, existing_store, or_any, site_settings
from workers.cli.output import age, print_json, print_list, say
from workers.factory import now
from workers.operator_tools.operator_actions import NEVER_SEND, SEND_AGAIN, Action, hurry_mails, matching_outgoing

app = App(name="outbox", help="List e-mails, events and answers that were not sent. Send them again or discard them.")

Numbers = Annotated[int, Parameter(help="Numbers from `pmp outbox list`.", validator=POSITIVE)]
Channel = Annotated[Literal["any", "mail", "event", "answer"], Parameter(help="Only on this channel.")]
Name = Annotated[str, Parameter(help="Only with this name, such as ticket.opened.")]
_STATE = Parameter(help="Only in this state.")
_FIELDS = "no channel name destination state attempts created_at due_at settled_at reply seq".split()
_NEXT_STEPS = {
    "Held e-mails may have arrived. Ask the recipient before you send one again.": frozenset({"held"}),
    "Send again: `pmp outbox release NO --why …`. Never send: `pmp outbox discard NO --why …`.": SEND_AGAIN.states,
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
        bool, Parameter(name="--all", negative="", help="Also list what was sent or discarded.")
    ] = False,
    most: Most = 100,
    json: AsJson = False,
) -> None:
    """List e-mails, events and answers that were not sent, oldest first, with the reason."""
    is_everything = everything or state != "any"

    async def unit(tx: Transaction) -> Sequence[Row]:
        if is_everything:
            return await outbox.listed(tx, channel=or_any(channel), name=name, state=or_any(state), most=most)
        return await outbox.not_sent(tx, channel=or_any(channel), name=name, most=most)

    async with existing_store(site_settings()) as store:
        rows = list(reversed(await store.read(unit)))
    at, states = now(), {row["state"] for row in rows}
    print_list(
        "Outgoing messages" if is_everything else "Not sent",
        rows,
        {
            "no": "no",
            "age": lambda row: age(as_moment(row["created_at"]), at),
            "channel": "channel",
            "name": "name",
            "state": lambda row: row["state"].replace("_", " "),
            "tries": "attempts",
            "to": lambda row: addressee(row["destination"]),
            "last reply": lambda row: None if row["state"] == "sent" else row["reply"],
        },
        json=json,
        fields=_FIELDS,
        next_steps=[step for step, about in _NEXT_STEPS.items() if states & about],
    )


@app.command
async def release(
    *numbers: Numbers,
    channel: Channel = "any",
    name: Name = "",
    state: Annotated[Literal["any", "refused", "unknown", "held"], _STATE] = "any",
    all_matching: Annotated[
        bool, Parameter(negative="", help="All that the filters match. Held ones only with --state held.")
    ] = False,
    dry_run: DryRun = False,
    why: Why,
    json: AsJson = False,
) -> int:
    """Send messages again that were refused, are held, or may not have arrived. The Message-ID stays the same.

    Exit code 1: for one of them this is not possible.
    """
    words, filters = ("released", "not_releasable"), (channel, name, state)
    return await _act(
        SEND_AGAIN, numbers, words, filters, all_matching=all_matching, why=why, dry_run=dry_run, json=json
    )


@app.command
async def discard(
    *numbers: Numbers,
    channel: Channel = "any",
    name: Name = "",
    state: Annotated[Literal["any", "due", "refused", "unknown", "held"], _STATE] = "any",
    all_matching: Annotated[
        bool, Parameter(negative="", help="All that the filters match. Due ones only with --state due.")
    ] = False,
    dry_run: DryRun = False,
    why: Why,
    json: AsJson = False,
) -> int:
    """Never send these messages. They are kept, with your reason.

    Exit code 1: for one of them this is not possible, for example because it was sent already.
    """
    words, filters = ("discarded", "not_discardable"), (channel, name, state)
    return await _act(
        NEVER_SEND, numbers, words, filters, all_matching=all_matching, why=why, dry_run=dry_run, json=json
    )


@app.command
async def retry(*, why: Why, json: AsJson = False) -> None:
    """Try now to send the e-mails that wait for their next attempt. A running relay begins within 30 seconds."""
    settings = site_settings()
    decided = decision(settings, why)
    async with existing_store(settings) as store:
        number = await hurry_mails(store, decided)
    if json:
        print_json({"due_now": number})
    else:
        say(f"{counted(number, 'e-mail')} will be tried now." if number else "No e-mail waits for a later attempt.")


async def _act(
    action: Action, numbers: Sequence[int], words: tuple[str, str], filters: tuple[str, str, str], *,
    all_matching: bool, why: str, dry_run: bool, json: bool,
) -> int:  # fmt: skip
    channel, name, state = map(or_any, filters)

    async def matching(store: Store) -> Sequence[int]:
        return await matching_outgoing(store, action, channel=channel, name=name, state=state)

    code, _ = await act(
        action, numbers, matching if all_matching else None, words=words, has_filters=any((channel, name, state)),
        why=why, dry_run=dry_run, json=json,
    )  # fmt: skip
    return code
