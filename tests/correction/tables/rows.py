"""Play a row of a table, and compare what users see with the usual story."""

import json
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any, NamedTuple

from structlog.testing import capture_logs

from tests.correction.differences import RightDifference, compare, find_reason
from tests.correction.site import open_site
from tests.correction.tables.story import Telling, Variant
from tests.helpers.databases import create_tables
from tests.helpers.inline_sqlite import run_sqlite_inline

_usual_views: dict[str, Any] = {}


class Row(NamedTuple):
    variant: Variant
    cited: Sequence[RightDifference] = ()
    """The differences that a rule or the manual intends. Each must occur."""


async def play(variant: Variant, store_url: str, folder: Path) -> dict[str, Any]:
    """Tell the story on an empty database, and return what users saw."""
    with run_sqlite_inline(), capture_logs() as logged_errors:
        async with open_site(store_url, folder) as site:
            seen = await Telling(site, variant).play()
    assert not logged_errors, logged_errors
    return seen


async def load_usual_views(folder: Path) -> Mapping[str, Any]:
    """Return what users see in the usual story. It is played once, on SQLite, so PostgreSQL must also agree with SQLite."""
    if not _usual_views:
        _usual_views.update(await play(Variant(), str(create_tables(folder / "usual.db")), folder))
    return _usual_views


async def check_row(row: Row, store_url: str, folder: Path) -> None:
    usual = await load_usual_views(folder)
    problems = list(_find_problems(row, usual, await play(row.variant, store_url, folder)))
    assert not problems, "\n".join(problems)


def _find_problems(row: Row, usual: Mapping[str, Any], seen: Mapping[str, Any]) -> Iterator[str]:
    occurred = set()
    for view in usual:
        for difference in compare(f"{view}: ", usual[view], seen[view]):
            if right := find_reason(difference, {}, among=row.cited):
                occurred.add(right.name)
            else:
                usual_text, row_text = (json.dumps(value)[:300] for value in (difference.clean, difference.faulty))
                yield f"{difference.path}: {usual_text} in the usual story, {row_text} in this row"
    for right in row.cited:
        if right.name not in occurred:
            yield f"The cited difference '{right.name}' does not occur."
