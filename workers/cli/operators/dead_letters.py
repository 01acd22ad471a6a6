"""`pmp dead-letters`: messages that failed for good. Find them by cause, look without values, then replay or discard."""

from __future__ import annotations

import base64
import json as jsonlib
import shlex
from collections import Counter
from collections.abc import Awaitable, Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta
from typing import Annotated, Literal

from cyclopts import App, Parameter, validators

from messages.codec import Limits
from messages.errors import Permanent
from store.contract import Store, as_moment
from store.messaging.dead_letters import Filter, numbers_of_cause
from workers.cli.app import (
    AT_FAULT,
    EVERYTHING,
    GOOD,
    POSITIVE,
    AllMatching,
    AsJson,
    DryRun,
    Why,
    WrongUse,
    act,
    decision,
    existing_store,
    site_settings,
)  # fmt: skip
from workers.cli.output import age, pointer, print_fields, print_json, print_list, say, span
from workers.factory import now, programme_of
from workers.operator_tools.operator_actions import (  # fmt: skip
    DISCARD,
    REPLAY,
    matching_dead_letters,
    open_dead_letter,
    read_dead_letter,
    spaced,
)

app = App(name="dead-letters", help="List messages that failed for good. Replay or discard them.")

_PER_SECOND = 20.0
"""A tenth of what one process can handle, so that new messages are not delayed."""

Kind = Annotated[str, Parameter(help="Only this kind of message.")]
Code = Annotated[str, Parameter(help="Only this error code.")]
From = Annotated[str, Parameter(help="Only from this sender.")]
OfCause = Annotated[str, Parameter(help="Only this cause: 8 digits from `pmp dead-letters list` or the console.")]
Upto = Annotated[int, Parameter(help="Leave out those with a greater number. They came later.", validator=POSITIVE)]
Numbers = Annotated[int, Parameter(help="Numbers from `pmp dead-letters list`.", validator=POSITIVE)]
PerSecond = Annotated[
    float, Parameter(help="Replay at most this many in a second.", validator=validators.Number(gt=0, lte=1000))
]

_FIELDS = (
    "no seq kind sender message_id origin code field text attempts died_at state resolved_at resolved_by resolved_why place cause"
).split()


@app.command(name="list")
async def list_(
    *,
    kind: Kind = "",
    code: Code = "",
    sender: From = "",
    state: Literal["open", "replayed", "discarded", "refused", "any"] = "open",
    json: AsJson = False,
) -> None:
    """List dead letters, oldest first, without their bodies.

    Messages in the state "refused" need no operator: their senders were told what to correct.
    """
    async with existing_store(site_settings()) as store:
        rows = await matching_dead_letters(store, Filter("" if state == "any" else state, kind, code, sender))
    at = now()
    print_list(
        f"Dead letters ({state})",
        rows,
        {
            "no": "no",
            "age": lambda row: age(as_moment(row["died_at"]), at),
            **({"state": "state"} if state == "any" else {}),
            "kind": "kind",
            "sender": "sender",
            "message": "message_id",
            "cause": "cause",
            "reason": lambda row: f"{row['text']} ({row['code']}{', ' + row['field'] if row['field'] else ''})",
        },
        json=json,
        fields=_FIELDS,
        next_steps=["`pmp dead-letters show NO`, then `rehearse NO`, `replay NO --why …` or `discard NO --why …`"]
        if state == "open"
        else [],
    )
    if state == "refused" and not json:
        for (name, why), number in Counter((row["sender"], row["code"]) for row in rows).most_common():
            say(f"{name}: {number} {why}")


@app.command
async def show(
    no: Annotated[int, Parameter(help="The number from `pmp dead-letters list`.", validator=POSITIVE)],
    /,
    *,
    reveal: Annotated[bool, Parameter(negative="", help="Show the whole body. Needs --why, and is recorded.")] = False,
    why: Why = "",
    json: AsJson = False,
) -> None:
    """Show one dead letter: the error, the names of the fields, and the shapes of their values."""
    if reveal and not why.strip():
        raise WrongUse("--reveal shows personal data and needs a reason: --why …")
    settings = site_settings()
    async with existing_store(settings) as store:
        row = await read_dead_letter(store, no, decision(settings, why) if reveal else None)
    if row is None:
        raise Permanent(f"There is no dead letter {no}.")
    body, shapes = open_dead_letter(row, settings.private_keys(), is_needed=reveal)
    shown = {name: row[name] for name in _FIELDS}
    faults = jsonlib.loads(row["faults"])
    if json:
        names = ("field", "code", "text")
        shown |= {"faults": [dict(zip(names, fault, strict=True)) for fault in faults], "body_shapes": shapes}
        print_json(shown | (_whole(body) if reveal else {}))
        return
    print_fields(shown)
    for field, code, text in faults:
        say(f"  {field}: {text} ({code})")
    say("body:")
    if reveal:
        say(body.decode("utf-8", "replace"))
        return
    for field, shape in shapes.items():
        say(f"  {field:<30} {shape}")
    say("→ Values are hidden. `--reveal --why …` shows them, and records that you saw them.")


def _whole(body: bytes) -> dict[str, object]:
    try:
        return {"body": body.decode()}
    except UnicodeDecodeError:
        return {"body_base64": base64.b64encode(body).decode()}


@app.command(name="rehearse")
async def rehearse_(
    *numbers: Numbers,
    cause: OfCause = "",
    most: Annotated[int, Parameter(help="Rehearse at most this many, the oldest.", validator=POSITIVE)] = 200,
    json: AsJson = False,
) -> int:
    """Run failed messages with the present code, and keep nothing. So you see whether a repair works.

    Give the numbers of the dead letters, or --cause. It stops after 10 seconds. It needs the same settings as a worker.

    Exit code 1: not all of them would succeed, or one of them is not open.
    """
    if bool(numbers) == bool(cause):
        raise WrongUse("Give either the numbers of dead letters or --cause. `pmp dead-letters list` shows both.")
    from workers.consumer.processor import Processor  # noqa: PLC0415 - only this command needs all handlers
    from workers.operator_tools.rehearsal import rehearse  # noqa: PLC0415

    settings = site_settings()
    limits = Limits(json_bytes_max=settings.json_bytes_max, file_bytes_max=settings.file_bytes_max)
    with ThreadPoolExecutor(1) as threads:
        async with existing_store(settings) as store:
            if cause:
                selected = await store.read(lambda tx: numbers_of_cause(tx, cause))
            else:
                selected = await _require_open(store, numbers)
            found = await rehearse(Processor(store, programme_of(settings), now, threads, limits), selected[:most])
    if json:
        counts = {"refused": found.refused, "waiting": found.waiting, "failed": found.failed}
        print_json({"done": found.done, "mails": found.mails} | {name: dict(one) for name, one in counts.items()})
    else:
        say(f"Would succeed: {found.done}, with {found.mails} e-mails. Nothing was changed.")
        for word, codes in (("be refused", found.refused), ("wait", found.waiting), ("fail again", found.failed)):
            for code, number in codes.most_common():
                say(f"Would {word}: {number} ({code}).")
    return GOOD if found.done and not (found.refused or found.waiting or found.failed) else AT_FAULT


async def _require_open(store: Store, numbers: Sequence[int]) -> list[int]:
    """Return the numbers without repeats, oldest first.

    Raises:
        Permanent: a number is not that of an open dead letter.
    """
    open_numbers = await REPLAY.possible(store, sorted(set(numbers)))
    for number in numbers:
        if number not in open_numbers:
            raise Permanent(f"There is no open dead letter {number}. Nothing was rehearsed.")
    return open_numbers


@app.command
async def replay(
    *numbers: Numbers,
    kind: Kind = "",
    code: Code = "",
    sender: From = "",
    cause: OfCause = "",
    upto: Upto = EVERYTHING,
    all_matching: AllMatching = False,
    per_second: PerSecond = _PER_SECOND,
    dry_run: DryRun = False,
    why: Why,
    json: AsJson = False,
) -> int:
    """Handle dead letters again. Correct the cause first.

    Exit code 1: one of them is not open any more.
    """
    settings = site_settings()
    exit_code, replayed = await act(
        REPLAY, numbers, _matching(kind, code, sender, cause, upto) if all_matching else None, words=("replayed", "not_open"),
        has_filters=any((kind, code, sender, cause)), why=why, dry_run=dry_run, json=json,
        extra=spaced(now(), per_second=per_second, defer_days=settings.programme.defer_days),
    )  # fmt: skip
    lasts = timedelta(seconds=len(replayed) / per_second)
    if not json and lasts > timedelta(seconds=2):
        say(f"The last one starts in {span(lasts)}, at {per_second:g} a second (--per-second).")
    if replayed and not dry_run:
        async with existing_store(settings) as store:
            row = await read_dead_letter(store, replayed[0])
        if row is not None:
            which = "it" if len(replayed) == 1 else "the first one"
            pointer(f"`pmp trace {shlex.quote(row['message_id'])}` shows what happens to {which}")
    return exit_code


@app.command
async def discard(
    *numbers: Numbers,
    kind: Kind = "",
    code: Code = "",
    sender: From = "",
    cause: OfCause = "",
    upto: Upto = EVERYTHING,
    all_matching: AllMatching = False,
    dry_run: DryRun = False,
    why: Why,
    json: AsJson = False,
) -> int:
    """Close dead letters. They are kept, with your reason.

    Exit code 1: one of them is not open any more.
    """
    exit_code, _ = await act(
        DISCARD, numbers, _matching(kind, code, sender, cause, upto) if all_matching else None, words=("discarded", "not_open"),
        has_filters=any((kind, code, sender, cause)), why=why, dry_run=dry_run, json=json,
    )  # fmt: skip
    return exit_code


def _matching(kind: str, code: str, sender: str, cause: str, upto: int) -> Callable[[Store], Awaitable[Sequence[int]]]:
    if cause and any((kind, code, sender)):
        raise WrongUse("A cause has one kind and one code. Give --cause alone.")

    async def numbers(store: Store) -> Sequence[int]:
        if cause:
            return await store.read(lambda tx: numbers_of_cause(tx, cause, upto=upto))
        found = await matching_dead_letters(store, Filter(kind=kind, code=code, sender=sender))
        return [row["no"] for row in found if row["no"] <= upto]

    return numbers
