"""A full page of an activity report or an audit costs the same for any period, because clinicians' searches wait for it."""

import json
from dataclasses import replace
from datetime import date, timedelta

import pytest

from handlers.history.activity_reports import activity
from handlers.history.auditing import audits
from messages.history import (
    HistoryActivityRequested,
    HistoryPatientAudited,
    HistoryRequestsListed,
    HistoryUserAudited,
    Period,
)
from store.contract import format_db_timestamp
from store.engines.sqlite import SqliteStore
from store.history import searches
from store.statements import statements
from tests.helpers.databases import change
from tests.helpers.metered import Metered
from tests.helpers.people import open_account
from tests.helpers.records import NOW, bring, record

PAGE = 120
SHORT_DAYS, LONG_DAYS = 12, 120
SEARCHES_A_DAY = FILLS_A_DAY = 16
MARIA = {"first_name": "Maria", "last_name": "Example", "date_of_birth": "1980-01-02"}


@pytest.fixture
async def office(office, monkeypatch):
    monkeypatch.setattr(audits, "_PAGE", PAGE)
    monkeypatch.setattr(searches, "_STEP_MIN", PAGE // 5)
    monkeypatch.setattr(activity, "FILLS_MAX", PAGE)
    await open_account(office.store, "JO", "Admin")
    return office


def last_days(days):
    return Period(from_on=NOW.date() - timedelta(days=days), to_on=NOW.date() - timedelta(days=1))


async def compare_periods(office, kind, **fields):
    """Return the answers for a short period and for ten times that period, and the ratio of their costs."""
    if not isinstance(office.store, SqliteStore):
        await change(office.store, "ANALYZE dispensations, history_requests, history_releases, refused_queries")
    metered = Metered(office.store)
    answers, costs = [], []
    for days in (SHORT_DAYS, SHORT_DAYS, LONG_DAYS):  # The first request also pays for preparing the statements.
        if kind is HistoryActivityRequested:
            fields["request_id"] = f"A-{len(answers)}"
        asked = {"requester": "JO", "reason": "A complaint.", "period": last_days(days)}
        metered.work = 0
        answers.append(await replace(office, store=metered).open(kind, **asked, **fields))
        costs.append(metered.work)
    return *answers[1:], costs[2] / costs[1]


async def add_searches(office, days):
    """Store ADA's past days, and return the times of all entries and of those about Maria, newest first.

    Every day has requests by ADA and by a delegate, a refusal, a query, a reopened report, and a search for someone else with
    Maria's birth date.
    """
    await office.fills(*MARIA.values())
    await office.read_all()
    request_id = (await office.ask("ADA", *MARIA.values())).request_id
    listed = await office.open(HistoryRequestsListed, requester="ADA", only=request_id)
    (patient_id,) = listed.requests[0].patient_ids
    rows = {name: [] for name in ("history.insert", "releases.add", "reviews.note_refusal", "reviews.note_query")}
    times, times_about_maria = [], []
    for number in range(days * SEARCHES_A_DAY):
        day, place = divmod(number, SEARCHES_A_DAY)
        asked_at = NOW - timedelta(days=days - day) + timedelta(minutes=place // 3)  # Three messages share each time.
        values = {
            **dict.fromkeys(("requester_id", "account_id"), "LEE" if place % 2 else "ADA"),
            **dict.fromkeys(("asked_at", "released_at"), format_db_timestamp(asked_at)),
            **dict.fromkeys(("patient_id", "patient_key"), patient_id),
            "on_behalf_of": "ADA" if place % 2 else "",
            "seq": 1000 + number,
            "request_id": f"past-{number}",
            "audience": "treating",
            "state": "complete",
            "code": "not_linked",
            "criteria": json.dumps(MARIA),
            "persons": "[]",
            "patient_ids": json.dumps([patient_id]),
        }
        names = ["history.insert", "releases.add"]
        if place == 4:
            names = ["reviews.note_refusal"]
        elif place == 5:
            names = ["reviews.note_query"]
        elif place == 6:
            names = ["releases.add"]
            values["request_id"] = f"past-{number - place}"
        elif place == 7:
            names = ["history.insert"]
            values |= {"criteria": json.dumps(MARIA | {"first_name": "Otto"}), "patient_ids": "[]", "state": "no-data"}
        for name in names:
            rows[name].append(tuple(values.get(column, "") for column in statements("sqlite")[name].parameters))
        times.insert(0, asked_at)
        if place not in (4, 7):
            times_about_maria.insert(0, asked_at)

    async def insert(tx):
        for name, values in rows.items():
            await tx.insert_all(name, values)

    await office.store.write(insert)
    return times, times_about_maria


@pytest.mark.long
async def test_an_activity_report_on_a_pharmacy(office):
    days = [NOW.date() - timedelta(days=1 + number // FILLS_A_DAY) for number in range(LONG_DAYS * FILLS_A_DAY)]
    await bring(office.store, record("0", filled_on=days[0]))
    columns = """fill_number, quantity, partial_fill, received_on, written_on, days_supply, product_id, prescriber_dea,
        prescriber_npi, patient_last_name, patient_first_name, patient_born_on, patient_gender, patient_zip, species,
        payment_type, original, warnings, revision, said_at, seq, dispenser"""
    # The second newest day was voided.
    copies = ", ".join(
        f"('{number}', '{day}', '{'voided' if day == days[FILLS_A_DAY] else 'active'}')"
        for number, day in enumerate(days[1:], start=1)
    )
    await change(
        office.store,
        f"INSERT INTO dispensations (prescription_number, filled_on, state, {columns}) "
        f"SELECT copies.*, {columns} FROM dispensations, (VALUES {copies}) AS copies",
    )

    short, long, ratio = await compare_periods(office, HistoryActivityRequested, pharmacy="AB1234563")

    assert ratio <= 1.5
    assert long.report.fills == short.report.fills
    assert len(long.report.fills) == 7 * FILLS_A_DAY
    assert long.report.period.from_on == NOW.date() - timedelta(days=8)


@pytest.mark.long
@pytest.mark.parametrize(
    ("kind", "fields"),
    [
        (HistoryUserAudited, {"account_id": "ADA"}),
        (HistoryPatientAudited, {"patient": MARIA | {"date_of_birth": date(1980, 1, 2)}}),
    ],
    ids=["user", "patient"],
)
class TestAnAudit:
    async def test_costs_the_same_for_any_period(self, office, kind, fields):
        await add_searches(office, LONG_DAYS)

        short, long, ratio = await compare_periods(office, kind, **fields)

        assert ratio <= 1.5
        assert len(long.audit.searches) == PAGE
        assert (long.audit.searches, long.audit.next) == (short.audit.searches, short.audit.next)

    @pytest.mark.parametrize("page_size", [1, 7])
    async def test_has_each_search_on_exactly_one_page(self, office, monkeypatch, kind, fields, page_size):
        monkeypatch.setattr(audits, "_PAGE", page_size)
        monkeypatch.setattr(searches, "_STEP_MIN", 1)
        times, times_about_maria = await add_searches(office, days=2)
        asked = {"requester": "JO", "reason": "A complaint.", "period": last_days(2), **fields}

        pages = [(await office.open(kind, **asked)).audit]
        while pages[-1].next:
            pages.append((await office.open(kind, **asked, before=pages[-1].next)).audit)

        listed = [search for page in pages for search in page.searches]
        assert [search.at for search in listed] == (times if kind is HistoryUserAudited else times_about_maria)
        assert [search.act for search in listed].count("reopened") == 2
        assert {len(page.searches) for page in pages[:-1]} == {page_size}
