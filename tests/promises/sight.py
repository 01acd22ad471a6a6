"""Read what users see at one moment, mostly with the correction test's views. Looking changes nothing."""

import json
from collections.abc import Awaitable, Callable
from functools import wraps
from types import SimpleNamespace
from typing import Any, NamedTuple

from messages.history_report import Fill, HistoryAnswer, HistoryReport
from messages.list import DueReview, ListedPatient, MissingDays, OpenError, RaisedAlert
from tests.correction.views import list_views
from tests.helpers.histories import SearchOffice
from tests.helpers.missed_reviews import read_administrators_list
from tests.promises.cast import PHARMACIES, PHARMACIST, STRANGER, Name, email_of
from tests.promises.diary import DAY, Key, Record
from tests.promises.world import World

_ROW_TYPES = {"reviews_due": DueReview, "alerts": RaisedAlert, "missing_days": MissingDays, "open_errors": OpenError}


class Found(NamedTuple):
    """A pharmacist's search, and the report of each person whom it found or listed."""

    answer: HistoryAnswer
    reports: list[HistoryReport]


def _once[Read: Callable[..., Awaitable[Any]]](read: Read) -> Read:
    """Read only once, and undo the reading."""

    @wraps(read)
    async def read_once(sight: Sight, *arguments: Any) -> Any:
        key = read.__name__, arguments
        if key not in sight.seen:
            with sight.world.fork():
                sight.seen[key] = await read(sight, *arguments)
        return sight.seen[key]

    return read_once


class Sight:
    """What users see now. After the next step, take a new one."""

    def __init__(self, world: World) -> None:
        self.world = world
        self.seen: dict[Any, Any] = {}
        accounts = {name: account.account_id for name, account in world.diary.active_accounts.items()}
        people = SimpleNamespace(
            administrator=SimpleNamespace(email=""),
            prescribers=[SimpleNamespace(registration_id=account_id) for account_id in accounts.values()],
            pharmacies=[SimpleNamespace(dea=name, contact=email_of(name)) for name in PHARMACIES],
            patients=(),
        )
        self._accounts, self._views = accounts, list_views(people)

    @_once
    async def search_all_names(self) -> dict[Name, Found]:
        found = {}
        names = {record.name for record in self.world.diary.records.values() if record.form.patient != STRANGER}
        for name in sorted(names):
            answer = await self.world.search(PHARMACIST, name)
            found[name] = Found(answer, await self.world.read_reports(PHARMACIST, answer))
        return found

    async def read_reports(self) -> list[HistoryReport]:
        """Return the different reports that a pharmacist can get."""
        reports = [report for found in (await self.search_all_names()).values() for report in found.reports]
        return list({tuple(map(Key.of, report.fills)): report for report in reports}.values())

    @_once
    async def read_lists(self, name: str) -> dict[str, list[Any]]:
        """Return the rows of a list, for each pharmacy or for each prescriber with an active account."""
        readers = self._accounts if name in ("reviews_due", "alerts") else {one: one for one in PHARMACIES}
        lists = {}
        for owner, reader in readers.items():
            rows = await self._views[f"{name} of {reader}"](self.world)
            lists[owner] = [_ROW_TYPES[name].model_validate_json(json.dumps(row)) for row in rows]
        return lists

    @_once
    async def read_own_fills(self) -> dict[str, tuple[Fill, ...]]:
        """Return My Rx of each prescriber who gets it."""
        world, fills = self.world, {}
        period = {"from_on": world.today - 364 * DAY, "to_on": world.today}
        for prescriber, account_id in self._accounts.items():
            request = {"requester": account_id, "request_id": world.new_request_id(), "period": period}
            if answer := await world.request("history.activity_requested", **request):
                fills[prescriber] = answer.report.fills
        return fills

    async def read_blamed_records(self) -> list[Record]:
        """Return the records that My Rx marks as missed reviews."""
        fills = [fill for own_fills in (await self.read_own_fills()).values() for fill in own_fills]
        return [self.world.diary.find_record(fill) for fill in fills if "no_matching_search" in fill.marks]

    @_once
    async def count_missed_reviews(self) -> dict[str, int]:
        """Return the administrators' list of missed reviews, by the prescriber's number."""
        world = self.world
        section = await read_administrators_list(SearchOffice(world.store, world.programme, world.clock.now))
        return {entry.reference: int(entry.text.split()[0]) for entry in section.entries}


def name_of(patient: ListedPatient) -> Name:
    return Name(patient.first_name, patient.last_name, patient.date_of_birth)


async def search_row(world: World, prescriber: str, patient: ListedPatient) -> HistoryAnswer | None:
    user = world.diary.accounts[prescriber].account_id
    return await world.search(user, name_of(patient), patient_id=patient.patient_id)


async def open_row(world: World, prescriber: str, patient: ListedPatient) -> HistoryAnswer | None:
    """Follow the link in a row of a prescriber's list. A user who must choose takes the exact matches."""
    user = world.diary.accounts[prescriber].account_id
    answer = await search_row(world, prescriber, patient)
    if answer and answer.outcome == "choose":
        return await world.choose(user, answer, *[person.no for person in answer.persons if person.is_exact] or [1])
    return answer
