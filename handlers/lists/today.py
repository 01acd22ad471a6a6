"""What waits for the administrators now: the sections of their daily e-mail, which is not sent or changed by it (rule 11)."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Final

from handlers.context import AnyContext
from handlers.digest import DigestContext, sections
from handlers.lists import owners
from handlers.lists.reading import computed
from messages.lists.today import TodayRow, TodaySection
from store.accounts import accounts
from store.contract import Row, Transaction
from store.operations import sweep_runs
from store.registration import registrations

_BEGINS_WITH_ID: Final = re.compile(r"(\S+)[,:] (.*)")
_BY_USER: Final = re.compile(r"\bby ([^\s,]+)")
_ABOUT_PEOPLE: Final = frozenset({"admin_account", "admin_registration"})


@computed(owners.administrator, is_slow=True)
async def today(context: AnyContext, _: Sequence[Row]) -> Sequence[TodaySection]:
    """All sections of the daily e-mail that have rows now, the most urgent first."""
    tx = context.tx
    last_on = await sweep_runs.last_before(tx, "administrators_digest", context.today)
    digest = DigestContext(tx=tx, programme=context.programme, now=context.now, last_on=last_on, includes_today=True)
    listed = []
    for section in sections():
        found = await section.find(digest)
        if found.rows and section.is_listed:
            listed.append(
                TodaySection(
                    title=section.title,
                    to_do=section.to_do,
                    needs_you=section.needs_you,
                    number=found.number,
                    page=section.page or None,
                    rows=tuple([await _row(tx, text, section.page) for text in found.rows]),
                    left_out=found.left_out,
                )
            )
    return listed


async def _row(tx: Transaction, text: str, page: str) -> TodayRow:
    """Return a row with the names of users. The e-mail has only their ids (rule 27)."""
    if (by := _BY_USER.search(text)) and (name := await _name(tx, by[1])):
        text = text[: by.start(1)] + name + text[by.end(1) :]
    if not page or not (parts := _BEGINS_WITH_ID.fullmatch(text)):
        return TodayRow(text=text)
    name = await _name(tx, parts[1]) if page in _ABOUT_PEOPLE else None
    return TodayRow(text=parts[2], reference=parts[1], name=name)


async def _name(tx: Transaction, person_id: str) -> str | None:
    person = await accounts.get(tx, person_id) or await registrations.get(tx, person_id)
    return person.name if person else None
