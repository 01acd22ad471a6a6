"""A typo hides a patient's first clinical alert. Its email is due once the record is revised."""

from datetime import date

from tests.correction.story import OXYMORPHONE, Story
from tests.simulation.story.cast import Patient

_PATIENT = Patient("DEWHURST", "ROWAN", date(1972, 11, 8), "M")
_HOME = {"PAT03": "573920164", "PAT09": "ELI", "PAT12": "5 CANAL ST", "PAT17": "8605550875"}


def _hide_first_alert(story: Story) -> None:
    prescriber = story.prescribers[1]
    right = story.make_record(
        _PATIENT, _HOME, prescriber, story.pharmacies[1], -2, ndc=OXYMORPHONE, days=30, quantity="120"
    )
    story.new_file(-1, "09:10", [right], "clean")
    story.new_file(-1, "09:10", [right | {"DSP10": "90"}], "faulty")
    story.patients.append(_PATIENT)
    remedy_day = story.choose_remedy_day(0)
    story.expect_symptom(remedy_day, "announced alerts", rf"\[{_PATIENT.last_name} .*\]")
    story.new_file(remedy_day, "14:00", [right | {"DSP01": "01"}], "faulty")


MISTAKES = {"typo that hides an alert": _hide_first_alert}
