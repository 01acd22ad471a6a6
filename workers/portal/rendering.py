"""Load the portal's Jinja templates and define their filters."""

from __future__ import annotations

import re
from collections.abc import Sequence
from datetime import date, datetime
from functools import cache

from jinja2 import Environment, pass_context
from jinja2.runtime import Context
from markupsafe import Markup, escape

from handlers.program.dates import counted
from messages.values.role_titles import role_title
from workers.portal import navigation, wording
from workers.server_common.templates import load_templates


@cache
def templates() -> Environment:
    """Return the Jinja environment. It escapes all values, and an undefined variable is an error."""
    return load_templates(
        "workers.portal",
        {
            "counted": counted,
            "day": _format_date,
            "moment": _format_timestamp,
            "size": wording.size,
            "plain": wording.plain,
            "labeled": _label_cells,
            "role_title": role_title,
            "grouped": navigation.grouped,
            "current_link": navigation.current_link,
        },
    )


@pass_context
def _format_date(context: Context, value: date) -> str:
    return wording.day(value.astimezone(context["site"].zone) if isinstance(value, datetime) else value)


@pass_context
def _format_timestamp(context: Context, value: datetime) -> str:
    return wording.moment(value, context["site"].zone)


def _label_cells(cells: Markup, columns: Sequence[str]) -> Markup:
    """Give each cell of a row the name of its column, which a narrow screen shows above the value."""
    names = iter(columns)
    return Markup(re.sub(r"<td\b", lambda _: f'<td data-label="{escape(next(names, ""))}"', cells))  # noqa: S704 - it was markup
