"""`pmp dead-letters`: list and inspect messages that failed permanently, and replay or discard them.

Each dead letter has a number (``no``), and stays ``open`` until an operator decides. Its cause is a short hash that groups the
messages with the same failure. Bodies may contain patient data, so by default only the shapes of their values (such as type and
length) are shown. To rehearse is to replay in a transaction that is rolled back.
"""

import base64
import json as jsonlib
import math
import shlex
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from datetime import timedelta
from typing import TYPE_CHECKING, Annotated, Literal

from cyclopts import App, Parameter, validators

from frontends.cli.app import (
    EXIT_FAILURE,
    EXIT_OK,
    NO_LIMIT,
    POSITIVE,
    AllMatching,
    AsJson,
    DryRun,
    ReasonOption,
    WrongUse,
    load_site_settings,
    open_existing_store,
)
from frontends.cli.bulk_actions import BulkOptions, Selection, apply_to_rows, build_decision, discard_dead_letters
from frontends.cli.output import print_fields, print_json, print_line, print_list, print_next_step
from handlers.program.dates import format_age, format_count, format_duration
from messages.codec import Limits
from messages.errors import Permanent
from store.contract import Row, Store, parse_timestamp
from store.messaging.dead_letters import Filter, numbers_of_cause
from workers.factory import build_programme, now
from workers.operator_tools.operator_actions import (
    REPLAY,
    build_replay_schedule,
    find_dead_letters,
    open_dead_letter,
    read_dead_letter,
)
from workers.settings import Settings

if TYPE_CHECKING:
    from workers.operator_tools.rehearsal import Rehearsal

app = App(name="dead-letters", help="List, replay or discard messages that failed permanently.")

_PER_SECOND = 20.0
"""A tenth of what one process can handle, so that new messages are not delayed."""

Kind = Annotated[str, Parameter(help="Filter by message type.")]
Code = Annotated[str, Parameter(help="Filter by error code.")]
From = Annotated[str, Parameter(help="Filter by sender.")]
OfCause = Annotated[
    str, Parameter(help="Filter by cause, using the 8-character ID from `pmp dead-letters list` or the console.")
]
Upto = Annotated[
    int, Parameter(help="Exclude dead letters with a higher number, which arrived later.", validator=POSITIVE)
]
Numbers = Annotated[int, Parameter(help="Numbers from `pmp dead-letters list`.", validator=POSITIVE)]
PerSecond = Annotated[
    float,
    Parameter(help="The maximum number of messages to replay per second.", validator=validators.Number(gt=0, lte=1000)),
]

_FIELDS = (
    "no seq kind sender message_id origin code field text attempts died_at state resolved_at resolved_by resolved_why place cause"
).split()
"""The fields of a dead letter in the ``--json`` output and in ``show``. ``place`` is the location in our code that failed."""

_REHEARSED_MAX = 200  # This many small messages take about ten seconds.


@dataclass(frozen=True, slots=True, kw_only=True)
class _Filters:
    """The filters of `replay` and `discard`."""

    kind: str
    code: str
    sender: str
    cause: str
    upto: int

    def select(self, numbers: Sequence[int], *, all_matching: bool) -> Selection:
        """Return the numbered dead letters, or all open ones that match."""
        has_field_filters = any((self.kind, self.code, self.sender))
        if all_matching and self.cause and has_field_filters:
            raise WrongUse("--cause cannot be combined with --kind, --code or --sender.")
        return Selection(
            numbers=numbers,
            find_matching=self._find_matching if all_matching else None,
            has_filters=has_field_filters or bool(self.cause),
        )

    async def _find_matching(self, store: Store) -> Sequence[int]:
        if self.cause:
            return await store.read(lambda tx: numbers_of_cause(tx, self.cause, upto=self.upto))
        rows = await find_dead_letters(store, Filter(kind=self.kind, code=self.code, sender=self.sender))
        return [row["no"] for row in rows if row["no"] <= self.upto]


@app.command(name="list")
async def list_(
    *,
    kind: Kind = "",
    code: Code = "",
    sender: From = "",
    state: Literal["open", "replayed", "discarded", "refused", "any"] = "open",
    json: AsJson = False,
) -> None:
    """List dead letters, oldest first, without their message bodies.

    Messages in the state `refused` require no action, because their senders have been told what to correct.
    """
    async with open_existing_store(load_site_settings()) as store:
        rows = await find_dead_letters(
            store, Filter(state="" if state == "any" else state, kind=kind, code=code, sender=sender)
        )
    current_time = now()
    columns: dict[str, str | Callable[[Row], object]] = {
        "no": "no",
        "age": lambda row: format_age(parse_timestamp(row["died_at"]), current_time),
        "state": "state",
        "type": "kind",
        "sender": "sender",
        "message": "message_id",
        "cause": "cause",
        "reason": _format_reason,
    }
    if state != "any":
        del columns["state"]
    next_steps = []
    if state == "open":
        next_steps.append(
            "Run `pmp dead-letters show NO`, then `rehearse NO`, `replay NO --why …` or `discard NO --why …`"
        )
    print_list(f"Dead letters ({state})", rows, columns, json=json, fields=_FIELDS, next_steps=next_steps)
    if state == "refused" and not json:
        refusals = Counter((row["sender"], row["code"]) for row in rows)
        for (sender_name, error_code), count in refusals.most_common():
            print_line(f"{sender_name}: {count} {error_code}")


def _format_reason(row: Row) -> str:
    details = f"{row['code']}, {row['field']}" if row["field"] else row["code"]
    return f"{row['text']} ({details})"


@app.command
async def show(
    no: Annotated[int, Parameter(help="The number from `pmp dead-letters list`.", validator=POSITIVE)],
    /,
    *,
    reveal: Annotated[
        bool,
        Parameter(negative="", help="Show the full message body. Requires --why, and is recorded in the audit trail."),
    ] = False,
    why: ReasonOption = "",
    json: AsJson = False,
) -> None:
    """Show a dead letter's error, its field names, and the type and length of each value."""
    if reveal and not why.strip():
        raise WrongUse("--reveal shows personal data, so a reason is required. Add --why.")
    settings = load_site_settings()
    async with open_existing_store(settings) as store:
        row = await read_dead_letter(store, no, reveal=build_decision(settings, why) if reveal else None)
    if row is None:
        raise Permanent(f"There is no dead letter {no}.")
    # With ``is_needed``, a body that cannot be decrypted raises an error. Otherwise it is empty.
    body, shapes = open_dead_letter(row, settings.private_keys(), is_needed=reveal)
    if json:
        print_json(_build_letter_json(row, shapes) | (_build_body_json(body) if reveal else {}))
    else:
        _print_letter(row, shapes, revealed_body=body if reveal else None)


def _print_letter(row: Row, shapes: Mapping[str, str], *, revealed_body: bytes | None) -> None:
    print_fields({name: row[name] for name in _FIELDS})
    for field, code, text in jsonlib.loads(row["faults"]):
        print_line(f"  {field}: {text} ({code})")
    print_line("body:")
    if revealed_body is not None:
        print_line(revealed_body.decode("utf-8", "replace"))
        return
    for field, shape in shapes.items():
        print_line(f"  {field:<30} {shape}")
    print_line("→ Values are hidden. Add `--reveal --why …` to show them. Your access will be recorded.")


def _build_letter_json(row: Row, shapes: Mapping[str, str]) -> dict[str, object]:
    faults = [{"field": field, "code": code, "text": text} for field, code, text in jsonlib.loads(row["faults"])]
    return {**{name: row[name] for name in _FIELDS}, "faults": faults, "body_shapes": shapes}


def _build_body_json(body: bytes) -> dict[str, object]:
    try:
        return {"body": body.decode()}
    except UnicodeDecodeError:
        return {"body_base64": base64.b64encode(body).decode()}


@app.command(name="rehearse")
async def rehearse_(
    *numbers: Numbers,
    cause: OfCause = "",
    most: Annotated[
        int, Parameter(help="The maximum number of messages to test, starting with the oldest.", validator=POSITIVE)
    ] = _REHEARSED_MAX,
    json: AsJson = False,
) -> int:
    """Do a dry run of failed messages with the current code, to see whether a fix works. Nothing is saved.

    Specify the dead letter numbers or --cause. The dry run requires the same settings as a worker. It stops after 10
    seconds, unless you change --most.

    Exit code 1: at least one message would not succeed in full or was not tried, or a dead letter is not open.
    """
    if bool(numbers) == bool(cause):
        raise WrongUse("Specify either dead letter numbers or --cause. Run `pmp dead-letters list` to see both.")
    from workers.consumer.processor import Processor  # noqa: PLC0415 - only this command needs all handlers
    from workers.operator_tools.rehearsal import SECONDS_MAX, rehearse  # noqa: PLC0415

    settings = load_site_settings()
    limits = Limits(json_bytes_max=settings.json_bytes_max, file_bytes_max=settings.file_bytes_max)
    with ThreadPoolExecutor(1) as threads:
        async with open_existing_store(settings) as store:
            if cause:
                selected = await store.read(lambda tx: numbers_of_cause(tx, cause))
            else:
                selected = await _require_open(store, numbers)
            program_rules = build_programme(settings)
            processor = Processor(
                store, program_rules, clock=now, threads=threads, limits=limits, limit_seconds=settings.handler_seconds
            )
            is_default_size = most == _REHEARSED_MAX
            time_limit_seconds = SECONDS_MAX if is_default_size else math.inf
            outcome = await rehearse(processor, selected[:most], seconds=time_limit_seconds)
    outcome.untried += len(selected[most:])
    if json:
        print_json(_build_rehearsal_json(outcome))
    else:
        _print_rehearsal(outcome, total=len(selected))
    return EXIT_OK if outcome.is_full_success else EXIT_FAILURE


def _build_rehearsal_json(outcome: Rehearsal) -> dict[str, object]:
    superseded = [
        {"no": letter.number, "text": letter.text, "later_message_ids": letter.later_message_ids}
        for letter in outcome.superseded
    ]
    return {
        "done": outcome.done,
        "partly_accepted": dict(outcome.partly_accepted),
        "mails": outcome.mails,
        "superseded": superseded,
        "untried": outcome.untried,
        "refused": dict(outcome.refused),
        "waiting": dict(outcome.waiting),
        "failed": dict(outcome.failed),
    }


def _print_rehearsal(outcome: Rehearsal, total: int) -> None:
    if outcome.untried:
        most_without_time_limit = max(total, _REHEARSED_MAX + 1)
        print_line(f"Tried {total - outcome.untried:,} of {total:,}. To try all, add --most {most_without_time_limit}.")
    print_line(f"Would succeed: {outcome.done}, with {format_count(outcome.mails, 'email')}. Nothing was changed.")
    for code, count in outcome.partly_accepted.most_common():
        print_line(f"Of these, only partly accepted: {count} ({code}).")
    codes_by_verb = {"be rejected": outcome.refused, "be deferred": outcome.waiting, "fail again": outcome.failed}
    for verb, codes in codes_by_verb.items():
        for code, count in codes.most_common():
            print_line(f"Would {verb}: {count} ({code}).")
    for letter in outcome.superseded:
        print_line(f"Dead letter {letter.number}: {letter.text}")
        for message_id in letter.later_message_ids:
            print_line(f"  Run `pmp trace {shlex.quote(message_id)}` to see the later message.")


async def _require_open(store: Store, numbers: Sequence[int]) -> list[int]:
    """Return the numbers without repeats, oldest first.

    Raises:
        Permanent: a number is not that of an open dead letter.
    """
    open_numbers = await REPLAY.find_eligible(store, sorted(set(numbers)))
    for number in numbers:
        if number not in open_numbers:
            raise Permanent(f"There is no open dead letter {number}. The dry run was not started.")
    return open_numbers


@app.command
async def replay(
    *numbers: Numbers,
    kind: Kind = "",
    code: Code = "",
    sender: From = "",
    cause: OfCause = "",
    upto: Upto = NO_LIMIT,
    all_matching: AllMatching = False,
    per_second: PerSecond = _PER_SECOND,
    dry_run: DryRun = False,
    why: ReasonOption,
    json: AsJson = False,
) -> int:
    """Process dead letters again. Fix the cause of the failure first.

    Exit code 1: at least one dead letter is no longer open.
    """
    settings = load_site_settings()
    filters = _Filters(kind=kind, code=code, sender=sender, cause=cause, upto=upto)
    selection = filters.select(numbers, all_matching=all_matching)
    schedule = build_replay_schedule(now(), per_second=per_second, defer_days=settings.programme.defer_days)
    result = await apply_to_rows(REPLAY, selection, BulkOptions(reason=why, dry_run=dry_run, json=json), schedule)
    replayed = result.changed
    duration = timedelta(seconds=len(replayed) / per_second)
    if not json and duration > timedelta(seconds=2):
        print_line(
            f"The last message will start in {format_duration(duration)}, at {per_second:g} per second (--per-second)."
        )
    if replayed and dry_run and not json:
        print_line(f"No message was tried. To try one, run `pmp dead-letters rehearse {replayed[0]}`.")
    if replayed and not dry_run:
        await _print_trace_hint(settings, replayed)
    return result.exit_code


async def _print_trace_hint(settings: Settings, replayed: Sequence[int]) -> None:
    async with open_existing_store(settings) as store:
        row = await read_dead_letter(store, replayed[0])
    if row is not None:
        subject = "the message" if len(replayed) == 1 else "the first message"
        print_next_step(f"Run `pmp trace {shlex.quote(row['message_id'])}` to track {subject}")


@app.command
async def discard(
    *numbers: Numbers,
    kind: Kind = "",
    code: Code = "",
    sender: From = "",
    cause: OfCause = "",
    upto: Upto = NO_LIMIT,
    all_matching: AllMatching = False,
    dry_run: DryRun = False,
    why: ReasonOption,
    json: AsJson = False,
) -> int:
    """Close dead letters without processing them. They are kept, along with your reason.

    Each sender gets a final reply, and pharmacies are asked for the fills that are still missing. Use --dry-run to see who
    will be told. The command requires the same settings as a worker.

    Exit code 1: at least one dead letter is no longer open.
    """
    filters = _Filters(kind=kind, code=code, sender=sender, cause=cause, upto=upto)
    selection = filters.select(numbers, all_matching=all_matching)
    result = await discard_dead_letters(selection, BulkOptions(reason=why, dry_run=dry_run, json=json))
    return result.exit_code
