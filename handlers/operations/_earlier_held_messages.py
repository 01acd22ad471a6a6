"""Add what earlier releases did not store about dead letters and waiting messages.

Both functions are steps of a scheduled job. They yield after each message, so that the scheduler can commit in between.
"""

from collections.abc import AsyncIterator
from functools import partial
from typing import Final

from handlers.context import Context
from handlers.operations.held_fills import classify_hold
from handlers.secrets.held_messages import find_missing_owner_keys
from handlers.sweeps import change, skipping_failure
from store.messaging import held_messages

_MESSAGES_PER_RUN: Final = 2000
"""Decrypting and decoding this many small messages takes a few seconds."""


async def add_owner_keys(context: Context) -> AsyncIterator[None]:
    """Store whose submission each message is."""
    keys = await find_missing_owner_keys(context.tx, context.programme.vault, limit=_MESSAGES_PER_RUN)
    for seq, key in keys.items():
        await change(context, partial(_store_owner_key, seq=seq, key=key))
        yield


async def add_holds(context: Context) -> AsyncIterator[None]:
    """Store whether each message keeps fills out of patient reports (rule 90)."""
    for held in await held_messages.list_unclassified(context.tx, limit=_MESSAGES_PER_RUN):
        with skipping_failure(context):
            if envelope := await held_messages.load_envelope(context.tx, held.seq):
                hold = await classify_hold(context, envelope, held.code, is_dead_letter=held.is_dead_letter)
                await change(context, partial(_store_hold, seq=held.seq, hold=hold))
        yield


async def _store_owner_key(context: Context, seq: int, key: str) -> None:
    await held_messages.store_owner_keys(context.tx, {seq: key})


async def _store_hold(context: Context, seq: int, hold: held_messages.Hold) -> None:
    await held_messages.set_hold(context.tx, seq, hold)
