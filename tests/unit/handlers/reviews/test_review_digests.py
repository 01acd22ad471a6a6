"""Reminders and lists: one email a day each, naming nobody (rules 27, 28, 29, 51, 55)."""

import asyncio
import json
from collections.abc import Sequence
from dataclasses import replace
from datetime import date, datetime, timedelta
from typing import Any

import pytest

from handlers.digest import DigestContext, sections
from handlers.outcomes import Done
from handlers.program.policy import Policy
from messages.credential import CredentialChanged
from messages.patient import NamedPatient, PatientAlertPosted, PatientAlertWithdrawn
from messages.review import ReviewRecorded, ReviewRequested
from store.contract import Transaction
from tests.helpers.people import OFFICER, RESIDENT, open_account
from tests.helpers.records import BENZODIAZEPINE, bring, know_drugs, record
from tests.unit.handlers.bench import NOW, HandlerBench
from tests.unit.handlers.conftest import OpenBench
from workers.projection.projection import TreatmentsProjection

FIRST = date(2026, 3, 1)
DEA, NPI = "AS1234563", "1234567893"
DAY = timedelta(days=1)


async def project(bench: HandlerBench, now: datetime = NOW) -> None:
    """The projection is up to date; what it notices, it notices now."""
    one = TreatmentsProjection(bench.store, bench.programme, lambda: now, f"at {now}")
    async with asyncio.timeout(20):
        while not await one.is_done():
            await one.run_once()
    await bench.change("UPDATE projections SET leased_until = NULL")


async def treat(
    bench: HandlerBench, name: str, *, first_on: date = FIRST, prescriber: dict[str, Any] | None = None
) -> None:
    """A patient has two supplies of 60 days of one prescriber."""
    changes = {} if prescriber is None else {"prescriber": prescriber | {"last_name": "P", "first_name": "S"}}
    for number, filled_on in enumerate((first_on, first_on + 40 * DAY)):
        await bring(
            bench.store,
            record(f"{name}{number}", filled_on=filled_on, days_supply=60, patient={"first_name": name}, **changes),
        )


@pytest.fixture
async def clinic(bench: HandlerBench) -> HandlerBench:
    """A prescriber with both numbers."""
    await know_drugs(bench.store)
    await open_account(bench.store, "DR-1", dea=DEA, npi=NPI)
    return bench


async def notices(bench: HandlerBench, first: date, last: date, name: str = "review_due") -> dict[date, list[Any]]:
    """What each day's sweep wrote; days without email are left out."""
    found: dict[date, list[Any]] = {}
    day = first
    while day <= last:
        if new := await bench.sweep(day, name):
            found[day] = [(one.destination, *(v for k, v in one.facts.items() if k.endswith("_count"))) for one in new]
        day += DAY
    return found


@pytest.mark.parametrize("setting", [{"review_reminder_days": {14, 7, 1, 0}}, {"review_overdue_days": 7}])
async def test_rule_55_either_setting_keeps_daily_delivery(clinic: HandlerBench, setting: dict[str, Any]) -> None:
    """14, 7, 1 days before, on the day, weekly while overdue, and no more when the last supply has ended."""
    clinic.programme = replace(clinic.programme, policy=Policy(**setting))
    await treat(clinic, "ROBIN")
    await bring(clinic.store, record("LAST", filled_on=FIRST + 45 * DAY, days_supply=81))
    await project(clinic)
    due = FIRST + 90 * DAY
    ends = FIRST + (45 + 80) * DAY
    assert await notices(clinic, FIRST, ends + 60 * DAY) == {
        **{due - days * DAY: [("dr-1@example.org", 1, 0)] for days in (14, 7, 1, 0)},
        **{due + days * DAY: [("dr-1@example.org", 0, 1)] for days in (7, 14, 21, 28, 35)},
    }
    assert due + 42 * DAY > ends


@pytest.mark.parametrize(
    ("ran", "runs", "notices"),
    [
        (-15, -11, (1, 0)),
        (-14, -8, None),
        (-15, -2, (1, 0)),
        (-1, 5, (0, 1)),
        (0, 6, None),
        (0, 9, (0, 1)),
        (-30, 9, (0, 1)),
        (0, 10, None),
    ],
)
async def test_rule_55_a_turn_missed_while_nothing_ran_is_made_up_for_once(
    clinic: HandlerBench, ran: int, runs: int, notices: tuple[int, int] | None
) -> None:
    """So many days after the due date it ran last and runs again: one digest of what stands now, none when none was missed."""
    clinic.programme = replace(clinic.programme, policy=Policy(review_overdue_days=7))
    await treat(clinic, "ROBIN")
    await project(clinic)
    due = FIRST + 90 * DAY
    for day in (due + ran * DAY, due + runs * DAY):
        mails = await clinic.sweep(day, "review_due")
        await clinic.change(f"INSERT INTO sweep_runs VALUES ('review_due', '{day}', '{day}', 'one', 0)")
    assert [(one.facts["due_count"], one.facts["overdue_count"]) for one in mails] == (
        [] if notices is None else [notices]
    )


async def test_rule_55_one_digest_however_many_patients_and_numbers(clinic: HandlerBench) -> None:
    """Records know the prescriber by DEA number or by NPI alone: still one email, counting everything that stands."""
    await treat(clinic, "ROBIN")
    await treat(clinic, "KIM", prescriber={"npi": NPI})
    await treat(clinic, "SAM", first_on=FIRST + 3 * DAY)
    await project(clinic)
    due = FIRST + 90 * DAY
    assert await notices(clinic, due, due) == {due: [("dr-1@example.org", 3, 0)]}
    assert await clinic.sweep(due, "review_due") == []
    assert await notices(clinic, due + 3 * DAY, due + 3 * DAY) == {due + 3 * DAY: [("dr-1@example.org", 1, 2)]}


async def test_rule_55_a_resident_is_known_by_the_institution_s_number_and_a_suffix(clinic: HandlerBench) -> None:
    """Of two residents of one hospital each is reminded of their own patients; the hospital's number alone is nobody's."""
    hospital = "AB1234563"
    for name, suffix in (("RES-1", "012"), ("RES-2", "-a34"), ("RES-3", "")):
        await open_account(clinic.store, name, RESIDENT, institution=hospital, suffix=suffix)
    await treat(clinic, "ROBIN", prescriber={"dea": hospital, "dea_suffix": "012"})
    await treat(clinic, "KIM", prescriber={"dea": hospital, "dea_suffix": "A34"}, first_on=FIRST + DAY)
    await treat(clinic, "SAM", prescriber={"dea": hospital})
    await project(clinic)
    due = FIRST + 90 * DAY
    assert await notices(clinic, due, due + DAY) == {
        due: [("res-1@example.org", 1, 0)],
        due + DAY: [("res-2@example.org", 1, 0)],
    }


async def test_rule_51_a_review_by_a_resident_counts(clinic: HandlerBench) -> None:
    """It counts for that resident's records, and for no other's of the same institution."""
    hospital = "AB1234563"
    await open_account(clinic.store, "RES-1", RESIDENT, institution=hospital, suffix="012")
    await treat(clinic, "ROBIN", prescriber={"dea": hospital, "dea_suffix": "012"})
    await treat(clinic, "ROBIN", prescriber={"dea": hospital, "dea_suffix": "013"}, first_on=FIRST + DAY)
    facts = {
        "last_name": "EXAMPLE",
        "first_name": "ROBIN",
        "date_of_birth": "1980-01-01",
        "gender": "F",
        "zip": "06103",
    }
    for filled_on in (FIRST, FIRST + DAY, FIRST + 40 * DAY):
        made_at = datetime.combine(filled_on, NOW.timetz())
        patient = NamedPatient.model_validate_json(json.dumps({"facts": facts}))
        await clinic.send(ReviewRecorded(reviewer="RES-1", patient=patient, reviewed_at=made_at))
    await project(clinic)
    assert await listed(clinic, FIRST + 60 * DAY) == {
        "Prescribers": [f"{hospital}-013, 1 prescription (most recent: April 11, 2026)"]
    }


async def test_rule_55_a_prescriber_is_known_by_the_dea_number_held_now_too(clinic: HandlerBench) -> None:
    """A number that the licensing system told of after the registration (rule 21): its records and reviews are the holder's."""
    new = "AB1234563"
    assert isinstance(
        await clinic.send(CredentialChanged(credential="dea", status="active", account_id="DR-1", number=new)), Done
    )
    await treat(clinic, "ROBIN")
    await treat(clinic, "KIM", prescriber={"dea": new})
    await project(clinic)
    due = FIRST + 90 * DAY
    assert await notices(clinic, due, due) == {due: [("dr-1@example.org", 2, 0)]}
    facts = record(patient={"first_name": "KIM"})["patient"]
    named = {name: facts[name] for name in ("last_name", "first_name", "date_of_birth", "gender", "zip")}
    review = ReviewRecorded(
        reviewer="DR-1",
        patient=NamedPatient.model_validate_json(json.dumps({"facts": named})),
        reviewed_at=NOW - timedelta(hours=1),
    )
    assert isinstance(await clinic.send(review), Done)
    await project(clinic)
    monday = date(2026, 6, 8)
    assert await notices(clinic, monday, monday) == {monday: [("dr-1@example.org", 0, 1)]}


async def test_rule_27_the_digest_names_nobody(clinic: HandlerBench) -> None:
    """The email has counts and a due date, but no patient and no drug."""
    await treat(clinic, "ZEBEDEE")
    await project(clinic)
    (staged,) = await clinic.sweep(FIRST + 90 * DAY, "review_due")
    assert set(staged.facts) == {"name", "due_count", "overdue_count", "due_today", "earliest_due_on"}
    (mail,) = clinic.written
    assert not any(word in mail.content for word in (b"ZEBEDEE", b"Zebedee", b"EXAMPLE,", b"00093005801"))


async def test_rule_55_only_active_accounts_are_reminded(clinic: HandlerBench) -> None:
    """A prescriber without an account, or with a suspended one, gets nothing."""
    await treat(clinic, "ROBIN")
    await treat(clinic, "KIM", prescriber={"dea": "AB1234563"})
    await project(clinic)
    await clinic.change("UPDATE accounts SET state = 'suspended'")
    assert await clinic.sweep(FIRST + 90 * DAY, "review_due") == []


@pytest.fixture
async def watchful(bench_of: OpenBench) -> HandlerBench:
    """A programme that alerts to opioids with benzodiazepines."""
    bench = await bench_of(alert_opioid_with_benzodiazepine=True)
    await know_drugs(bench.store)
    await open_account(bench.store, "DR-1", dea=DEA, npi=NPI)
    return bench


async def cross(bench: HandlerBench, name: str, on: date, now: datetime) -> None:
    """A patient gets an opioid and a benzodiazepine on one day, noticed now."""
    for product in ("00093005801", BENZODIAZEPINE):
        await bring(
            bench.store, record(f"{name}{product}", filled_on=on, product_id=product, patient={"first_name": name})
        )
    await project(bench, now)


async def test_rule_29_an_alert_is_told_once_on_the_day_after(watchful: HandlerBench) -> None:
    """One email however many patients; it is not repeated, and a new crossing is told anew."""
    today = NOW.date()
    await cross(watchful, "ROBIN", today - 2 * DAY, NOW)
    await cross(watchful, "KIM", today - DAY, NOW)
    assert await notices(watchful, today, today + 20 * DAY, "clinical_alerts") == {
        today + DAY: [("dr-1@example.org", 2)]
    }
    await cross(watchful, "SAM", today, NOW + 3 * DAY)
    days = await notices(watchful, today + 3 * DAY, today + 20 * DAY, "clinical_alerts")
    assert days == {today + 4 * DAY: [("dr-1@example.org", 1)]}


async def test_rule_29_a_day_without_a_sweep_is_told_on_the_next(watchful: HandlerBench) -> None:
    """Downtime of a week loses nothing; what is older is past."""
    today = NOW.date()
    await cross(watchful, "ROBIN", today, NOW)
    assert await notices(watchful, today + 8 * DAY, today + 20 * DAY, "clinical_alerts") == {}
    found = await notices(watchful, today + 5 * DAY, today + 7 * DAY, "clinical_alerts")
    assert found == {today + 5 * DAY: [("dr-1@example.org", 1)]}


async def test_rule_29_after_days_without_a_sweep_all_of_them_are_counted(watchful: HandlerBench) -> None:
    """One email tells of what was noticed on each day since the last sweep."""
    today = NOW.date()
    await watchful.change(f"INSERT INTO sweep_runs VALUES ('clinical_alerts', '{today}', '{today}', 'one', 0)")
    await cross(watchful, "ROBIN", today, NOW)
    await cross(watchful, "KIM", today, NOW + 2 * DAY)
    found = await notices(watchful, today + 4 * DAY, today + 4 * DAY, "clinical_alerts")
    assert found == {today + 4 * DAY: [("dr-1@example.org", 2)]}


async def test_rule_29_the_first_email_to_a_new_account_counts_the_whole_week(watchful: HandlerBench) -> None:
    """The job ran each day, but had nobody to email."""
    today = NOW.date()
    await cross(watchful, "ROBIN", today, NOW)
    await cross(watchful, "KIM", today, NOW + 2 * DAY)
    last_run_on = today + 3 * DAY
    await watchful.change(
        f"INSERT INTO sweep_runs VALUES ('clinical_alerts', '{last_run_on}', '{last_run_on}', 'one', 0)"
    )
    found = await notices(watchful, today + 4 * DAY, today + 6 * DAY, "clinical_alerts")
    assert found == {today + 4 * DAY: [("dr-1@example.org", 2)]}


async def test_rule_29_what_happened_long_ago_is_not_told(watchful: HandlerBench) -> None:
    """Records of last year that are handed in now raise alerts that nobody is written to about."""
    await cross(watchful, "ROBIN", NOW.date() - 200 * DAY, NOW)
    assert await watchful.count("clinical_alerts") == 1
    assert await notices(watchful, NOW.date(), NOW.date() + 9 * DAY, "clinical_alerts") == {}


async def listed(bench: HandlerBench, today: date) -> dict[str, Sequence[str]]:
    """What the administrators' digest of a day lists of these things."""

    async def unit(tx: Transaction) -> dict[str, Sequence[str]]:
        context = DigestContext(tx=tx, programme=bench.programme, now=bench.programme.policy.day_begins(today))
        reviews = [section for section in sections() if 50 <= section.place < 70]
        found = {section.title.split()[0]: (await section.find(context)).rows for section in reviews}
        return {title: list(rows) for title, rows in found.items() if rows}

    return await bench.store.read(unit)


async def test_rule_28_administrators_find_yesterdays_alerts_and_refused_queries(clinic: HandlerBench) -> None:
    """Who, why and how often; neither the patient nor a word of the alert. A withdrawn alert is not listed."""
    await open_account(clinic.store, "OFF-1", OFFICER)
    patient = NamedPatient(patient_id="a" * 32)
    for name in ("ALERT-1", "ALERT-2"):
        alert = PatientAlertPosted(alert_id=name, author="DR-1", patient=patient, concern="misuse", text="Secret.")
        await clinic.send(alert)
    await clinic.send(PatientAlertWithdrawn(alert_id="ALERT-2", author="DR-1"))
    for requester in ("OFF-1", "OFF-1", "NOBODY"):
        await clinic.send(ReviewRequested(requester=requester, patient=patient))
    today = NOW.date()
    assert [await listed(clinic, day) for day in (today, today + 31 * DAY)] == [{}, {}]
    assert await listed(clinic, today + DAY) == {
        "Patient": ["ALERT-1, posted by DR-1"],
        "Denied": ["OFF-1: training missing (2 attempts)", "NOBODY: account not active (1 attempt)"],
    }


async def test_rule_28_an_alert_is_shown_also_when_the_next_days_digest_was_missed(clinic: HandlerBench) -> None:
    """The digest after a downtime tells of all days since the last one; the one after it tells of none of them again."""
    alert = PatientAlertPosted(
        alert_id="ALERT-1", author="DR-1", patient=NamedPatient(patient_id="a" * 32), concern="misuse", text="Secret."
    )
    await clinic.send(alert)
    notices = []
    for day in (NOW.date(), NOW.date() + 33 * DAY, NOW.date() + 34 * DAY):
        mails = await clinic.sweep(day, "administrators_digest")
        notices.append(["ALERT-1" in str(mail.facts) for mail in mails])
        await clinic.change(f"INSERT INTO sweep_runs VALUES ('administrators_digest', '{day}', '{day}', 'one', 0)")
        if day == NOW.date():  # A Monday always has an email.
            assert clinic.digest == {"Audit trail checkpoint": await clinic.audit_checkpoint()}
    assert notices == [[False, False], [True, True], []]


async def test_rule_51_missed_reviews_are_listed_by_prescriber(clinic: HandlerBench) -> None:
    """How often each prescriber of the last 30 days wrote without a review in time."""
    await treat(clinic, "ROBIN")
    await treat(clinic, "SAM")
    await treat(clinic, "KIM", prescriber={"dea": "AB1234563"})
    await project(clinic)
    assert await listed(clinic, FIRST + 30 * DAY) == {
        "Prescribers": [
            f"{DEA}, 2 prescriptions (most recent: March 1, 2026)",
            "AB1234563, 1 prescription (most recent: March 1, 2026)",
        ]
    }
    assert await listed(clinic, FIRST + 71 * DAY) == {}
