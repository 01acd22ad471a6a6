"""Read one page of a list. Every list takes this path: check the reader, read the rows, note the patients, encrypt."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import timedelta
from typing import Any, Final, TypeVar

from handlers.context import AnyContext, HandlerContext
from handlers.dispensing.deadlines import overdue_cover
from handlers.history.answers import public_key
from handlers.history.sealing import seal
from handlers.outcomes import Done, Refuse
from handlers.patient_keys import key_and_part
from handlers.registry import handles
from messages.dispensation import DispensationListRequested
from messages.history_report import Shown
from messages.list import Item, ListPage, ListRequested
from store.contract import Row, Value
from store.reviews import reviews

Owners = Callable[[AnyContext], Awaitable[Sequence[str]]]
"""Return the keys of the rows that the reader may see, such as the numbers of a prescriber. Refuse everybody else."""
Build = Callable[[AnyContext, Sequence[Row]], Awaitable[Sequence[Any]]]
B = TypeVar("B", bound=Build)
S = TypeVar("S", bound=Shown)

_NUMBER_MAX: Final = 1 << 62
_PAST_ALL_DAYS: Final = "9999"
"""Marks that are texts begin with a day. A letter or sign would come before them in some collations of PostgreSQL."""


@dataclass(frozen=True, slots=True)
class ReadableList:
    """One list: whose rows, how a row is shown, and the size of a page.

    Its query is the statement ``lists.<name>``. It reads the rows of one owner behind a mark, the key by which they are sorted.

    ``first`` is the mark before the first page. It is a number or a text, as the marks of the query are.
    """

    owners: Owners
    build: Build
    page: int
    first: str | int


readable: dict[str, ReadableList] = {}
"""All lists by name."""


def newest_first(owners: Owners, *, page: int, by_day: bool = False) -> Callable[[B], B]:
    """Register a list. The function has its name, and returns what the reader sees of some rows."""
    return _register(owners, page, _PAST_ALL_DAYS if by_day else _NUMBER_MAX)


def oldest_first(owners: Owners, *, page: int) -> Callable[[B], B]:
    """Register a list whose first rows are the most urgent ones."""
    return _register(owners, page, "")


def _register(owners: Owners, page: int, first: str | int) -> Callable[[B], B]:
    def register(build: B) -> B:
        readable[build.__name__] = ReadableList(owners, build, page, first)
        return build

    return register


@handles(ListRequested, only_reads=True)
async def list_requested(context: HandlerContext[ListRequested]) -> Done:
    """Return a page of a list to a user, encrypted (rules 60, 108)."""
    key = public_key(context.message.answer_key)
    page = await _read(context)
    return Done({"sealed": seal(page.model_dump_json(exclude_none=True), key)})


@handles(DispensationListRequested, only_reads=True)
async def list_of_sender(context: HandlerContext[DispensationListRequested]) -> Done:
    """Return a page of the sender's own submissions, errors or missing days (rules 42, 47)."""
    page = await _read(context)
    return Done(page.model_dump(mode="json", exclude_none=True))


async def _read(context: AnyContext) -> ListPage:
    """Return the page that the message asks for. The store notes who saw which patient (rule 60)."""
    message = context.message
    one = readable[message.list]
    owners = await one.owners(context)
    values = {"most": one.page + 1, "after": _after(message.after, one.first), "only": message.only or ""}
    rows = [
        row
        for owner in owners
        for row in await context.tx.rows(f"lists.{message.list}", owner=owner, **values, **_days(context))
    ]
    if len(owners) > 1:
        rows.sort(key=lambda row: row["mark"], reverse=one.first != "")
    items = await one.build(context, rows[: one.page])
    await _note_patients(context, items)
    following = str(rows[one.page - 1]["mark"]) if len(rows) > one.page else None
    return ListPage(message_id=context.envelope.own_id, list=message.list, items=tuple(items), next=following)


def _after(mark: str | None, first: str | int) -> str | int:
    """Return where the page begins."""
    if mark is None or isinstance(first, str):
        return mark or first
    if not mark.isdecimal() or int(mark) > _NUMBER_MAX:
        raise Refuse("not_valid", "This is not the value of `next` in a page of this list.", field="after")
    return int(mark)


def _days(context: AnyContext) -> Mapping[str, Value]:
    """Return the days that the queries compare with."""
    policy, today = context.policy, context.today
    return {
        "today": today.isoformat(),
        "due_to": (today + timedelta(days=max(policy.review_reminder_days, default=0))).isoformat(),
        "alerts_since": (today - timedelta(days=policy.alert_window_days)).isoformat(),
        "reported_to": overdue_cover("pharmacy", today, policy).isoformat(),
    }


async def _note_patients(context: AnyContext, items: Iterable[Item]) -> None:
    message = context.message
    for patient_id in dict.fromkeys(patient.patient_id for one in items if (patient := getattr(one, "patient", None))):
        key, part = key_and_part(patient_id)
        await reviews.note_query(
            context.tx, key, part=part, requester_id=getattr(message, message.acting), on_behalf_of=message.on_behalf_of,
            case_number=None, now=context.now, seq=context.seq,
        )  # fmt: skip


def shown(model: type[S], row: Row, **more: object) -> S:
    """Return a row as the reader sees it. The columns have the names of the fields, except those in ``more``."""
    columns = {name: row[name] for name in model.model_fields if name not in more}
    return model.model_validate(columns | more, strict=False)
