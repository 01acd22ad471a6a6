"""A pharmacy misspells a patient, or parts two spellings that the system has merged. See docs/matching.md.

Each patient has an alert that the prescriber has viewed. The mistakes change none of the fills, so it must still be viewed.
"""

from dataclasses import replace
from datetime import date
from functools import partial

from tests.correction.story import LORAZEPAM, OXYCODONE, OXYMORPHONE, TRAMADOL, Record, Story
from tests.correction.views import report_of
from tests.simulation.story.cast import Patient

_PATIENT = Patient("YARBOROUGH", "JAMIE", date(1958, 4, 12), "F")
_HOME = {"PAT03": "264819037", "PAT09": "ANN", "PAT12": "31 QUARRY RD", "PAT17": "8605550873"}
_TWIN = {"PAT03": "264819038", "PAT08": "JAMIA", "PAT09": "LEE"}
_MERGED_PATIENT = Patient("STILLWATER", "ODETTE", date(1949, 9, 3), "F")
_MERGED_HOME = {"PAT03": "318381826", "PAT09": "ANN", "PAT12": "8 FERRY ST", "PAT17": "8605550874"}
_REVIEW_DAY = 2
"""The alerts have been emailed by then."""


def _void(record: Record) -> Record:
    return record | {"DSP01": "02"}


def _revise(record: Record) -> Record:
    return record | {"DSP01": "01"}


def _misspell(story: Story, wrong_fields: Record, *, is_resent: bool = False) -> None:
    """The patient's only pharmacy has a typo in all of her records, and the prescriber searches as it spells her."""
    prescriber, pharmacy = story.prescribers[2], story.pharmacies[0]
    make_record = partial(story.make_record, _PATIENT, _HOME, prescriber, pharmacy, 0, days=30, quantity="120")
    right = [make_record(ndc=ndc) for ndc in (OXYMORPHONE, TRAMADOL)]
    wrong = [record | wrong_fields for record in right]
    story.new_file(0, "15:00", right, "clean")
    story.new_file(0, "15:00", wrong, "faulty")
    misspelled = replace(
        _PATIENT, last_name=wrong[0]["PAT07"], first_name=wrong[0]["PAT08"], born_on=date.fromisoformat(wrong[0]["PAT18"])
    )  # fmt: skip
    for day in (-1, _REVIEW_DAY):
        story.review(prescriber, _PATIENT, day, faulty_spelling=misspelled)
    story.patients.append(_PATIENT)

    remedy_day = story.choose_remedy_day(_REVIEW_DAY)
    story.expect_symptom(remedy_day, report_of(_PATIENT), r"\.outcome|\.report\.patient.*")
    if is_resent:
        story.new_file(remedy_day, "14:00", [*map(_void, wrong)], "faulty")
        story.new_file(remedy_day, "21:00", right, "faulty")
    else:
        story.new_file(remedy_day, "14:00", [*map(_revise, right)], "faulty")


def _mistake_for_twin(story: Story) -> None:
    """A fill is put on the patient's twin, who has none. The search for the twin must not count for the patient."""
    prescriber, pharmacy = story.prescribers[2], story.pharmacies[0]
    right = story.make_record(_PATIENT, _HOME, prescriber, pharmacy, -2, ndc=OXYCODONE, days=30, quantity="30")
    story.new_file(-1, "09:10", [right], "clean")
    story.new_file(-1, "09:10", [right | _TWIN], "faulty")
    story.review(prescriber, replace(_PATIENT, first_name=_TWIN["PAT08"]), _REVIEW_DAY)
    story.patients.append(_PATIENT)
    remedy_day = story.choose_remedy_day(_REVIEW_DAY)
    story.expect_symptom(remedy_day, report_of(_PATIENT), r"\.outcome")
    story.new_file(remedy_day, "14:00", [_revise(right)], "faulty")


def _part_spellings(story: Story, wrong_fields: Record | None) -> None:
    """The second pharmacy voids its only fill and resends it, or else the first one reports a record with ``wrong_fields``."""
    first, second = story.pharmacies[:2]
    make_record = partial(story.make_record, home=_MERGED_HOME, prescriber=story.prescribers[3], days=30, quantity="60")
    opioid = make_record(_MERGED_PATIENT, pharmacy=first, day=-3, ndc=OXYCODONE)
    sedative = make_record(replace(_MERGED_PATIENT, last_name="STILLWATERE"), pharmacy=second, day=-2, ndc=LORAZEPAM)
    story.new_file(-1, "09:10", [opioid, sedative], "both")
    story.review(story.prescribers[3], _MERGED_PATIENT, _REVIEW_DAY)
    story.patients.append(_MERGED_PATIENT)

    remedy_day = story.choose_remedy_day(_REVIEW_DAY)
    story.expect_symptom(remedy_day, report_of(_MERGED_PATIENT), rf"\.outcome|\.report\.fills\[{sedative['DSP02']}\]")
    if wrong_fields is None:
        story.new_file(_REVIEW_DAY, "15:00", [_void(sedative)], "faulty")
        story.new_file(remedy_day, "14:00", [sedative], "faulty")
    else:
        third = make_record(_MERGED_PATIENT, pharmacy=first, day=_REVIEW_DAY, ndc=TRAMADOL)
        story.new_file(_REVIEW_DAY, "15:00", [third], "clean")
        story.new_file(_REVIEW_DAY, "15:00", [third | wrong_fields], "faulty")
        story.new_file(remedy_day, "14:00", [_revise(third)], "faulty")


TYPOS = {
    "all records have the wrong sex": partial(_misspell, wrong_fields={"PAT19": "M"}),
    "all records have a typo in the last name": partial(_misspell, wrong_fields={"PAT07": "YARBOROGH"}),
    "all records have a typo in the birth date": partial(_misspell, wrong_fields={"PAT18": "19580421"}),
    "all records are resent for a typo": partial(_misspell, wrong_fields={"PAT08": "JAMEI"}, is_resent=True),
    "fill put on a twin": _mistake_for_twin,
}
PARTED_MERGES = {
    "right merge ended by a void": partial(_part_spellings, wrong_fields=None),
    "right merge ended by a digit": partial(_part_spellings, wrong_fields={"PAT03": "318381827"}),
    "right merge ended by a middle name": partial(_part_spellings, wrong_fields={"PAT09": "ANNE"}),
    "right merge ended by a suffix": partial(_part_spellings, wrong_fields={"PAT11": "JR"}),
}
