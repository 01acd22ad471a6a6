"""The page Figures shows what a sweep has stored, and users keep their specialty."""

import re

import pytest

from frontends.portal.trends import build_trend
from handlers.measures.publishing import shown_quarters
from handlers.sweeps import sweeps
from messages.lists.figures import ListedMeasure, ListedQuarter
from tests.helpers.prescribing import dispense, fills_by
from tests.portal.in_process import portal_in
from tests.portal.people import ADMIN
from workers.scheduler.scheduler import Scheduler

pytestmark = pytest.mark.long


async def test_the_page_shows_stored_figures_and_hides_small_ones(tmp_path):
    async with portal_in(tmp_path, programme={"figures_page": True}) as portal:
        last, before, *_ = shown_quarters(portal.today)
        fills = [
            fill
            for quarter, patients in ((last, 12), (before, 7))
            for fill in fills_by("AS1234563", patients, year=quarter.year, months=(quarter.first_on.month,))
        ]
        await dispense(portal.store, fills, portal.clock())
        admin = await portal.browser(await portal.person(ADMIN))
        assert (await admin.open("/admin/figures")).text.count("Not yet") == 8
        assert (await admin.open(f"/admin/figures/{last}")).response.status_code == 404

        scheduler = Scheduler(portal.store, portal.processor.programme, portal.clock, "test")
        for _ in range(3):
            await scheduler.run_sweep(sweeps()["quarter_figures"], portal.today)

        await admin.open("/admin/figures")
        assert admin.text.partition("Last calculated")[2].count("Not yet") == 5
        assert "Patients receiving opioids 12 Hidden No data Not yet calculated" in admin.text
        assert not re.search(f"<title>{before}: [1-9]", admin.response.text), "only zeros have a dot"
        download = await admin.client.get(f"/admin/figures/{before}")
        assert "opioid_patients,hidden,0" in download.text.splitlines()


async def test_the_page_names_the_setting_that_turns_it_on(portal):
    admin = await portal.browser(await portal.person(ADMIN))
    await admin.open("/admin/today")
    assert "figures_page = true" in (await admin.follow("Statistics")).text


def test_a_chart_has_a_gap_for_each_figure_that_is_not_shown():
    cells = ["20", "hidden", "0", "10", "unknown", "40", None]
    quarters = [ListedQuarter(quarter=str(place), all=cell and {"mme": cell}) for place, cell in enumerate(cells)]
    trend = build_trend(ListedMeasure(name="mme", title="", unit="MME"), quarters)
    assert [point.y for point in trend.points] == [36, None, 66, 51, None, 6, None]
    assert [(start.quarter, end.quarter) for start, end in trend.lines] == [("2", "3")]


async def test_a_prescriber_changes_the_specialty_of_the_form(portal):
    doctor = await portal.browser(await portal.person(specialty="Urology"))
    await doctor.open("/account/details")
    assert doctor.value("Specialty") == "Urology"
    assert '<option value="Family medicine">' in doctor.response.text
    assert "Specialty Sports medicine" in (await doctor.press("Save changes", {"Specialty": "Sports medicine"})).text
