"""Read the correction test's views, and also FHIR, the search audits and law enforcement's report."""

import json
import re
from collections.abc import Callable
from functools import partial
from types import SimpleNamespace
from typing import Any

from frontends.fhir.response import build_parameters_response
from messages import history as h
from messages.history_report import HistoryAnswer
from messages.review import ReviewCaseOpened
from tests.correction.site import InProcessSite
from tests.correction.story import Action
from tests.correction.tables import facts
from tests.correction.views import list_views, report_of
from tests.simulation.story.cast import Patient, Person
from tests.simulation.story.script import CHIEF, on

PEOPLE = SimpleNamespace(
    administrator=facts.ADMINISTRATOR,
    pharmacist=facts.RETAIL_PHARMACIST,
    prescribers=(facts.INTERNIST, facts.SURGEON, facts.PSYCHIATRIST),
    pharmacies=(facts.RETAIL, facts.CLINIC),
    patients=(
        facts.BELOW_THRESHOLD, facts.AT_THRESHOLD, facts.MOVED, facts.SEARCHED_FIRST, facts.REVIEWED_FIRST,
        facts.IN_TREATMENT,
    ),
)  # fmt: skip
_AUDIT = {
    "requester": facts.ADMINISTRATOR.registration_id,
    "period": {"from_on": on(0), "to_on": on(6)},
    "reason": "A test",
}
_CASE_NUMBER = "CASE-1"
_UNREAD = re.compile("accounts|changes|delegates|accesses in the report of (?!IMOGEN)")
"""These views of the correction test are skipped to save time. Only the merged patient has a prescriber's access to list."""


def write_criteria(patient: Patient) -> dict[str, Any]:
    return {"last_name": patient.last_name, "first_name": patient.first_name, "date_of_birth": patient.born_on}


async def search(site: InProcessSite, user: Person, criteria: dict[str, Any]) -> dict[str, Any]:
    """Request a patient report. A user who must choose takes everyone who is listed."""
    request = {"requester": user.registration_id, "request_id": site.new_request_id()}
    former_name = {"last_name": facts.MOVED_FORMERLY.last_name, "first_name": facts.MOVED_FORMERLY.first_name}
    other_names = (former_name,) if criteria["last_name"] == facts.MOVED.last_name else None
    answer = await site.ask(
        h.HistoryRequested, **request, patient=criteria, other_names=other_names, is_current_patient=True
    )
    if answer.get("outcome") == "choose":
        return await site.ask(
            h.HistoryPersonChosen, **request, persons=tuple(person["no"] for person in answer["persons"])
        )
    return answer


def list_similar_records(answer: dict[str, Any]) -> dict[str, Any]:
    report = answer["report"]
    return {"similar": report["patient"]["similar"], "cautions": [caution["code"] for caution in report["cautions"]]}


async def read_all(site: InProcessSite, write_criteria: Callable[[Patient], dict[str, Any]]) -> dict[str, Any]:
    """Return every view by its name. The audits come before the lists of alerts, because they would list those too."""
    views: dict[str, Action] = {
        report_of(patient): partial(search, user=PEOPLE.pharmacist, criteria=write_criteria(patient))
        for patient in PEOPLE.patients
    }
    for user in (PEOPLE.pharmacist, facts.INTERNIST):
        views[f"audit of {user.registration_id}"] = partial(_audit_user, user=user)
    for patient in (facts.AT_THRESHOLD, facts.SEARCHED_FIRST):
        views[f"audit of {patient.last_name}"] = partial(_audit_patient, criteria=write_criteria(patient))
    views["law enforcement"] = partial(_investigate, criteria=write_criteria(facts.IN_TREATMENT))
    views |= {name: read for name, read in list_views(PEOPLE).items() if name not in views and not _UNREAD.match(name)}

    seen = {name: await read(site) for name, read in views.items()}
    for patient in PEOPLE.patients:
        seen[f"FHIR of {patient.last_name}"] = _convert_to_fhir(seen[report_of(patient)])
    return {name: _make_comparable(name, view) for name, view in seen.items()}


def _make_comparable(name: str, view: Any) -> Any:
    """Drop random IDs and serial numbers. Key dispensers by name, so that another number hides no other difference."""
    if name == "duplicate_patients":
        return [row | {"no": None} for row in view]
    if name.startswith(("dispensers", "pharmacies of", "missing_days of")):
        return {row["name"]: row for row in view}
    if isinstance(view, dict):
        return {field: value for field, value in view.items() if field != "message_id"}
    return view


async def _audit_user(site: InProcessSite, user: Person) -> dict[str, Any]:
    return await site.ask(h.HistoryUserAudited, **_AUDIT, account_id=user.registration_id)


async def _audit_patient(site: InProcessSite, criteria: dict[str, Any]) -> dict[str, Any]:
    return await site.ask(h.HistoryPatientAudited, **_AUDIT, patient=criteria)


async def _investigate(site: InProcessSite, criteria: dict[str, Any]) -> dict[str, Any]:
    investigator, request_id = facts.INVESTIGATOR.registration_id, site.new_request_id()
    await site.send(ReviewCaseOpened(account_id=investigator, case_number=_CASE_NUMBER))
    await site.ask(
        h.HistoryRequested, requester=investigator, request_id=request_id, patient=criteria, case_number=_CASE_NUMBER
    )
    await site.send(h.HistoryRequestDecided(request_id=request_id, administrator=CHIEF, decision="approve"))
    return await site.ask(h.HistoryReportCollected, requester=investigator, request_id=request_id)


def _convert_to_fhir(answer: dict[str, Any]) -> dict[str, Any]:
    """Return what an EHR gets, by the ID of each resource. Its URLs are derived from the report's ID, so that is fixed."""
    report = answer["report"] | {"report_id": "REPORT"}
    response = build_parameters_response(
        HistoryAnswer.model_validate_json(json.dumps(answer | {"report": report})), "https://pmp.example.org"
    )
    resources = {}
    for parameter in response["parameter"]:
        if entries := parameter["resource"].get("entry"):
            resources |= {entry["resource"]["id"]: entry["resource"] for entry in entries}
        else:
            resources[parameter["name"]] = parameter["resource"]
    for resource in resources.values():  # As texts, the notes are compared by their content, and not by their position.
        resource["note"] = [note["text"] for note in resource.get("note", ())]
    return resources
