"""`pmp pause` and `pmp resume`: stop a queue, a relay or a sweep on all machines for a while."""

from __future__ import annotations

from typing import Annotated

from cyclopts import Parameter

from handlers.sweeps import sweeps
from messages.message import families
from store.operations import paused
from workers.broker.topology import plan
from workers.cli.app import (
    AT_FAULT,
    GOOD,
    AsJson,
    Why,
    WrongUse,
    decision,
    site_settings,
    store_to_change,
)
from workers.cli.output import print_json, say

Part = Annotated[
    str, Parameter(help="A queue (pmp.ticket), a sweep (retention), or mail, publish or waiting for the relays.")
]


async def pause(part: Part, /, *, why: Why, json: AsJson = False) -> int:
    """Pause a queue, a relay or a sweep on all machines, within 10 seconds. Nothing is lost meanwhile.

    Exit code 1: it was paused already.
    """
    return await _change(part, why, json=json, is_pause=True)


async def resume(part: Part, /, *, why: Why, json: AsJson = False) -> int:
    """Let a paused part work again, on all machines.

    Exit code 1: it was not paused.
    """
    return await _change(part, why, json=json, is_pause=False)


async def _change(part: str, why: str, *, json: bool, is_pause: bool) -> int:
    known = {*paused.RELAYS, *sweeps(), *(queue.name for queue in plan(families()).queues)}
    if part not in known:
        raise WrongUse(f"There is no part {part}. There are: {', '.join(sorted(known))}.")
    settings = site_settings()
    decided = decision(settings, why)
    change = paused.pause if is_pause else paused.resume
    async with store_to_change(settings) as store:
        done = await store.write(
            lambda tx: change(tx, part, operator=decided.operator, why=decided.why, now=decided.now())
        )
    if json:
        print_json({"part": part, "paused": is_pause, "changed": done})
    elif done:
        say(f"{part} {'is paused' if is_pause else 'works again'} on all machines within 10 seconds.")
    else:
        say(f"Nothing was done. {part} {'was paused already' if is_pause else 'was not paused'}.")
    return GOOD if done else AT_FAULT
