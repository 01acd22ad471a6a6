"""A zero report for a day with a stored fill is accepted with a warning (rule 42, check R36)."""

from datetime import date

import pytest

from messages.dispensation import DispensationZeroReported
from notifier.render import build_preview
from tests.helpers.asap_writer import write_zero_report
from tests.helpers.pharmacy_files import (
    CREATED,
    NERVE,
    PHARMACY,
    dispensing,
    faults,
    file,
    hand_in,
    load_drugs,
    register,
)
from tests.unit.handlers.bench import HandlerBench, example_programme

WARNED = [("R36", "warning", None)]


@pytest.fixture
def bench(store):
    return HandlerBench(store, example_programme())


@pytest.mark.parametrize(
    ("records", "first_day", "last_day", "expected"),
    [
        ([dispensing()], 12, 12, WARNED),
        ([dispensing()], 11, 14, WARNED),
        ([dispensing()], 13, 14, []),
        ([dispensing()], 11, 11, []),
        ([dispensing(), dispensing(status="02")], 12, 12, []),
        ([dispensing(DSP08=NERVE, DSP09="2", DSP10="1")], 12, 12, []),
    ],
)
async def test_only_an_active_reportable_fill_contradicts_it(bench, records, first_day, last_day, expected):
    await register(bench)
    await load_drugs(bench)
    await hand_in(bench, file("T1", *records, PHA03=""))  # They are stored under the pharmacy's NPI.
    period = {"from_on": date(2026, 6, first_day), "to_on": date(2026, 6, last_day)}
    outcome = await bench.send(DispensationZeroReported(dispenser="AB1234563", **period), sender="gateway")
    assert (outcome.status, faults(outcome.result)) == ("accepted", expected)


async def test_the_reply_and_the_email_about_a_file_name_the_day(bench):
    await register(bench)
    await hand_in(bench, file("T1", dispensing()))
    body = write_zero_report("4.2B", "T2", CREATED, PHARMACY, begins_on=date(2026, 6, 11), ends_on=date(2026, 6, 13))
    report = await hand_in(bench, body)
    assert (report["verdict"], faults(report)) == ("zero_report", WARNED)
    assert "includes June 12, 2026" in report["faults"][0]["message"]
    email = build_preview(bench.written[-1])
    assert email.subject.startswith("Review needed: zero report")
    assert "includes June 12, 2026" in " ".join(email.text.split())
