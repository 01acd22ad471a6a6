"""A misplaced variable or a misspelled check is reported with the nearest right name."""

import pytest

from messages.asap.severities import validate_severities
from workers.settings.sources import warn_of_unknown_variables

NAMES = (
    "PMP_HEALTH_LISTEN",
    "PMP_ENTRANCE_LISTEN",
    "PMP_SUPPORT_STAFF",
    "PMP_PROGRAMME_SHORT",
    "PMP_PASSWORD_FILE",
    "PMP_PROGRAMME__PASSWORD_DAYS",
)


@pytest.mark.parametrize(
    ("variable", "meant"),
    [
        ("PMP_PROGRAMME__SUPPORT_STAFF", "PMP_SUPPORT_STAFF"),
        ("PMP_PROGRAMME__SUPORT_STAFF", "PMP_SUPPORT_STAFF"),
        ("PMP_PASSWORD_DAYS", "PMP_PROGRAMME__PASSWORD_DAYS"),
        ("PMP_PROGRAM_PASSWORD_DAYS", "PMP_PROGRAMME__PASSWORD_DAYS"),
        ("PMP_PROGRAME_SHORT", "PMP_PROGRAMME_SHORT"),
        ("PMP_METRICS_LISTEN", "PMP_HEALTH_LISTEN"),
    ],
)
def test_a_variable_in_the_wrong_table_gets_the_right_name(monkeypatch, variable, meant):
    monkeypatch.setenv(variable, "1")
    assert f"{variable} is not a setting. Did you mean {meant}?" in warn_of_unknown_variables(NAMES)


@pytest.mark.parametrize(
    ("check", "advice"),
    [("R211", " (did you mean R21?)"), ("r21.number", " (did you mean R21.numbers?)"), ("xyz", "")],
)
def test_an_unknown_check_gets_the_nearest_one(check, advice):
    assert validate_severities({check: "off"}) == [f"{check} is not a known check{advice}"]
