"""Play a year through the handlers and the projection: ``python -P bench/warnings/play.py YEAR.json SEEN.json``.

This file also runs on the code of another version, so it uses only names that 0.16.0 has. It never learns the truth.
"""

import asyncio
import json
import os
import sys
from dataclasses import replace
from datetime import date, datetime, timedelta
from pathlib import Path
from typing import Any

from handlers.outcomes import Done
from messages.dispensation import DispensationRecordsSubmitted
from messages.dispenser import DispenserExemptionDeclared, DispenserRegistered
from store.patients import alerts
from tests.helpers.databases import change, rows
from tests.helpers.histories import OFFICE, Office
from tests.helpers.people import open_account
from workers.factory import open_store, use_patient_secret
from workers.projection.projection import TreatmentsProjection
from workers.settings import load_settings

_THRESHOLDS = {
    "alert_daily_mme": 90,
    "alert_prescribers": 5,
    "alert_dispensers": 5,
    "alert_opioid_with_benzodiazepine": True,
}
_SEARCHES_A_USER = 25
"""One user may make 30 searches in ten minutes."""
_RECORDS_MAX = 5000


async def _play(year: dict[str, Any]) -> dict[str, Any]:
    async with open_store(load_settings(store=os.environ["PMP_STORE"])) as store:
        await change(store, "PRAGMA synchronous=OFF")
        await use_patient_secret(store)
        office = Office(store, replace(OFFICE, policy=type(OFFICE.policy)(**_THRESHOLDS)), _noon(min(year["records"])))
        for dispenser in year["dispensers"]:
            await _send(office, DispenserRegistered.model_validate_json(json.dumps(dispenser)))
            await _excuse_quiet_days(office, dispenser["dea"], min(year["records"]), year["today"])
        for day, records in sorted(year["records"].items()):
            office.now = _noon(day)
            for start in range(0, len(records), _RECORDS_MAX):
                body = json.dumps({"transaction": f"{day}-{start}", "records": records[start : start + _RECORDS_MAX]})
                await _send(office, DispensationRecordsSubmitted.model_validate_json(body))
        office.now = _noon(year["today"])
        projection = TreatmentsProjection(store, office.programme, lambda: office.now, "bench")
        while await projection.run_once() or not await projection.is_done():  # also its work for idle times
            pass
        answers = [await _ask(office, no, forms) for no, forms in enumerate(year["searches"])]
        return {"answers": answers, "alerts": await _alerts(office)}


async def _excuse_quiet_days(office: Office, dea: str, first_day: str, last_day: str) -> None:
    """Keep a pharmacy's days without a fill from becoming reporting gaps, as its zero reports would.

    The year has only a sample of each pharmacy's patients. One temporary closing replaces thousands of zero reports, and
    does not mark any record.
    """
    closing = {"dispenser": dea, "exemption": "temporarily_closed", "from_on": first_day, "to_on": last_day}
    await _send(office, DispenserExemptionDeclared.model_validate_json(json.dumps(closing)))


def _noon(day: str) -> datetime:
    return datetime.fromisoformat(f"{day}T17:00:00+00:00")


async def _send(office: Office, message: Any) -> None:
    outcome = await office.send(message)
    if not isinstance(outcome, Done):
        raise SystemExit(f"{message.kind} was refused: {outcome.result or outcome}")


async def _ask(office: Office, no: int, forms: list[list[str]]) -> list[dict[str, Any]]:
    """Search by the names and birth date of the first form. From a list, choose the first person who has one of the forms."""
    user = f"D{no // _SEARCHES_A_USER}"
    if no % _SEARCHES_A_USER == 0:
        await open_account(office.store, user)
    answers = [await office.ask(user, *forms[0][:3])]
    if answers[0].outcome == "choose":
        for person in answers[0].persons:
            if [
                person.first_name.upper(),
                person.last_name.upper(),
                str(person.date_of_birth),
                person.town.upper(),
            ] in forms:
                answers.append(await office.choose(user, answers[0], person.no))
                break
    return [answer.model_dump(mode="json", exclude_none=True) for answer in answers]


async def _alerts(office: Office) -> list[tuple[str, str]]:
    """Return the prescriber and the rule of each alert of the year that the morning's email counts."""
    today = office.now.date()

    async def told(tx: Any) -> set[str]:
        pages = alerts.page_crossing_counts(
            tx, from_on=today, today=today + timedelta(days=1), raised_from=date(2000, 1, 1)
        )
        return {count.prescriber async for page in pages for count in page}

    prescribers = await office.store.read(told)
    raised = await rows(office.store, "SELECT DISTINCT prescriber, rule FROM clinical_alerts")
    return [(prescriber, rule) for prescriber, rule in raised if prescriber in prescribers]


if __name__ == "__main__":
    Path(sys.argv[2]).write_text(json.dumps(asyncio.run(_play(json.loads(Path(sys.argv[1]).read_text())))))
