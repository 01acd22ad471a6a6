"""A pasted list keeps its outcomes when it is edited."""

from datetime import date

import pytest

from frontends.portal.pasted_patients import read_pasted_patients
from frontends.portal.saved_schedule import CAUTIONED, SKIPPED, WARNED, Schedule

TEXT = "Rivera, Ana, 03/09/1971\nRivera, Anna, 03/09/1971"


@pytest.mark.parametrize(
    ("outcomes", "kept"),
    [
        ({1: "complete"}, "complete"),
        ({1: SKIPPED}, SKIPPED),
        ({1: "no-data", 2: SKIPPED}, "no-data"),
        ({1: WARNED, 2: "complete"}, WARNED),
        ({1: CAUTIONED, 2: "complete"}, CAUTIONED),
        ({1: WARNED, 2: CAUTIONED}, WARNED),
    ],
)
def test_rows_that_a_correction_made_equal_keep_the_more_important_outcome(outcomes, kept):
    first, second = read_pasted_patients(TEXT, date(2026, 6, 15))
    schedule = Schedule(list_id="1", text=TEXT, rows=[first, second])
    schedule.correct(second.with_patient(first.patient))
    schedule.outcomes = outcomes
    schedule.replace_rows([first, second])
    assert schedule.outcomes == {1: kept, 2: kept}
