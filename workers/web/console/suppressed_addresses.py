"""The page that lists the addresses that bounces have stopped, and restores them."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final
from urllib.parse import urlencode

from starlette.responses import RedirectResponse, Response

from messages.message import normalise_address
from store.messaging.bounces import StoppedAddress
from store.messaging.message_search import WrongFilter
from workers.operator_tools.suppressed_addresses import RESTORE, cause_of, find_stopped
from workers.web.console import safe_text
from workers.web.console.request_context import Visit

_PATH: Final = "/outgoing/stopped"
_LISTED_MAX: Final = 100
_FILTERS: Final = ("domain", "status", "since", "until", "only")
"""``only`` is the number of one address. The address itself is personal, so it never gets into a URL."""


async def stopped_page(visit: Visit) -> Response:
    """List the stopped addresses that the filters select."""
    filters = {name: visit.request.query_params.get(name, "").strip() for name in _FILTERS}
    try:
        found = await _find(visit, filters)
    except WrongFilter as error:
        return _refuse(visit, error)
    return await visit.page(
        "stopped",
        "Stopped addresses",
        filters=filters,
        rows=found[:_LISTED_MAX],
        number=len(found),
        cause_of=cause_of,
    )


async def submit(visit: Visit) -> Response:
    """Go to the list for the filters that were typed, if they can be used."""
    filters = {name: visit.field(name) for name in _FILTERS}
    address = normalise_address(filters.pop("domain")) if "@" in filters["domain"][1:] else None
    try:
        found = await _find(visit, filters)
    except WrongFilter as error:
        return _refuse(visit, error)
    if address is not None:
        numbers = [stop.no for stop in found if normalise_address(stop.address) == address]
        if not numbers:
            return visit.refuse(_path_of(filters), "This address is not among the stopped ones.")
        filters["only"] = str(numbers[0])
    return RedirectResponse(_path_of(filters), 303)


async def restore(visit: Visit) -> Response:
    """Restore the chosen addresses, or all that match if they are still as many as the operator saw."""
    filters, decision = {name: visit.field(name) for name in _FILTERS}, visit.decision()
    try:
        matching = [stop.no for stop in await _find(visit, filters)]
    except WrongFilter as error:
        return _refuse(visit, error)
    back, seen = _path_of(filters), visit.numbers("all")
    if seen and seen != [len(matching)]:
        return visit.refuse(back, "Nothing was done, because the list has changed. Look at it again.")
    numbers = matching if seen else visit.numbers("no")
    if not numbers:
        return visit.refuse(back, "Nothing was done. Choose one or more lines first.")
    if decision is None:
        return visit.refuse(back)
    done = sum([is_done async for _, is_done in RESTORE.perform(visit.site.store, numbers, decision)])
    return visit.go(_PATH, f"{safe_text.counted(done, 'address', 'addresses')} restored.")


async def _find(visit: Visit, filters: Mapping[str, str]) -> list[StoppedAddress]:
    only = filters["only"]
    if only and not (only.isascii() and only.isdigit()):
        raise WrongFilter("address", "Type it into the first field.")
    found = await find_stopped(visit.site.store, filters, visit.site.programme.policy.zone)
    return [stop for stop in found if only in ("", str(stop.no))]


def _refuse(visit: Visit, error: WrongFilter) -> Response:
    return visit.refuse(_PATH, f'The filter "{error.field}" is wrong, so all addresses are listed. {error.text}')


def _path_of(filters: Mapping[str, str]) -> str:
    query = urlencode({name: value for name, value in filters.items() if value})
    return f"{_PATH}?{query}" if query else _PATH
