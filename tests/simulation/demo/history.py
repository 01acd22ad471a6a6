"""A doctor asks for a patient of the day, and gets the prescription history (rules 80 to 93)."""

from __future__ import annotations

import asyncio
import json
from collections.abc import Mapping
from dataclasses import dataclass
from datetime import date, timedelta
from pathlib import Path
from typing import Any

from messages.envelope import JSON
from messages.errors import Misconfigured
from messages.history import Criteria
from tests.helpers.every_row import Tables
from tests.helpers.records import record
from tests.simulation.story.cast import PHYSICIAN
from workers.client import Publisher
from workers.history_client import HistoryClient
from workers.patient_report.page import report_page, report_summary

PAGE = "history.html"


@dataclass(frozen=True, slots=True)
class AskedHistory:
    """What the doctor sees first, and the page with everything."""

    summary: str
    page: Path


ROBIN = Criteria(last_name="Example", first_name="Robin", date_of_birth=date(1980, 1, 31))
OXYCODONE, LORAZEPAM, OXYMORPHONE = "00406051201", "00228207810", "63481062301"
FILLS = (
    # days ago, drug, quantity, prescriber
    (89, OXYCODONE, "90", ("AS1234563", "ADA", "SAMPLE")),
    (59, OXYCODONE, "90", ("AS1234563", "ADA", "SAMPLE")),
    (29, OXYCODONE, "120", ("AS1234563", "ADA", "SAMPLE")),
    (12, LORAZEPAM, "30", ("BT1234563", "KIM", "EXAMPLE")),
    (3, OXYMORPHONE, "60", ("BT1234563", "KIM", "EXAMPLE")),
)
"""What pharmacies report about Robin Example: each supply is for 30 days."""


async def ask_for_history(
    publishers: Mapping[Any, Publisher], tables: Tables, folder: Path, today: date
) -> AskedHistory:
    """Report the prescriptions of a patient, ask for this patient as a doctor, and write the page.

    Raises:
        Misconfigured: a prescription was not stored, or there is no report.
    """
    for number, (days_ago, drug, quantity, prescriber) in enumerate(FILLS):
        await _report(
            publishers["gateway"], tables, number, today - timedelta(days=days_ago), drug, quantity, prescriber
        )
    doctor = next(row for row in tables["accounts"] if row["role"] == PHYSICIAN and row["state"] == "active")
    answer = await HistoryClient(publishers["portal"], doctor["account_id"]).request(ROBIN)
    if answer.report is None:
        raise Misconfigured(f"The doctor got no report, but the answer {answer.outcome}.")
    page = folder / PAGE
    await asyncio.to_thread(page.write_text, report_page(answer.report), encoding="utf-8")
    return AskedHistory(report_summary(answer.report), page)


async def _report(
    gateway: Publisher, tables: Tables, number: int, day: date, drug: str, quantity: str, prescriber: tuple[str, ...]
) -> None:
    dea, first_name, last_name = prescriber
    pharmacy = tables["dispensers"][number % 2]["dispenser"]
    body = record(
        f"rule {number}", filled_on=day, product_id=drug, quantity=quantity, dispenser={"dea": pharmacy},
        patient={"date_of_birth": ROBIN.date_of_birth.isoformat()},
        prescriber={"dea": dea, "first_name": first_name, "last_name": last_name},
    )  # fmt: skip
    answer = await gateway.ask_body(
        "dispensation.record_submitted", json.dumps(body).encode(), content_type=JSON, message_id=f"robin-{number}"
    )
    if answer.status != "accepted":
        raise Misconfigured(f"A prescription was not stored: {answer.text}")
