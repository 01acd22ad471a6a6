"""Read what users see, with the messages that a portal sends."""

from collections.abc import Collection, Sequence
from dataclasses import asdict
from datetime import datetime
from email import message_from_bytes, policy
from functools import partial
from operator import itemgetter
from typing import Any, Protocol

from handlers.operations.status_snapshot import take_snapshot
from messages.history import HistoryActivityRequested, HistoryCopyRequested
from store.fill_rows import FillKey
from tests.correction.site import InProcessSite
from tests.correction.story import Action, search
from tests.helpers.databases import rows
from tests.simulation.story.cast import Dispenser, Patient, Person
from tests.simulation.story.script import CHIEF, DEPUTY

_ADMINISTRATORS_LISTS = (
    "accounts",
    "changes",
    "dispensers",
    "uncorrected_files",
    "duplicate_patients",
    "mixed_patients",
)
_SAME_FILL = " AND ".join(f"v.{column} = d.{column}" for column in FillKey._fields)


class People(Protocol):
    """The people of a story, whose views are read."""

    administrator: Person
    pharmacist: Person
    prescribers: Sequence[Person]
    pharmacies: Sequence[Dispenser]
    patients: Sequence[Patient]


def report_of(patient: Patient) -> str:
    """Return the name of the view that has a patient's report."""
    return f"report of {patient.first_name} {patient.last_name} {patient.born_on}"


def list_views(story: People) -> dict[str, Action]:
    """Return the action that reads each view, by the view's name."""
    views: dict[str, Action] = {
        "operator alerts": _read_operator_alerts,
        "emails": partial(_read_emails, administrators=(CHIEF, DEPUTY, story.administrator.email)),
        "announced alerts": _read_announced_alerts,
        "tasks": _read_tasks,
    }
    for name in _ADMINISTRATORS_LISTS:
        views[name] = partial(InProcessSite.read_list, name=name, administrator=CHIEF)
    for pharmacy in story.pharmacies:
        for name in ("pharmacies", "open_errors", "missing_days"):
            views[f"{name} of {pharmacy.dea}"] = partial(InProcessSite.read_list, name=name, address=pharmacy.contact)
    for prescriber in story.prescribers:
        account = prescriber.registration_id
        for name in ("reviews_due", "alerts", "delegates"):
            views[f"{name} of {account}"] = partial(InProcessSite.read_list, name=name, reader=account)
        views[f"prescriptions of {account}"] = partial(_read_own_prescriptions, prescriber=prescriber)
    for patient in story.patients:
        views[report_of(patient)] = partial(search, user=story.pharmacist, patient=patient)
    for patient in story.patients:
        views[f"accesses in the {report_of(patient)}"] = partial(
            _read_accesses, patient=patient, by=story.administrator
        )
    return views


async def _read_announced_alerts(site: InProcessSite) -> list[str]:
    """An email has only a number of alerts, so read from the database which ones it has announced."""
    announced = await rows(
        site.store,
        "SELECT DISTINCT d.patient_last_name, a.rule, a.prescriber FROM clinical_alerts AS a "
        "JOIN patient_records AS v ON v.patient_key = substr(a.patient_id, 1, 32) "
        f"JOIN dispensations AS d ON {_SAME_FILL} WHERE a.is_unsent = 0",
    )
    return sorted(map(" ".join, announced))


async def _read_accesses(site: InProcessSite, patient: Patient, by: Person) -> list[dict[str, Any]]:
    """Return the prescribers' searches that are listed in a patient's own copy."""
    answer = await site.ask(
        HistoryCopyRequested,
        requester=by.registration_id,
        request_id=site.new_request_id(),
        identity_document={"kind": "passport", "sha256": "0" * 64},
        patient={"last_name": patient.last_name, "first_name": patient.first_name, "date_of_birth": patient.born_on},
    )
    if "rejected" in answer:
        return [answer]
    accesses = (answer.get("report") or {}).get("access") or ()
    return [
        access | {"key": access["at"]}
        for access in accesses
        if datetime.fromisoformat(access["at"]) in site.review_outcomes
    ]


async def read_arrivals(site: InProcessSite) -> dict[str, str]:
    """Return for each prescription number when its record arrived under its key. After a void, it had to arrive again."""
    query = (
        "SELECT prescription_number, received_on, "
        f"(SELECT max(superseded_at) FROM dispensation_versions AS v WHERE {_SAME_FILL} AND v.state = 'voided') "
        "FROM dispensations AS d WHERE state = 'active'"
    )
    return {number: resent_at or received_on for number, received_on, resent_at in await rows(site.store, query)}


async def _read_operator_alerts(site: InProcessSite) -> list[dict[str, Any]]:
    """No message returns these, so take the snapshot that the console and `pmp status` show."""
    await site.write_heartbeat()
    snapshot = await site.store.read(lambda tx: take_snapshot(tx, site.programme.policy, site.clock.now))
    return [asdict(alert) for alert in snapshot.alerts]


async def _read_emails(site: InProcessSite, administrators: Collection[str]) -> list[dict[str, Any]]:
    """Return today's emails. Those of earlier days were sent before the last remedy had taken effect."""
    emails = []
    for sent_at, mail in site.emails:
        if sent_at.date() == site.clock.now.date():
            text = message_from_bytes(mail.content, policy=policy.default).get_body("plain").get_content()
            # The administrators' email has the sections of the view "tasks", and the hash of the audit trail.
            is_digest = mail.recipient in administrators
            emails.append(
                {"to": mail.recipient, "subject": mail.subject, "lines": [] if is_digest else text.splitlines()}
            )
    return sorted(emails, key=itemgetter("to", "subject"))


async def _read_tasks(site: InProcessSite) -> list[dict[str, Any]]:
    return await site.read_list("today", administrator=CHIEF)


async def _read_own_prescriptions(site: InProcessSite, prescriber: Person) -> dict[str, Any]:
    """Return the report that marks a prescriber's missed reviews."""
    return await site.ask(
        HistoryActivityRequested, requester=prescriber.registration_id, request_id=site.new_request_id()
    )
