"""A sender can ask to be told if a change would newly excuse a day with a fill (rule 43)."""

from datetime import date

import pytest

from handlers.outcomes import Done
from messages.dispenser import DispenserChanged, DispenserClosed, DispenserExemptionDeclared
from tests.helpers.reporting_month import ADMINISTRATOR, CONTACT, DEA, ReportingMonth, fill, june


def exempt(first, last=None, **fields):
    return DispenserExemptionDeclared(
        dispenser=DEA, exemption="inpatient", from_on=june(first), to_on=last and june(last), **fields
    )


def close(day):
    return DispenserClosed(dispenser=DEA, closed_on=day, administrator=ADMINISTRATOR)


def close_weekly(*weekdays):
    entry = {"name": "Maple", "dispenser_kind": "pharmacy", "contact_email": CONTACT}
    return DispenserChanged(dispenser=DEA, dea=DEA, closed_weekdays=weekdays, **entry)


@pytest.mark.parametrize(
    ("earlier", "message", "named_day"),
    [
        (None, exempt(-365), "June 4"),
        (None, exempt(2, 3), "June 2"),
        (None, exempt(5), ""),
        (exempt(3), exempt(1), "June 2"),
        (exempt(2), exempt(1), ""),
        (None, close(june(3)), "June 4"),
        (None, close(june(4)), "June 5"),
        (None, close(june(5)), ""),
        (None, close(date.max), ""),
        (close(june(1)), close(june(3)), ""),
        (close(june(3)), close(june(1)), "June 2"),
        (None, close_weekly("thursday"), "June 4"),
        (None, close_weekly("friday"), ""),
        (close_weekly("thursday"), close_weekly("thursday", "sunday"), ""),
    ],
)
async def test_only_newly_excused_days_with_fills_raise_a_question(store, earlier, message, named_day):
    month = await ReportingMonth.begin(store)
    await month.send_file(4, fill(2), fill(4))
    await month.send_zero_report(5, 5, 5)
    month.go_to(17)
    if earlier:
        assert isinstance(await month.send(earlier), Done)
    outcome = await month.send(message.model_copy(update={"expects_no_fills": True}))
    if named_day:
        assert (outcome.code, outcome.field, named_day in outcome.text) == (
            "period_has_fills",
            "expects_no_fills",
            True,
        )
        outcome = await month.send(message)
    assert isinstance(outcome, Done)
