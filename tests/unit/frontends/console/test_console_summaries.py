"""The console's headlines and buttons describe the real state, and never show an unknown state as a good one."""

import re
from datetime import timedelta
from unittest.mock import AsyncMock, Mock

import pytest

from handlers.sweeps import sweeps
from messages.errors import Misconfigured
from store.dispensing import dispensers
from store.operations import failures, paused
from store.operations.audit import Operator
from store.reviews import imported_history
from tests.helpers.console import every_page, site_of
from tests.helpers.running import runs_well
from tests.helpers.site_at_night import at_night
from tests.unit.workers.processing import bench, threads, ticket
from workers.broker.queue_depths import Depth
from workers.broker.subscribers import Subscriber
from workers.settings import load_settings

pytestmark = pytest.mark.long

__all__ = ["bench", "threads"]  # fixtures


async def open_page(bench, path, **settings):
    site = site_of(bench.store, load_settings(**settings), clock=bench.clock)
    pages = await every_page(site, (), ())
    return pages[path]


def headline(page):
    return re.search(r"<h1[^>]*>(.*?)</h1>", page, re.DOTALL)[1].strip()


async def pause_for_two_hours(bench, component):
    since = bench.clock() - timedelta(hours=2)
    await bench.store.write(
        lambda tx: paused.pause(tx, component, operator=Operator("ana"), reason="Maintenance.", now=since)
    )


@pytest.mark.parametrize(
    ("component", "path"), [("pmp.files", "/broker"), ("mail", "/broker"), ("password_expiry", "/schedule")]
)
async def test_the_alert_about_a_pause_links_to_the_page_that_can_resume_it(bench, component, path):
    await pause_for_two_hours(bench, component)

    overview = await open_page(bench, "/")

    after_the_alert = overview.rpartition(f"The component {component} has been paused")[2]
    assert re.search(r'class="button[^>]*href="([^"]+)"', after_the_alert)[1] == path
    assert re.search(
        f"<option>{component}<" if path == "/schedule" else f">Resume {component}<", await open_page(bench, path)
    )


@pytest.mark.parametrize(
    ("queue", "expected"),
    [
        (Depth("pmp.tickets", 0, 1), "All active queues have a consumer"),
        (Depth("pmp.files", 7, 0), "All active queues have a consumer"),  # This queue is paused.
        (Depth("pmp.tickets", 7, 0), "1 queue has no consumer"),
        (Depth("pmp.tickets", None, None), "1 queue is missing"),
        (Depth("pmp.files", None, None), "1 queue is missing"),
    ],
)
async def test_the_rabbitmq_headline_names_the_worst_state_of_a_queue(bench, monkeypatch, queue, expected):
    async def read_depths(url, management):
        return [Depth("pmp.accounts", 0, 2), queue]

    monkeypatch.setattr("frontends.console.broker.depths", read_depths)
    await pause_for_two_hours(bench, "pmp.files")

    assert headline(await open_page(bench, "/broker", amqp_url="amqps://broker.invalid/")) == expected


@pytest.mark.parametrize(
    ("subscribers", "expected"),
    [
        (None, "subscribers are unknown"),
        ([], "No program has subscribed"),
        ([Subscriber("portal.<b>", 1500, 0, patterns=("ticket.*",))], "portal.&lt;b&gt; 1,500 ▲ 0 ticket.*"),
        ([Subscriber("portal.q", None, None, patterns=("#",))], "portal.q Unknown Unknown #"),
    ],
)
async def test_the_rabbitmq_page_lists_the_subscribers(bench, monkeypatch, subscribers, expected):
    monkeypatch.setattr("frontends.console.broker.depths", AsyncMock(return_value=[Depth("pmp.files", 0, 1)]))
    monkeypatch.setattr("frontends.console.broker.try_listing_subscribers", AsyncMock(return_value=subscribers))
    page = await open_page(bench, "/broker", amqp_url="amqps://broker.invalid/")
    assert expected in " ".join(re.sub(r"<[^>]*>", " ", page).split())


async def test_the_queues_are_listed_if_only_the_management_api_fails(bench, monkeypatch):
    management = Mock(queues=AsyncMock(side_effect=Misconfigured("The password was rejected.")))
    monkeypatch.setattr("frontends.console.broker.depths", AsyncMock(return_value=[Depth("pmp.files", 4711, 1)]))
    monkeypatch.setattr("frontends.console.broker.build_management_client", lambda _: management)
    page = await open_page(bench, "/broker", amqp_url="amqps://broker.invalid/")
    assert headline(page) == "All active queues have a consumer"
    assert ("4,711" in page, "management API has failed" in page, "password was rejected" in page) == (True, True, True)


@pytest.mark.parametrize(
    ("component", "expected"), [("clinical_alerts", "Some jobs are paused"), ("mail", "All jobs are on schedule")]
)
async def test_a_paused_job_is_not_on_schedule(bench, component, expected):
    await bench.store.write(lambda tx: runs_well(tx, bench.clock()))
    await pause_for_two_hours(bench, component)
    assert headline(await open_page(bench, "/schedule")) == expected


async def test_pharmacy_reporting_is_not_monitored_until_a_pharmacy_is_registered(bench):
    page = await open_page(bench, "/reporting")
    assert headline(page) == "No pharmacies are registered"
    assert "Not monitored" in page

    await bench.store.write(lambda tx: at_night(tx, bench.clock(), failures=1))
    assert "Not monitored" not in await open_page(bench, "/reporting")


async def test_a_closed_pharmacy_that_is_overdue_is_counted(bench):
    number, today = "AB1234563", bench.clock().date()
    pharmacy = dispensers.Dispenser(number, "EXAMPLE", "pharmacy", "", number, "", "", "pharmacy@example.org", ())

    async def register_and_close(tx):
        await dispensers.register_dispenser(tx, pharmacy, on=today - timedelta(days=20), seq=1)
        await dispensers.close(tx, number, closed_on=today - timedelta(days=10), today=today)

    await bench.store.write(register_and_close)
    page = await open_page(bench, "/reporting")
    assert headline(page) == "1 pharmacy is overdue"
    assert "1 of 1 pharmacy" in page


async def test_the_dead_letters_headline_counts_messages_that_are_being_retried(bench):
    assert headline(await open_page(bench, "/failures")) == "No dead letters"

    bench.refuse_tickets_like("bad%")
    await bench.process(ticket("bad1"), ticket("bad2"), ticket("good"))
    assert headline(await open_page(bench, "/failures")) == "2 messages are being retried"


async def test_a_job_is_not_on_schedule_while_it_fails(bench):
    await bench.store.write(lambda tx: runs_well(tx, bench.clock()))
    await bench.store.write(lambda tx: failures.record(tx, "sweep invitations", "KeyError", bench.clock()))
    page = await open_page(bench, "/schedule")
    assert (headline(page), page.count("■ Failing")) == ("Some jobs are failing", 1)

    await bench.store.write(lambda tx: failures.end(tx, "sweep invitations", bench.clock()))
    assert headline(await open_page(bench, "/schedule")) == "All jobs are on schedule"


async def test_jobs_are_not_on_schedule_while_a_database_outage_delays_them(bench, monkeypatch):
    await bench.store.write(lambda tx: runs_well(tx, bench.clock()))
    assert headline(await open_page(bench, "/schedule")) == "All jobs are on schedule"

    bench.clock.later(hours=3)
    assert "outage" not in headline(await open_page(bench, "/schedule"))
    monkeypatch.setattr("store.operations.failures.was_standby_just_lost", AsyncMock(return_value=True))
    assert headline(await open_page(bench, "/schedule")) == "Some jobs are late because of a database outage"


async def test_every_scheduled_job_has_a_description(bench):
    page = await open_page(bench, "/schedule")

    described = re.findall(r'data-label="Job"><span>(\w+)<br><span class="note">\w', page)
    assert described == list(sweeps())


async def test_the_overview_says_what_the_projection_must_still_do(bench, monkeypatch):
    assert "All stored records and reviews have been processed." in await open_page(bench, "/")
    await bench.store.write(lambda tx: imported_history.queue_patients(tx, dict.fromkeys("ab", "2026-01-01")))
    assert "new records and reviews: 2 patients to compute." in await open_page(bench, "/")
    monkeypatch.setattr("frontends.console.now._COUNTED_WORK_MAX", 1)
    assert "new records and reviews: at least 1 patient to compute." in await open_page(bench, "/")
