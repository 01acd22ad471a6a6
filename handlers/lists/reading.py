"""Read one page of a list. Every list takes this path: check the reader, read the rows, note the patients, encrypt."""

from __future__ import annotations

import re
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import timedelta
from typing import Any, Final, NamedTuple, TypedDict, TypeVar, Unpack

from pydantic import JsonValue

from handlers.context import AnyContext, HandlerContext
from handlers.dispensing.deadlines import compute_overdue_cutoff
from handlers.history.answers import validate_reply_key
from handlers.history.sealing import seal
from handlers.outcomes import Done, Refuse
from handlers.patients.keys import split_patient_id
from handlers.registry import handles
from messages.dispensation import DispensationListRequested
from messages.history_report import Shown
from messages.list import Item, ListPage, ListRequested
from store.contract import Row, Value
from store.reviews import reviews


class OtherOwner(NamedTuple):
    """An owner of another sort than the list's usual ones."""

    key: str
    sort: str


Owners = Callable[[AnyContext], Awaitable[Sequence[str | OtherOwner]]]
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

    Its query reads the rows of one owner behind a mark, the key by which they are sorted.

    ``first`` is the mark before the first page. It is a number or a text, as the marks of the query are.
    """

    owners: Owners
    build: Build
    page: int
    first: str | int
    query: str | Callable[[ListRequested], str] = ""
    """The statement, or a function that chooses it, so that each filter has its index. Empty: ``lists.<name>``."""
    states: tuple[str, ...] = ()
    """The values that ``state`` may have."""
    is_searchable: bool = False
    values: Callable[[ListRequested], Mapping[str, Value]] | None = None
    """Return further parameters of the query."""
    is_slow: bool = False
    """The list is read after the commit, in a read transaction, so that no writer waits. It must not name patients."""
    other_queries: Mapping[str, str] = field(default_factory=dict)
    """The statement for each sort of ``OtherOwner``."""


readable: dict[str, ReadableList] = {}
"""All lists by name."""


class Options(TypedDict, total=False):
    """What a list may have besides its owners and its order. ``ReadableList`` explains them."""

    query: str | Callable[[ListRequested], str]
    states: tuple[str, ...]
    is_searchable: bool
    values: Callable[[ListRequested], Mapping[str, Value]]
    is_slow: bool
    other_queries: Mapping[str, str]


def newest_first(owners: Owners, *, page: int, by_day: bool = False, **options: Unpack[Options]) -> Callable[[B], B]:
    """Register a list. The function has its name, and returns what the reader sees of some rows."""
    return _register(owners, page, _PAST_ALL_DAYS if by_day else _NUMBER_MAX, options)


def oldest_first(owners: Owners, *, page: int, **options: Unpack[Options]) -> Callable[[B], B]:
    """Register a list whose first rows are the most urgent ones."""
    return _register(owners, page, "", options)


def computed(owners: Owners, **options: Unpack[Options]) -> Callable[[B], B]:
    """Register a list of one page that has no query of its own. The function gets no rows."""
    return _register(owners, 0, "", options)


def _register(owners: Owners, page: int, first: str | int, options: Options) -> Callable[[B], B]:
    def register(build: B) -> B:
        readable[build.__name__] = ReadableList(owners, build, page, first, **options)
        return build

    return register


async def _sealed_page(context: AnyContext) -> Mapping[str, JsonValue]:
    key = validate_reply_key(context.message.answer_key)
    page = await _read(context)
    return {"sealed": seal(page.model_dump_json(exclude_none=True), key)}


@handles(
    ListRequested, only_reads=True, private_answer=_sealed_page, reads_long=lambda asked: readable[asked.list].is_slow
)
async def list_requested(context: HandlerContext[ListRequested]) -> Done:
    """Return a page of a list to a user, encrypted (rules 60, 108)."""
    one = readable[context.message.list]
    if not one.is_slow:
        return Done(await _sealed_page(context))
    validate_reply_key(context.message.answer_key)  # nothing can be refused after the commit
    await one.owners(context)
    _parameters(context, one)
    return Done()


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
    values = _parameters(context, one)
    rows = await _rows(context, one, owners, values) if one.page else []
    items = await one.build(context, rows[: one.page])
    await _note_patients(context, items)
    following = str(rows[one.page - 1]["mark"]) if len(rows) > one.page else None
    return ListPage(message_id=context.envelope.own_id, list=message.list, items=tuple(items), next=following)


async def _rows(
    context: AnyContext, one: ReadableList, owners: Sequence[str | OtherOwner], values: Mapping[str, Value]
) -> list[Row]:
    """Return the rows of a page, and at least one more if another page follows."""
    message = context.message
    query = one.query(message) if callable(one.query) else one.query or f"lists.{message.list}"
    rows = [
        row for owner in owners if isinstance(owner, str) for row in await context.tx.rows(query, owner=owner, **values)
    ]
    for key, sort in (owner for owner in owners if isinstance(owner, OtherOwner)):
        found = {row["mark"] for row in rows}  # a row can have several owners
        more = await context.tx.rows(one.other_queries[sort], owner=key, **values)
        rows += [row for row in more if row["mark"] not in found]
    if len(owners) > 1:
        rows.sort(key=lambda row: row["mark"], reverse=one.first != "")
    return rows


def _parameters(context: AnyContext, one: ReadableList) -> Mapping[str, Value]:
    """Return what the query may use besides the owner. Refuse a filter or mark that does not fit the list."""
    message = context.message
    values = {
        "most": one.page + 1,
        "after": _after(message.after, one.first),
        **_filters(one, message),
        **_days(context),
    }
    return values if one.values is None else {**values, **one.values(message)}


def _filters(one: ReadableList, message: ListRequested | DispensationListRequested) -> Mapping[str, str]:
    """Return the filters as the queries take them: empty if not given, and ``search`` also as a pattern for LIKE."""
    state, search = (message.state, message.search) if isinstance(message, ListRequested) else (None, None)
    if state and state not in one.states:
        offered = f"one of {', '.join(one.states)}" if one.states else "no state"
        raise Refuse("not_valid", f"This list takes {offered}.", field="state")
    if search and not one.is_searchable:
        raise Refuse("not_valid", "This list cannot be searched.", field="search")
    words = " ".join((search or "").lower().split())
    pattern = "%" + re.sub(r"[!%_]", r"!\g<0>", words) + "%"
    return {"only": message.only or "", "state": state or "", "search": words, "pattern": pattern}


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
        "reported_to": compute_overdue_cutoff("pharmacy", today, policy).isoformat(),
        "veterinarians_reported_to": compute_overdue_cutoff("veterinarian", today, policy).isoformat(),
    }


async def _note_patients(context: AnyContext, items: Iterable[Item]) -> None:
    message = context.message
    for patient_id in dict.fromkeys(patient.patient_id for one in items if (patient := getattr(one, "patient", None))):
        key, part = split_patient_id(patient_id)
        await reviews.note_query(
            context.tx, key, part=part, requester_id=getattr(message, message.acting), on_behalf_of=message.on_behalf_of,
            case_number=None, now=context.now, seq=context.seq,
        )  # fmt: skip


def shown(model: type[S], row: Row, **more: object) -> S:
    """Return a row as the reader sees it. The columns have the names of the fields, except those in ``more``."""
    columns = {name: row[name] for name in model.model_fields if name not in more}
    return model.model_validate(columns | more, strict=False)
