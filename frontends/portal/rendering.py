"""Load the portal's Jinja templates and define their filters."""

import re
from collections.abc import Sequence
from datetime import date, datetime
from functools import cache

from jinja2 import Environment, pass_context
from jinja2.runtime import Context
from markupsafe import Markup, escape

from frontends.portal import navigation, wording
from frontends.server_common.templates import load_templates
from handlers.program.dates import format_count
from messages.values.role_titles import role_title
from messages.values.ticket_turns import select_unanswered


@cache
def templates() -> Environment:
    """Return the Jinja environment. It escapes all values, and an undefined variable is an error."""
    return load_templates(
        "frontends.portal",
        {
            "counted": format_count,
            "day": _format_date,
            "moment": _format_timestamp,
            "size": wording.format_size,
            "plain": wording.strip_rule_numbers,
            "labeled": _label_cells,
            "role_title": role_title,
            "unanswered": select_unanswered,
            "grouped": navigation.group_links,
            "current_link": navigation.current_link,
        },
    )


@pass_context
def _format_date(context: Context, value: date) -> str:
    return wording.format_date(value.astimezone(context["site"].zone) if isinstance(value, datetime) else value)


@pass_context
def _format_timestamp(context: Context, value: datetime) -> str:
    return wording.format_timestamp(value, context["site"].zone)


def _label_cells(cells: Markup, columns: Sequence[str]) -> Markup:
    """Give each cell of a row the name of its column, which a narrow screen shows above the value."""
    names = iter(columns)
    return Markup(re.sub(r"<td\b", lambda _: f'<td data-label="{escape(next(names, ""))}"', cells))  # noqa: S704 - it was markup
