"""One zero report covers all missing days, but none whose records may still come (rule 42). June 1, 2026 is a Monday."""

import pytest
from pydantic import ValidationError

from handlers.outcomes import Done
from messages.dispensation import DispensationFileSubmitted, DispensationZeroReported
from messages.dispenser import Days, DispenserErrorsClosed, ErrorsOfFile
from tests.helpers.databases import change, rows
from tests.helpers.pharmacy_files import file
from tests.helpers.reporting_month import ADMINISTRATOR, CONTACT, DEA, ReportingMonth, fill, june

MISSING = [(3, 3), (5, 10), (12, 16), (18, 23)]
CALLED = {"administrator": ADMINISTRATOR, "reason": "Called.", "nothing_dispensed": True}
WAITING_FILE = (
    "INSERT INTO backlog (queue, sender, message_id, kind, digest, reply_to, properties, body_bytes, unpacked_bytes, "
    "received_at) VALUES ('files', '{}', 'M', 'dispensation.file_submitted', '', '', '', 1, 1, '2026-06-24T14:00:00.000000Z')"
)


@pytest.fixture
async def month(store):
    month = await ReportingMonth.begin(store)
    await month.send_file(18, *map(fill, (2, 4, 11, 17)))
    month.go_to(24)
    return month


async def read_days(month):
    """Return the days that can be covered, and those that are held. Both portals must show the same."""
    (own,) = await month.read_list("pharmacies", address=CONTACT, only=DEA)
    (listed,) = await month.read_list("dispensers", administrator=ADMINISTRATOR, only=DEA)
    days = own.zero_report_days
    assert days == listed.zero_report_days
    return [[(one.from_on.day, one.to_on.day) for one in periods] for periods in (days.coverable, days.held)]


def to_days(periods):
    return tuple(Days(from_on=june(first), to_on=june(last)) for first, last in periods)


def by_pharmacy(periods):
    period = {"from_on": june(periods[0][0]), "to_on": june(periods[-1][1])}
    return DispensationZeroReported(dispenser=DEA, missing_periods=to_days(periods), **period)


def by_administrator(periods):
    return DispenserErrorsClosed(dispenser=DEA, missing_periods=to_days(periods), **CALLED)


def form(first, last, **fields):
    return DispensationZeroReported(dispenser=DEA, from_on=june(first), to_on=june(last), is_from_form=True, **fields)


async def cover_gaps(month):
    (error,) = [error for error in await month.open_errors() if error.gaps]
    return await month.send(DispenserErrorsClosed(errors=(ErrorsOfFile(file=error.file, number=DEA),), **CALLED))


@pytest.mark.long
@pytest.mark.parametrize("report", [by_pharmacy(MISSING), by_administrator(MISSING), form(1, 23)])
async def test_one_zero_report_ends_the_whole_follow_up(month, report):
    assert await read_days(month) == [MISSING, []]
    assert isinstance(await month.send(report), Done)
    assert (await month.open_errors(), await month.cautions(), await month.tasks(24)) == ([], [], [])
    assert await month.remind_of_days(25) == []
    stored = await rows(month.store, "SELECT period_from, period_to FROM zero_reports ORDER BY period_from")
    assert stored == [(str(june(first)), str(june(last))) for first, last in MISSING]
    assert (await month.send(report)).code == "zero_report_refused"


async def test_a_form_covers_only_its_own_period_and_can_forbid_covering_a_part(month):
    assert (await month.send(form(1, 9, missing_periods=()))).code == "zero_report_refused"
    await month.send(form(1, 9))
    assert await read_days(month) == [[(10, 10), *MISSING[2:]], []]


async def test_nothing_dispensed_alone_covers_only_gaps(month):
    await cover_gaps(month)
    assert await read_days(month) == [[(18, 23)], []]


@pytest.mark.parametrize("report", [by_pharmacy, by_administrator])
async def test_days_that_change_before_the_confirmation_are_not_covered(month, report):
    await month.send_file(24, fill(9))
    assert (await month.send(report(MISSING))).code == "zero_report_refused"
    shown, _ = await read_days(month)
    month.go_to(26)
    assert isinstance(await month.send(report(shown)), Done)
    assert await read_days(month) == [[(24, 25)], []]


@pytest.mark.long
@pytest.mark.parametrize("cause", ["rejected", "rejected from a former submitter", "awaited"])
@pytest.mark.parametrize("is_form", [True, False])
async def test_a_day_with_rejected_or_awaited_records_stays_missing(month, cause, is_form):
    if cause == "awaited":
        await month.send(DispensationFileSubmitted(body=file("CUT", fill(9), created_at=month.now)[:-20]))
    else:
        await month.send_file(24, fill(9, DSP09="none"))
    if "former" in cause:
        await change(month.store, "UPDATE open_errors SET sender = 'former' WHERE problem = 'records'")
    assert await read_days(month) == [[(3, 3), (5, 8), (10, 10), *MISSING[2:]], [(9, 9)]]
    assert (await month.send(by_administrator(MISSING))).code == "zero_report_refused"
    if "former" not in cause:
        assert "June 9, 2026 was rejected" in (await month.send(form(9, 9))).text
    await (month.send(form(1, 17)) if is_form else cover_gaps(month))
    assert await read_days(month) == [[(18, 23)], [(9, 9)]]


@pytest.mark.long
@pytest.mark.parametrize(
    ("statement", "is_held"),
    [
        (WAITING_FILE.format("gateway"), True),
        (WAITING_FILE.format("another"), False),
        ("INSERT INTO queue_marks (queue, read_to) VALUES ('files', '2026-06-23T20:00:00.000000Z')", True),
        ("INSERT INTO queue_marks (queue, read_to) VALUES ('files', '2026-06-24T14:59:00.000000Z')", False),
    ],
)
async def test_no_day_is_covered_while_a_file_of_the_pharmacy_may_be_waiting(month, statement, is_held):
    await change(month.store, statement)
    assert await read_days(month) == ([[], MISSING] if is_held else [MISSING, []])
    assert isinstance(await month.send(form(1, 23)), Done) is not is_held


async def test_a_file_that_arrives_after_the_zero_report_is_stored(month):
    await month.send(by_administrator(MISSING))
    await month.send_file(24, fill(9))
    assert june(9) in [one.filled_on for one in (await month.patient_report()).fills]
    assert await read_days(month) == [[], []]


@pytest.mark.parametrize("report", [by_pharmacy, by_administrator])
async def test_one_zero_report_covers_more_than_a_year(month, report):
    month.go_to(402)
    assert isinstance(await month.send(report([*MISSING[:3], (18, 401)])), Done)
    assert await month.missing_days() == []


async def test_an_administrator_s_zero_report_needs_a_registered_dispenser(month):
    report = by_administrator(MISSING).model_copy(update={"dispenser": "BB5851197"})
    assert (await month.send(report)).code == "dispenser_unknown"


@pytest.mark.parametrize(
    "fields",
    [
        {},
        {"dispenser": DEA},
        {"dispenser": DEA, "missing_periods": to_days(MISSING), "nothing_dispensed": False},
        {"dispenser": DEA, "missing_periods": to_days(MISSING), "errors": (ErrorsOfFile(file=1, number=DEA),)},
    ],
)
def test_an_administrator_names_either_errors_or_days(fields):
    with pytest.raises(ValidationError, match="missing_periods"):
        DispenserErrorsClosed(**CALLED | fields)


def test_confirmed_days_must_lie_within_the_period():
    with pytest.raises(ValidationError, match="must lie between"):
        form(4, 23, missing_periods=to_days(MISSING))


@pytest.mark.parametrize("has_other_sale", [False, True])
async def test_the_date_sold_of_a_voided_fill_does_not_prevent_a_zero_report(month, has_other_sale):
    other_sales = [fill(19, number="OTHER", DSP17="20260622")] if has_other_sale else []
    await month.send_file(23, fill(19, DSP17="20260622"), *other_sales)
    await month.send_file(24, fill(19, status="02", DSP17="20260622"))
    assert isinstance(await month.send(form(22, 22)), Done) != has_other_sale


@pytest.mark.parametrize(
    ("reported_days", "today", "due_on", "overdue_to"),
    [
        ((22, 26), 26, 26, 24),  # Thursday is skipped, and due today.
        ((22, 23, 24, 25, 26), 26, 30, None),
        ((22, 23, 24), 26, 26, None),
        ((22,), 26, 26, 24),
    ],
)
async def test_the_next_deadline_is_the_earliest_that_has_not_passed(store, reported_days, today, due_on, overdue_to):
    month = await ReportingMonth.begin(store)
    await month.send_zero_report(22, 1, 21)
    await month.send_file(today, *map(fill, reported_days))
    (own,) = await month.read_list("pharmacies", address=CONTACT, only=DEA)
    assert (own.due_on, own.zero_report_days.overdue_to) == (june(due_on), overdue_to and june(overdue_to))
