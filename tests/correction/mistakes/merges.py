"""Two strangers are merged. The remedies are in docs/matching.md."""

from dataclasses import replace
from datetime import date
from functools import partial

from handlers.patients.keys import Person, patient_key
from messages.patient import PatientMerged, PatientSplit
from tests.correction.site import InProcessSite
from tests.correction.story import TRAMADOL, Record, Story
from tests.correction.views import report_of
from tests.simulation.story.cast import Patient
from tests.simulation.story.cast import Person as Prescriber
from tests.simulation.story.script import CHIEF

_PATIENT = Patient("VANDERHOLT", "IMOGEN", date(1958, 4, 12), "F")
_STRANGER = replace(_PATIENT, last_name="VANDERHOLD")
_HOMES = {
    _PATIENT: {"PAT03": "481516234", "PAT09": "JOSE", "PAT12": "14 LARCH LN", "PAT16": "06360", "PAT17": "8605550871"},
    _STRANGER: {"PAT03": "907722651", "PAT09": "LUISA", "PAT12": "77 HARBOR RD", "PAT16": "06810", "PAT17": "2035550872"},
}  # fmt: skip
_DECISION = {"administrator": CHIEF, "reason": "The pharmacy was asked."}


def _make_record(story: Story, patient: Patient, day: int) -> Record:
    drug = {"ndc": TRAMADOL, "days": 10, "quantity": "20"}
    return story.make_record(
        patient, _HOMES[patient], _get_prescriber(story, patient), story.pharmacies[0], day, **drug
    )


def _get_prescriber(story: Story, patient: Patient) -> Prescriber:
    return story.prescribers[patient == _STRANGER]


def _treat_strangers(story: Story, wrong_fields: dict[Patient, Record]) -> tuple[int, list[Record]]:
    """Let each patient's prescriber search and prescribe while they are merged. Return the remedy day and the revisions."""
    remedy_day = story.choose_remedy_day(2)
    right = {patient: _make_record(story, patient, -9) for patient in _HOMES}
    story.new_file(-1, "09:10", list(right.values()), "clean")
    story.new_file(-1, "09:10", [right[patient] | wrong_fields.get(patient, {}) for patient in right], "faulty")
    for patient in _HOMES:
        story.review(_get_prescriber(story, patient), patient, 1)
        story.new_file(remedy_day, "15:00", [_make_record(story, patient, 2)], "both")
        story.excused["access under a merge"].add(patient.last_name)
        story.patients.append(patient)
    story.expect_symptom(remedy_day, report_of(_PATIENT), rf"\.report\.fills\[{right[_STRANGER]['DSP02']}\]")
    return remedy_day, [right[patient] | {"DSP01": "01"} for patient in wrong_fields]


def _report_wrong_ids(story: Story, wrong_fields: dict[Patient, Record]) -> None:
    remedy_day, revisions = _treat_strangers(story, wrong_fields)
    story.new_file(remedy_day, "14:00", revisions, "faulty")


def _merge_strangers(story: Story) -> None:
    def derive_id(patient: Patient) -> str:
        return patient_key(Person(patient.last_name, patient.first_name, patient.born_on.isoformat(), "F", ""))

    async def merge(site: InProcessSite) -> None:
        await site.send(PatientMerged(patient_id=derive_id(_PATIENT), same_as=(derive_id(_STRANGER),), **_DECISION))

    async def split(site: InProcessSite) -> None:
        await site.send(PatientSplit(patient_id=derive_id(_PATIENT), split_off=derive_id(_STRANGER), **_DECISION))

    remedy_day, _ = _treat_strangers(story, {})
    story.do(0, "12:00", merge, "faulty")
    story.do(remedy_day, "14:00", split, "faulty")


_OTHERS_ID = {"PAT03": _HOMES[_PATIENT]["PAT03"], "PAT09": ""}
_FILLER_ID = {"PAT03": "D0000000", "PAT09": ""}

MISTAKES = {
    "automatic merge on another patient's ID": partial(_report_wrong_ids, wrong_fields={_STRANGER: _OTHERS_ID}),
    "automatic merge on a filler ID": partial(_report_wrong_ids, wrong_fields=dict.fromkeys(_HOMES, _FILLER_ID)),
    "administrator's merge of strangers": _merge_strangers,
}
