"""The console page that lists messages, with its filters."""

from collections.abc import Mapping
from datetime import datetime, tzinfo
from typing import Final
from urllib.parse import urlencode

from starlette.datastructures import QueryParams
from starlette.responses import RedirectResponse, Response

from frontends.console import safe_text
from frontends.console.request_context import ConsoleContext
from frontends.console.safe_text import SafeText
from messages.message import kinds
from store.contract import Transaction
from store.messaging import message_search
from store.messaging.message_search import RECEIVED, UNKNOWN_KIND, ListedMessage, SearchPage, WrongFilter
from workers.operator_tools.message_filters import (
    FIELDS,
    INCOMPLETE_SEARCH_WARNING,
    STATES,
    find_messages,
    parse_filters,
)

_LISTED_MAX: Final = 50
_SUGGESTED_SENDERS_MAX: Final = 500
_INVALID_VALUE: Final = "?"
"""Replaces an invalid value in a URL, because what the operator typed may be a patient's name."""
_LABELS: Final = {"kind": "Message type", "sender": "Sender", "state": "Status", "since": "From", "until": "To"}
_FORM_FIELDS: Final = tuple(_LABELS)
"""The filters that the operator sets. A URL can also have the paging cursor, ``before``."""


async def submit(context: ConsoleContext) -> Response:
    """Redirect to the URL of a search, which can be bookmarked. Only validated values get into the URL."""
    raw_filters = {name: context.field(name) for name in _FORM_FIELDS}
    return RedirectResponse(_search_url(await _sanitize_filters(context, raw_filters)), 303)


async def list_page(context: ConsoleContext) -> Response:
    """List the messages that match the URL's filters, or explain which filter is invalid."""
    query = context.request.query_params
    zone = context.site.programme.policy.zone
    raw_filters = {name: query.get(name, "").strip() for name in FIELDS}
    filters = await _sanitize_filters(context, {name: raw_filters[name] for name in _FORM_FIELDS})
    try:
        _check_filter_names(query)
        results = await find_messages(context.site.store, raw_filters, zone, limit=_LISTED_MAX)
    except WrongFilter as error:
        form = await _build_form(context, filters)
        return await context.page(
            "search", "The search could not be run", status=400, error=error, labels=_LABELS, form=form
        )
    form = await _build_form(context, filters)
    retention_days = context.site.programme.policy.inbox_days
    # A search is cut short if there are too many combinations of type and sender to read them all.
    incomplete_warning = SafeText(INCOMPLETE_SEARCH_WARNING) if results.is_cut_short else None
    first_page_url = SafeText(_search_url(filters)) if raw_filters["before"] else None
    return await context.page(
        "search",
        "Messages",
        error=None,
        form=form,
        retention_days=retention_days,
        rows=[format_row(context, message) for message in results.messages],
        in_backlog=results.in_backlog,  # The number of matches that are not processed yet.
        incomplete_warning=incomplete_warning,
        backlog_path=backlog_url(filters),
        older_page_url=_older_page_url(filters, results),
        first_page_url=first_page_url,
    )


def format_row(context: ConsoleContext, message: ListedMessage) -> Mapping[str, object]:
    """Return the template variables for one row of a message list."""
    return {
        "seq": message.seq,
        "id": safe_text.identifier(message.message_id),
        "kind": safe_text.kind(message.kind),
        "sender": SafeText(message.sender),
        "received": safe_text.exact_time(message.received_at, context.site.programme.policy.zone),
        "state": safe_text.state(message.state),
    }


def backlog_url(filters: Mapping[str, str]) -> SafeText:
    """Return the URL that lists the messages in the backlog that match these filters."""
    return SafeText(_search_url({**filters, "state": RECEIVED}))


def _check_filter_names(query: QueryParams) -> None:
    """Refuse a filter that would be ignored."""
    for name in query:
        if name not in FIELDS:
            raise WrongFilter(
                safe_text.identifier(name),
                f"This filter does not exist. The available filters are {', '.join(FIELDS)}.",
            )
        if len(query.getlist(name)) > 1:
            raise WrongFilter(name, "This filter can be used only once.")


async def _sanitize_filters(context: ConsoleContext, raw_filters: Mapping[str, str]) -> dict[str, str]:
    """Return the filters that are set, with a placeholder for each invalid value."""

    async def sanitize(tx: Transaction) -> dict[str, str]:
        sanitized = {name: value for name, value in raw_filters.items() if value}
        for name, value in sanitized.items():
            try:
                await parse_filters(tx, {name: value}, context.site.programme.policy.zone)
            except WrongFilter:
                sanitized[name] = _INVALID_VALUE
        return sanitized

    return await context.site.store.read(sanitize)


async def _build_form(context: ConsoleContext, filters: Mapping[str, str]) -> Mapping[str, object]:
    """Return the current values and the suggestions of the search form."""
    zone = context.site.programme.policy.zone
    senders = await context.site.store.read(lambda tx: message_search.senders(tx, limit=_SUGGESTED_SENDERS_MAX))
    values = dict.fromkeys(_FORM_FIELDS, "") | {
        name: value for name, value in filters.items() if value != _INVALID_VALUE
    }
    labels_by_state = {state: label for label, state in STATES.items()}
    values["state"] = labels_by_state.get(values["state"], values["state"])
    for name in ("since", "until"):
        if values[name]:
            values[name] = _format_local_time(values[name], zone)
    choices = {"kinds": (*sorted(kinds()), UNKNOWN_KIND), "states": STATES, "senders": senders}
    return {**values, **choices, "is_filtered": bool(filters)}


def _format_local_time(text: str, zone: tzinfo) -> str:
    """Return a time as the form's field takes it: in the program's zone, without an offset."""
    timestamp = datetime.fromisoformat(text)
    local = timestamp.astimezone(zone) if timestamp.tzinfo else timestamp
    return local.replace(tzinfo=None).isoformat(timespec="seconds" if local.second else "minutes")


def _older_page_url(filters: Mapping[str, str], results: SearchPage) -> SafeText | None:
    return (
        None if results.next_before is None else SafeText(_search_url({**filters, "before": str(results.next_before)}))
    )


def _search_url(filters: Mapping[str, str]) -> str:
    return f"/messages?{urlencode(filters)}" if filters else "/messages"
