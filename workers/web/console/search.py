"""The page that lists messages, with its filters."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import datetime, tzinfo
from typing import Final
from urllib.parse import urlencode

from starlette.datastructures import QueryParams
from starlette.responses import RedirectResponse, Response

from messages.message import kinds
from store.contract import Transaction
from store.messaging import message_search
from store.messaging.message_search import RECEIVED, UNKNOWN_KIND, Found, ListedMessage, WrongFilter
from workers.operator_tools.message_filters import CUT_SHORT, FIELDS, STATES, find_messages, read_filters
from workers.web.console import safe_text
from workers.web.console.request_context import Visit
from workers.web.console.safe_text import Shown

_LISTED_MAX: Final = 50
_SUGGESTED_MAX: Final = 500
_WRONG: Final = "?"
"""Stands in an address for a wrong value. What was typed may be a patient's name."""
_LABELS: Final = {"kind": "Kind", "sender": "Sender", "state": "State", "since": "Since", "until": "Until"}


async def submit(visit: Visit) -> Response:
    """Go to the address of a search, which can be bookmarked. Only values that were checked get into it."""
    typed = {name: visit.field(name) for name in _LABELS}
    return RedirectResponse(_address(await _checked(visit, typed)), 303)


async def list_page(visit: Visit) -> Response:
    """List the messages that the address asks for, or say which filter is wrong."""
    asked, zone = visit.request.query_params, visit.site.programme.policy.zone
    typed = {name: asked.get(name, "").strip() for name in FIELDS}
    filters = await _checked(visit, {name: typed[name] for name in _LABELS})
    try:
        _check_names(asked)
        found = await find_messages(visit.site.store, typed, zone, limit=_LISTED_MAX)
    except WrongFilter as error:
        form = await _form(visit, filters)
        return await visit.page("search", "Nothing was searched", status=400, wrong=error, labels=_LABELS, form=form)
    return await visit.page(
        "search", "Messages", wrong=None, form=await _form(visit, filters), days=visit.site.programme.policy.inbox_days,
        rows=[shown_row(visit, message) for message in found.messages], in_backlog=found.in_backlog,
        cut_short=Shown(CUT_SHORT) if found.is_cut_short else None, backlog_path=backlog_address(filters),
        older=_older(filters, found), newest=Shown(_address(filters)) if typed["before"] else None,
    )  # fmt: skip


def shown_row(visit: Visit, message: ListedMessage) -> Mapping[str, object]:
    """Return one message as a list shows it."""
    return {
        "seq": message.seq,
        "id": safe_text.identifier(message.message_id),
        "kind": safe_text.kind(message.kind),
        "sender": Shown(message.sender),
        "received": safe_text.exactly(message.received_at, visit.site.programme.policy.zone),
        "state": safe_text.state(message.state),
    }


def backlog_address(filters: Mapping[str, str]) -> Shown:
    """Return the address that lists what these filters select in the backlog."""
    return Shown(_address({**filters, "state": RECEIVED}))


def _check_names(asked: QueryParams) -> None:
    """Refuse a filter that would be ignored."""
    for name in asked:
        if name not in FIELDS:
            raise WrongFilter(safe_text.identifier(name), f"There is no such filter. Use {', '.join(FIELDS)}.")
        if len(asked.getlist(name)) > 1:
            raise WrongFilter(name, "Give this filter only once.")


async def _checked(visit: Visit, typed: Mapping[str, str]) -> dict[str, str]:
    """Return the filters that are set, with a mark in place of each wrong value."""

    async def unit(tx: Transaction) -> dict[str, str]:
        checked = {name: value for name, value in typed.items() if value}
        for name, value in checked.items():
            try:
                await read_filters(tx, {name: value}, visit.site.programme.policy.zone)
            except WrongFilter:
                checked[name] = _WRONG
        return checked

    return await visit.site.store.read(unit)


async def _form(visit: Visit, filters: Mapping[str, str]) -> Mapping[str, object]:
    zone = visit.site.programme.policy.zone
    senders = await visit.site.store.read(lambda tx: message_search.senders(tx, limit=_SUGGESTED_MAX))
    values = dict.fromkeys(_LABELS, "") | {name: value for name, value in filters.items() if value != _WRONG}
    values["state"] = {state: word for word, state in STATES.items()}.get(values["state"], values["state"])
    for name in ("since", "until"):
        values[name] = values[name] and _local(values[name], zone)
    choices = {"kinds": (*sorted(kinds()), UNKNOWN_KIND), "states": STATES, "senders": senders}
    return {**values, **choices, "is_filtered": bool(filters)}


def _local(text: str, zone: tzinfo) -> str:
    """Return a time as the form's field takes it: in the program's zone, without an offset."""
    moment = datetime.fromisoformat(text)
    local = moment.astimezone(zone) if moment.tzinfo else moment
    return local.replace(tzinfo=None).isoformat(timespec="seconds" if local.second else "minutes")


def _older(filters: Mapping[str, str], found: Found) -> Shown | None:
    return None if found.next_before is None else Shown(_address({**filters, "before": str(found.next_before)}))


def _address(filters: Mapping[str, str]) -> str:
    return f"/messages?{urlencode(filters)}" if filters else "/messages"
