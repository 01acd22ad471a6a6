"""The console page that lists suppressed email addresses, and restores them.

An address is suppressed ("stopped" on the page) after emails to it have bounced. Each suppression has a number (``no``), which
forms and URLs use in place of the address.
"""

from collections.abc import Mapping
from typing import Final
from urllib.parse import urlencode

from starlette.responses import RedirectResponse, Response

from frontends.console import safe_text
from frontends.console.request_context import ConsoleContext
from messages.message import normalize_address
from store.messaging.bounces import SuppressedAddress
from store.messaging.message_search import WrongFilter
from workers.operator_tools.suppressed_addresses import RESTORE, describe_bounce_cause, find_suppressed_addresses

_PATH: Final = "/outgoing/stopped"
_LISTED_MAX: Final = 100
_FILTERS: Final = ("domain", "status", "since", "until", "only")
"""``only`` is the number of one address. The address itself is personal, so it never gets into a URL."""
_FILTER_LABELS: Final = {"status": "Status code", "since": "From", "until": "To"}


async def suppressed_page(context: ConsoleContext) -> Response:
    """List the suppressed addresses that match the filters."""
    filters = {name: context.request.query_params.get(name, "").strip() for name in _FILTERS}
    try:
        suppressions = await _find_suppressions(context, filters)
    except WrongFilter as error:
        return _reject_filter(context, error)
    return await context.page(
        "stopped",
        "Suppressed addresses",
        filters=filters,
        rows=suppressions[:_LISTED_MAX],
        number=len(suppressions),
        cause_of=describe_bounce_cause,
    )


async def submit(context: ConsoleContext) -> Response:
    """Validate the search form, and redirect to the filtered list."""
    filters = {name: context.field(name) for name in _FILTERS}
    # The first field takes a domain, with or without a leading @, or a whole address. An address is replaced by its number.
    if "@" in filters["domain"][1:]:
        return await _search_address(context, normalize_address(filters["domain"]))
    try:
        await _find_suppressions(context, filters)
    except WrongFilter as error:
        return _reject_filter(context, error)
    return RedirectResponse(_list_url(filters), 303)


async def _search_address(context: ConsoleContext, address: str) -> Response:
    """Redirect to the suppression of one address. The other filters are cleared, because they could hide it."""
    for suppression in await _find_suppressions(context, dict.fromkeys(_FILTERS, "")):
        if normalize_address(suppression.address) == address:
            return RedirectResponse(_list_url({"only": str(suppression.no)}), 303)
    return context.refuse(_PATH, "This email address is not suppressed.")


async def restore(context: ConsoleContext) -> Response:
    """Restore the checked addresses, or all that match the filters if their count is still what the operator saw."""
    filters = {name: context.field(name) for name in _FILTERS}
    decision = context.decision()
    try:
        matching = [suppression.no for suppression in await _find_suppressions(context, filters)]
    except WrongFilter as error:
        return _reject_filter(context, error)
    list_url = _list_url(filters)
    # The checkbox "All" sends the number of matches that the page showed. Otherwise this list is empty.
    displayed_count = context.numbers("all")
    if displayed_count and displayed_count != [len(matching)]:
        return context.refuse(
            list_url, "No changes were made, because the list has changed. Please review it and try again."
        )
    numbers = matching if displayed_count else context.numbers("no")
    if not numbers:
        return context.refuse(list_url, "No changes were made. Please select at least one address.")
    if decision is None:  # The operator gave no reason for the audit trail.
        return context.refuse(list_url)
    results = RESTORE.perform(context.site.store, numbers, decision)
    restored = [number async for number, was_restored in results if was_restored]
    return context.redirect(_PATH, f"{safe_text.pluralize(len(restored), 'address', 'addresses')} restored.")


async def _find_suppressions(context: ConsoleContext, filters: Mapping[str, str]) -> list[SuppressedAddress]:
    selected_number = filters["only"]
    if selected_number and not (selected_number.isascii() and selected_number.isdigit()):
        raise WrongFilter("address", "Enter the address in the Domain or email address field.")
    suppressions = await find_suppressed_addresses(context.site.store, filters, context.site.programme.policy.zone)
    return [suppression for suppression in suppressions if selected_number in ("", str(suppression.no))]


def _reject_filter(context: ConsoleContext, error: WrongFilter) -> Response:
    label = _FILTER_LABELS.get(error.field, error.field.capitalize())
    return context.refuse(_PATH, f"The {label} filter is not valid, so no filters were applied. {error.text}")


def _list_url(filters: Mapping[str, str]) -> str:
    query = urlencode({name: value for name, value in filters.items() if value})
    return f"{_PATH}?{query}" if query else _PATH
