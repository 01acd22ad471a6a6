"""An alert that a correction moves to another day stays viewed only if the opened report showed the real risk."""

from dataclasses import replace
from datetime import date

import pytest

from store.patients.alert_notices import NotificationState, OwnFill, Risk, StoredAlert, decide_notifications

ONE_PERSON = {"persons": frozenset({"A"}), "fill": "RX1", "own_fills": {"RX1": OwnFill("A", 1)}}


def march(day):
    return date(2026, 3, day)


@pytest.mark.parametrize(
    ("begins", "noticed", "viewed", "stays_viewed"),
    [
        pytest.param(13, 10, 11, False, id="viewed before the real risk"),
        pytest.param(11, 10, 11, False, id="viewed on its first day, perhaps before the fill"),
        pytest.param(11, 10, 12, True, id="viewed after it began"),
        pytest.param(11, 11, 11, True, id="found only after it began"),
        pytest.param(8, 10, 11, True, id="moved to an earlier day"),
        pytest.param(10, 9, 9, True, id="known in advance, and not moved"),
    ],
)
def test_a_moved_alert_is_not_emailed_again_but_may_need_another_look(begins, noticed, viewed, stays_viewed):
    emailed = NotificationState(
        str(march(noticed)), last_on=str(march(30)), was_certain=1, is_unsent=0, viewed_on=str(march(viewed))
    )
    day = march(begins)
    risk = Risk(**ONE_PERSON, first_on=day, last_on=march(30), continued_on=day, new_fill_on=day)

    (state,) = decide_notifications([StoredAlert(march(10), emailed)], {day: risk}, today=march(15)).values()

    assert state.viewed_on == (emailed.viewed_on if stays_viewed else "")
    assert (state.noticed_on, state.is_unsent) == (emailed.noticed_on, 0)


@pytest.mark.parametrize(("mme_tenths", "stays_viewed"), [(900, True), (1350, False)])
def test_a_quiet_alert_stays_viewed_beside_an_unread_rise_unless_it_has_risen_too(mme_tenths, stays_viewed):
    today = march(15)
    period = {"continued_on": str(today), "last_on": str(march(30)), "was_certain": 1}
    viewed = NotificationState(str(today), is_quiet=1, notified_mme_tenths=900, viewed_on=str(today), **period)
    rise = NotificationState(str(today), notified_mme_tenths=2700, **period)
    risk = Risk(**ONE_PERSON, first_on=march(1), last_on=march(30), continued_on=today, new_fill_on=today)
    risks = {march(1): replace(risk, mme_tenths=mme_tenths), today: replace(risk, mme_tenths=2700, rose_on=today)}

    states = decide_notifications([StoredAlert(march(1), viewed), StoredAlert(today, rise)], risks, today=today)

    assert (bool(states[march(1)].viewed_on), states[march(1)].is_quiet) == (stays_viewed, 1)
    assert states[today] == rise._replace(fill="RX1", patient_key="A")
