"""The console lists stopped addresses without showing them in full, and restores the chosen ones."""

import pytest

from store.messaging import bounces
from tests.helpers.databases import rows
from tests.helpers.stopped_addresses import stop_addresses
from tests.unit.frontends.console.console_desk import desk

__all__ = ["desk"]  # a fixture
PAGE, RESTORE = "/outgoing/stopped", "/outgoing/stopped/restore"


@pytest.fixture(autouse=True)
async def stopped(desk):
    await desk.site.store.write(stop_addresses)
    await desk.sign_in()


async def test_an_address_is_found_but_in_no_page_or_url(desk):
    answer = await desk.browser.post(PAGE, {"domain": "BO@ward.example"})
    assert answer.headers["location"] == f"{PAGE}?only=2"
    page = (await desk.browser.get(answer.headers["location"])).text
    assert ("b***@ward.example" in page, "bo@" in page, "A***@" in page) == (True, False, False)
    assert "is not suppressed" in await desk.said(PAGE, {"domain": "eve@ward.example"})
    assert (await desk.browser.post(PAGE, {"domain": "Zoe Example"})).headers["location"] == PAGE


async def test_other_filters_do_not_hide_an_address(desk):
    answer = await desk.browser.post(PAGE, {"domain": "bo@ward.example", "status": "5.9.9", "only": "1"})
    assert answer.headers["location"] == f"{PAGE}?only=2"


@pytest.mark.parametrize(("form", "restored"), [({"domain": "ward.example", "all": "2"}, [2, 1]), ({"no": "3"}, [3])])
async def test_each_restoration_is_recorded(desk, form, restored):
    assert "restored." in await desk.said(RESTORE, form | {"why": "Repaired."})
    assert {stop.no for stop in await desk.site.store.read(bounces.list_suppressed)} == {1, 2, 3, 4} - set(restored)
    acts = await rows(desk.site.store, "SELECT object, operator, why FROM operator_acts WHERE act = 'address restored'")
    assert acts == [(f"stopped address {no}", "ana", "Repaired.") for no in restored]


@pytest.mark.parametrize(
    "form", [{"all": "4"}, {"why": "x"}, {"all": "3", "why": "x"}, {"all": "4", "why": "x", "status": "550"}]
)
async def test_nothing_is_restored_without_a_reason_and_a_clear_choice(desk, form):
    assert 'role="alert"' in await desk.said(RESTORE, form)
    assert await desk.site.store.read(bounces.count_suppressed) == 4
