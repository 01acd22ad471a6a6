"""The Tasks page finds a task that is not on the first page of its list."""

from types import SimpleNamespace
from unittest.mock import AsyncMock

from frontends.portal.pages.all_users.tasks import _find_pharmacy_tasks, _find_request_tasks


async def test_an_approval_is_found_behind_newer_requests():
    approved = SimpleNamespace(state="approved", is_case_closed=False, case_number="26-1", request_id="R1")
    pages = {None: SimpleNamespace(requests=[], next=7), 7: SimpleNamespace(requests=[approved], next=None)}
    context = SimpleNamespace(read=AsyncMock(side_effect=lambda *_, before=None, **__: pages[before]))
    assert [task.path async for task in _find_request_tasks(context)] == ["/requests/R1"]


async def test_missing_data_is_found_behind_excused_pharmacies():
    pages = {
        ("open_errors", None): SimpleNamespace(items=[], next=None),
        ("missing_days", None): SimpleNamespace(items=[], next="B"),
        ("missing_days", "B"): SimpleNamespace(items=["a period"], next=None),
    }
    context = SimpleNamespace(read_list=AsyncMock(side_effect=lambda name, after=None: pages[name, after]))
    assert [task.title async for task in _find_pharmacy_tasks(context)] == ["Submit missing data"]
