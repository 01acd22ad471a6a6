"""Run a script against one version of the product: ``python -P player.py SCRIPT.json RESULTS.json``.

This file also runs on the code of another version. It therefore uses only names that 0.16.0 has, and imports nothing from
``bench``. It sees what users do and never learns which of them comply.
"""

import asyncio
import json
import os
import sys
import time
from dataclasses import dataclass, replace
from datetime import datetime
from pathlib import Path
from typing import Any, get_args

import structlog

from handlers.outcomes import Done
from handlers.sweeps import Sweep, sweeps
from messages import account as account_messages
from messages import dispenser as dispenser_messages
from messages.answer_sealing import make_key, open_sealed, public_part
from messages.dispensation import (
    DispensationFileSubmitted,
    DispensationRecordsSubmitted,
    DispensationRecordSubmitted,
    DispensationZeroReported,
)
from messages.dispenser import DispenserChanged, DispenserExemptionDeclared, DispenserRegistered
from messages.history_report import HistoryAnswer, ListedPerson
from messages.list import ListRequested
from messages.message import Message
from store.contract import is_postgres
from tests.helpers import people
from tests.helpers.databases import change, rows
from tests.helpers.histories import OFFICE, Office
from workers.factory import open_store, use_patient_secret
from workers.projection.projection import TreatmentsProjection
from workers.scheduler.scheduler import Scheduler
from workers.settings import load_settings

_MESSAGE_TYPES = {
    message_type.kind: message_type
    for message_type in (
        DispensationRecordSubmitted,
        DispensationRecordsSubmitted,
        DispensationZeroReported,
        DispenserChanged,
        DispenserExemptionDeclared,
        DispenserRegistered,
    )
}
_MESSAGE_TYPES |= {
    message_type.kind: message_type
    for name in ("AccountChangeDecided", "AccountDeactivated", "AccountDeaNumberRequested")
    if (message_type := getattr(account_messages, name, None))  # Old releases lack some of them.
}
_NEW_EMAILS = "SELECT name, destination, facts FROM outbox WHERE channel = 'mail' AND state = 'due' ORDER BY no"
_MARK_EMAILS_AS_SENT = "UPDATE outbox SET state = 'sent' WHERE channel = 'mail' AND state = 'due'"


@dataclass
class _Player:
    """Each public method performs the script's action of the same name, and returns what a user would see."""

    office: Office
    """The database, the settings and the simulated clock."""
    projection_seconds: float = 0.0

    async def open_account(self, account_id: str, role: str, supervisor: str, numbers: dict[str, str]) -> None:
        await people.open_account(self.office.store, account_id, role, **numbers)
        if supervisor:
            await people.link(self.office.store, account_id, supervisor)

    async def send_message(self, kind: str, fields: dict[str, Any], sender: str) -> None:
        if "closed_weekdays" not in _MESSAGE_TYPES[kind].model_fields:  # Releases before 0.7.0 cannot record them.
            fields.pop("closed_weekdays", None)
        if "exemption" in fields and fields["exemption"] not in get_args(dispenser_messages.Excused):
            return  # An administrator cannot record a reason that this release lacks.
        message = _MESSAGE_TYPES[kind].model_validate_json(json.dumps(fields))
        await self._send_valid(message, sender)

    async def send_file(self, body: str, file_name: str, sender: str, refusal: str | None) -> None:
        message = DispensationFileSubmitted(body=body.encode())
        outcome = await self.office.send(message, sender=sender, file_name=file_name)
        if refusal not in (None, "" if isinstance(outcome, Done) else outcome.code):
            raise SystemExit(f"A file of {sender} had an unexpected result at {self.office.now}: {outcome}")

    async def dismiss_prescription(self, number: str, contact: str, sender: str) -> None:
        """Mark a prescription as not dispensed, if the contact's list of errors names it as missing from a failed file."""
        for error in await self._read_rows({"list": "open_errors", "address": contact}):
            if any(record["prescription_number"] == number for record in error.get("missing_records") or ()):
                fields = {"contact": contact, "error_id": error["error_id"], "prescription_number": number}
                await self._send_valid(dispenser_messages.DispenserErrorDismissed(**fields), sender)

    async def report_zeros(self, period: dict[str, str], contact: str, sender: str) -> tuple[int, int]:
        """Enter a period in the zero report form, and then each period that is still missing.

        Return the number of accepted forms, and the number of periods that were missing at first.
        """

        async def send_form(**dates: str) -> bool:
            message = DispensationZeroReported.model_validate_json(json.dumps(period | dates | {"is_from_form": True}))
            return isinstance(await self.office.send(message, sender=sender), Done)

        request = {"list": "missing_days", "address": contact}
        missing_at_first = await self._read_rows(request)
        forms = int(await send_form())
        for row in await self._read_rows(request):
            forms += await send_form(from_on=row["missing_from"], to_on=row.get("missing_to") or period["to_on"])
        if await self._read_rows(request):
            raise SystemExit(f"The zero reports of {sender} left days missing.")
        return forms, len(missing_at_first)

    async def search(
        self, user: str, supervisor: str, typed: list[str], recognized: list[list[str]], opens: bool
    ) -> str:
        """Search for a patient. Return ``not_opened`` if the user left a list that has the patient, or else the outcome."""
        delegation = {"on_behalf_of": supervisor} if supervisor else {}
        answer = await self.office.ask(user, *typed, **delegation)
        if answer.outcome != "choose":
            return answer.outcome
        numbers = _recognize(answer, recognized)
        if not numbers:
            return "strangers_only"
        if not opens:
            return "not_opened"
        report = await self.office.choose(user, answer, numbers[0])
        return report.outcome

    async def read_history(self, user: str, typed: list[str], recognized: list[list[str]]) -> list[str]:
        """Search for a patient, select each record that the user recognizes, and return the report's prescriptions."""
        answer = await self.office.ask(user, *typed)
        if answer.outcome == "choose" and (numbers := _recognize(answer, recognized)):
            answer = await self.office.choose(user, answer, *numbers)
        return [fill.prescription_number for fill in answer.report.fills] if answer.report else []

    async def read_report(self, user: str, typed: list[str]) -> dict[str, Any]:
        """Return the cautions and prescriptions of a patient report, and each pharmacy's "Reported through" date."""
        report = (await self.office.ask(user, *typed)).report
        if report is None:
            return {"cautions": [], "reported_through": {}, "prescriptions": []}
        dates = {pharmacy.dea: str(pharmacy.reported_to) for pharmacy in report.pharmacies if pharmacy.reported_to}
        return {
            "cautions": [caution.text for caution in report.cautions],
            "reported_through": dates,
            "prescriptions": [fill.prescription_number for fill in report.fills],
        }

    async def run_jobs(self, features: list[str]) -> list[dict[str, Any]]:
        """Bring the projection up to date, run the daily jobs of some features, and return the emails that they wrote."""
        office = self.office
        await change(office.store, _MARK_EMAILS_AS_SENT)  # Messages have caused these, such as file status reports.
        projection = TreatmentsProjection(office.store, office.programme, lambda: office.now, "bench")
        started_at = time.process_time()
        while await projection.run_once() or not await projection.is_done():
            pass
        self.projection_seconds += time.process_time() - started_at
        scheduler = Scheduler(office.store, office.programme, lambda: office.now, "bench")
        for job in _find_daily_jobs(features):
            await scheduler.run_sweep(job, office.programme.policy.local_date(office.now))
        emails = await rows(office.store, _NEW_EMAILS)
        await change(office.store, _MARK_EMAILS_AS_SENT)
        return [{"template": name, "recipient": to, "variables": json.loads(facts)} for name, to, facts in emails]

    async def read_projection_seconds(self) -> float:
        """Return the CPU time that the projection has used so far."""
        return self.projection_seconds

    async def read_list(self, request: dict[str, str]) -> list[dict[str, Any]]:
        """Return the rows of all pages of an administrator's list."""
        return await self._read_rows(request | {"administrator": self.office.programme.administrators[0]})

    async def _read_rows(self, request: dict[str, str]) -> list[dict[str, Any]]:
        key = make_key()
        fields = request | {"answer_key": public_part(key)}
        items = []
        while True:
            outcome = await self._send_valid(ListRequested.model_validate(fields), "portal")
            page = json.loads(open_sealed(outcome.result["sealed"], key))
            items += page.get("items", [])
            if not page.get("next"):
                return items
            fields["after"] = page["next"]

    async def _send_valid(self, message: Message, sender: str) -> Done:
        outcome = await self.office.send(message, sender=sender)
        if not isinstance(outcome, Done):
            raise SystemExit(f"{message.kind} of {sender} was rejected at {self.office.now}: {outcome}")
        return outcome


def _recognize(answer: HistoryAnswer, recognized: list[list[str]]) -> list[int]:
    return [person.no for person in answer.persons if _describe(person) in recognized]


def _describe(person: ListedPerson) -> list[str]:
    return [person.first_name.upper(), person.last_name.upper(), str(person.date_of_birth), person.town.upper()]


def _find_daily_jobs(features: list[str]) -> list[Sweep]:
    """Return the daily jobs in the folders ``handlers/FEATURE``, in the order in which the scheduler runs them."""
    packages = tuple(f"handlers.{feature}." for feature in features)
    daily_jobs = [job for job in sweeps().values() if isinstance(job, Sweep)]
    wanted_jobs = [job for job in daily_jobs if job.run.__module__.startswith(packages)]
    return sorted(wanted_jobs, key=lambda job: job.at)


async def _play(script: dict[str, Any]) -> list[Any]:
    """Return the result of each step."""
    policy = type(OFFICE.policy)(**script["settings"])
    programme = replace(OFFICE, policy=policy, submitters=script["sender_addresses"])
    results = []
    async with open_store(load_settings(store=os.environ["PMP_STORE"])) as store:
        await store.migrate()
        if not is_postgres(os.environ["PMP_STORE"]):
            await change(store, "PRAGMA synchronous=OFF")
        await use_patient_secret(store)
        player = _Player(Office(store, programme))
        for step in script["steps"]:
            player.office.now = datetime.fromisoformat(step["at"])
            perform = getattr(player, step["action"])
            results.append(await perform(**step["arguments"]))
    return results


def main() -> None:
    script_path, results_path = map(Path, sys.argv[1:])
    structlog.configure(wrapper_class=structlog.make_filtering_bound_logger("warning"))
    results = asyncio.run(_play(json.loads(script_path.read_text())))
    results_path.write_text(json.dumps(results))


if __name__ == "__main__":
    main()
