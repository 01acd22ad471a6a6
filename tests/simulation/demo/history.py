"""Pharmacies report one patient's prescriptions, and a doctor requests the patient report (rules 80 to 93)."""

import asyncio
import json
from collections.abc import Mapping
from dataclasses import dataclass
from datetime import date, timedelta
from pathlib import Path
from typing import Any

from frontends.patient_report.page import report_page, report_summary
from messages.envelope import JSON
from messages.errors import Misconfigured
from messages.history import Criteria
from tests.helpers.every_row import Tables
from tests.helpers.records import record
from tests.simulation.demo.day import Story
from tests.simulation.story.cast import Person
from workers.client import Publisher
from workers.history_client import HistoryClient

PAGE = "history.html"


@dataclass(frozen=True, slots=True)
class AskedHistory:
    """What the doctor sees first, and the page with everything."""

    summary: str
    page: Path


ROBIN = Criteria(last_name="Example", first_name="Robin", date_of_birth=date(1980, 1, 31))
OXYCODONE, LORAZEPAM, OXYMORPHONE = "00406051201", "00228207810", "63481062301"
PRESCRIPTION_PREFIX = "ROBIN"
TREATMENT_DAYS = 80
"""How many days ago the doctor's first prescription for Robin Example was filled."""


@dataclass(frozen=True, slots=True)
class _Fill:
    """A 30-day supply for Robin Example."""

    days_ago: int
    drug: str
    quantity: str
    is_from_doctor: bool = True
    """Otherwise, the prescriber has no account."""


FILLS = (
    _Fill(TREATMENT_DAYS, OXYCODONE, "90"),
    _Fill(50, OXYCODONE, "90"),
    _Fill(18, OXYCODONE, "120"),  # It lasts beyond the 90th day of the treatment, on which the review is due.
    _Fill(12, LORAZEPAM, "30", is_from_doctor=False),
    _Fill(3, OXYMORPHONE, "60", is_from_doctor=False),
)
_OTHER_PRESCRIBER = {"dea": "BT1234563", "first_name": "KIM", "last_name": "EXAMPLE"}


async def ask_for_history(
    publishers: Mapping[Any, Publisher], story: Story, tables: Tables, folder: Path, today: date
) -> AskedHistory:
    """Report the prescriptions of a patient, request the patient report, and write its page.

    The doctor's colleague makes the request. The doctor's own request would be a review, and postpone the next one.

    Raises:
        Misconfigured: a prescription was not stored, or there is no report.
    """
    for number, fill in enumerate(FILLS):
        pharmacy = tables["dispensers"][number % 2]["dispenser"]
        body = _build_record(f"{PRESCRIPTION_PREFIX}{number}", fill, story.doctor, pharmacy, today)
        answer = await publishers["gateway"].ask_body(
            "dispensation.record_submitted", json.dumps(body).encode(), content_type=JSON, message_id=f"robin-{number}"
        )
        if answer.status != "accepted":
            raise Misconfigured(f"A prescription was not stored: {answer.text}")
    reply = await HistoryClient(publishers["portal"], story.colleague.registration_id).request(ROBIN)
    if reply.report is None:
        raise Misconfigured(f"The doctor got no patient report. The outcome was {reply.outcome}.")
    page = folder / PAGE
    await asyncio.to_thread(page.write_text, report_page(reply.report), encoding="utf-8")
    return AskedHistory(report_summary(reply.report), page)


def _build_record(number: str, fill: _Fill, doctor: Person, pharmacy: str, today: date) -> dict[str, Any]:
    prescriber = _OTHER_PRESCRIBER
    if fill.is_from_doctor:
        prescriber = {"dea": doctor.dea, "first_name": doctor.first_name, "last_name": doctor.last_name}
    return record(
        number,
        filled_on=today - timedelta(days=fill.days_ago),
        product_id=fill.drug,
        quantity=fill.quantity,
        dispenser={"dea": pharmacy},
        patient={"date_of_birth": ROBIN.date_of_birth.isoformat()},
        prescriber=prescriber,
    )
