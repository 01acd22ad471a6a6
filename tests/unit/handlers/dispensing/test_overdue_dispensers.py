"""Reminders of missing reports on the first, third and fifth business day (rule 42)."""

import json
from collections.abc import Sequence
from datetime import UTC, date, datetime, timedelta

import pytest

from handlers.dispensing.days.deadlines import Overdue, list_escalated_dispensers
from handlers.outcomes import DONE, Defer, Done, Refuse
from messages.dispensation import DispensationFileSubmitted, DispensationRecordSubmitted
from messages.dispenser import DispenserClosed, DispenserExemptionDeclared, DispenserExemptionEnded
from notifier.render import build_preview
from store.contract import Transaction
from tests.helpers.asap_writer import write_void, write_zero_report
from tests.helpers.pharmacy_files import PHARMACY, as_test, dispensing, file, hand_in, json_record, register
from tests.unit.handlers.bench import HandlerBench

MONDAY = date(2026, 6, 15)


async def reminder_days(bench: HandlerBench, *days: date) -> list[tuple[str, int]]:
    """Return the days with emails, and the number of business days overdue in each."""
    found = []
    for day in days:
        for one in await bench.sweep(day, "overdue_dispensers"):
            if one.destination == "pharmacy@example.org":
                found.append((f"{day:%a %d}", int(str(one.facts["days_overdue"]))))
    return found


def from_monday(days: int) -> list[date]:
    """Return so many days from Monday, 15 June 2026. Friday the 19th is a holiday."""
    return [MONDAY + timedelta(days=number) for number in range(days)]


async def long_overdue(bench: HandlerBench, day: date) -> list[Overdue]:
    async def unit(tx: Transaction) -> list[Sequence[Overdue]]:
        return [page async for page in list_escalated_dispensers(tx, day, bench.programme.policy)]

    return [one for page in await bench.store.read(unit) for one in page]


def at(day: int, hour: int = 15) -> datetime:
    """Return a time of June 2026."""
    return datetime(2026, 6, day, hour, tzinfo=UTC)


async def zero(bench: HandlerBench, begins: date, ends: date, **pharmacy: str) -> None:
    given = PHARMACY | pharmacy
    body = write_zero_report("4.2B", f"Z{begins}-{ends}", at(15, 10), given, begins_on=begins, ends_on=ends)
    assert isinstance(await bench.send(DispensationFileSubmitted(body=body), sender="gateway"), Done)


async def test_rule_42_there_are_three_reminders_and_then_the_administrators_list(bench: HandlerBench) -> None:
    """Weekends and holidays do not count."""
    await register(bench)
    assert await reminder_days(bench, *from_monday(14)) == [("Thu 18", 1), ("Tue 23", 3), ("Thu 25", 5)]
    assert await long_overdue(bench, date(2026, 6, 25)) == []
    (listed,) = await long_overdue(bench, date(2026, 6, 26))
    assert (listed.dispenser, listed.due_on, listed.business_days) == ("AB1234563", date(2026, 6, 17), 6)


async def test_rule_42_the_administrators_digest_lists_who_stayed_overdue(bench: HandlerBench) -> None:
    """After the last email, with the phone number."""
    await register(bench, contact_phone="860-555-0123")
    assert await bench.sweep(date(2026, 6, 25), "administrators_digest") == []
    await bench.sweep(date(2026, 6, 26), "administrators_digest")
    assert bench.digest == {
        "Overdue submissions (1)": [
            "EXAMPLE PHARMACY (AB1234563), 860-555-0123, pharmacy@example.org: no data reported for June 16 to June 24, 2026"
        ],
        "Audit trail checkpoint": await bench.audit_checkpoint(),
    }


async def test_rule_42_a_dispenser_without_an_address_gets_no_reminder(bench: HandlerBench) -> None:
    await register(bench)
    await bench.change("UPDATE dispensers SET contact_email = ''")
    assert await bench.sweep(date(2026, 6, 22), "overdue_dispensers") == []


async def test_rule_42_the_notice_names_the_first_day_not_covered(bench: HandlerBench) -> None:
    """And the deadline."""
    bench.now = at(19)
    await register(bench)
    (notice,) = await bench.sweep(date(2026, 6, 24), "overdue_dispensers")
    assert (notice.facts["missing_from"], notice.facts["due_on"]) == ("2026-06-22", "2026-06-23")
    text = " ".join(build_preview(bench.written[-1]).text.split())
    assert "for these dates: - June 22, 2026 To end these reminders, please submit the prescriptions" in text
    assert "submit a zero report for these dates" in text


async def test_rule_42_a_reminder_of_a_missed_sweep_is_sent_later(bench: HandlerBench) -> None:
    """Once."""
    await register(bench)
    assert await reminder_days(bench, date(2026, 6, 22), date(2026, 6, 22)) == [("Mon 22", 2)]
    assert await reminder_days(bench, date(2026, 7, 6), date(2026, 7, 7)) == [("Mon 06", 11)]


async def test_rule_42_a_submission_covers_the_days_of_its_records(bench: HandlerBench) -> None:
    """With Tuesday's fill, the next deadline is on Thursday. The first reminder does not wait for a business day."""
    await register(bench)
    bench.now = at(17)
    await hand_in(bench, file("T1", dispensing("1", DSP05="20260616"), created_at=at(17, 10)))
    assert await reminder_days(bench, *from_monday(8)) == [("Fri 19", 1)]


async def test_rule_42_a_record_of_today_covers_today(bench: HandlerBench) -> None:
    await register(bench)
    bench.now = at(17)
    await hand_in(
        bench,
        file(
            "T1",
            dispensing("1", DSP05="20260617", DSP03="20260616"),
            dispensing("2", DSP05="20260616"),
            created_at=at(17, 14),
        ),
    )
    assert await reminder_days(bench, *from_monday(8)) == []
    assert await reminder_days(bench, date(2026, 6, 23)) == [("Tue 23", 1)]


async def test_rule_42_a_zero_report_covers_its_period(bench: HandlerBench) -> None:
    """The day of its arrival does not matter."""
    bench.now = at(10)
    await register(bench)
    bench.now = at(15)
    await zero(bench, date(2026, 6, 10), date(2026, 6, 12))
    assert await reminder_days(bench, *from_monday(3)) == [("Wed 17", 1)]


async def test_rule_42_a_zero_report_does_not_close_a_gap_before_it(bench: HandlerBench) -> None:
    bench.now = at(8)
    await register(bench)
    bench.now = at(15)
    await zero(bench, date(2026, 6, 10), date(2026, 6, 12), PHA03="", PHA01="")
    assert await reminder_days(bench, MONDAY) == [("Mon 15", 3)]
    await zero(bench, date(2026, 6, 9), date(2026, 6, 9))
    assert await reminder_days(bench, *from_monday(3)) == [("Wed 17", 1)]
    assert bench.mails[-1].facts["missing_days"] == "June 15, 2026"


async def test_rule_41_a_veterinarian_has_seven_days(bench: HandlerBench) -> None:
    """After the last report. The period of a zero report does not matter."""
    await register(bench, dispenser_kind="veterinarian")
    await zero(bench, date(2026, 6, 1), date(2026, 6, 7))
    assert await reminder_days(bench, *from_monday(8)) == []
    assert await reminder_days(bench, date(2026, 6, 23)) == [("Tue 23", 1)]


async def test_rule_42_a_json_record_is_a_report_too(bench: HandlerBench) -> None:
    await register(bench)
    bench.now = at(17)
    message = DispensationRecordSubmitted.model_validate_json(
        json.dumps(json_record(dispenser={"npi": "1234567893"}, filled_on="2026-06-16"))
    )
    assert isinstance(await bench.send(message), Done)
    assert await reminder_days(bench, *from_monday(8)) == [("Fri 19", 1)]


async def test_rule_42_a_day_whose_records_all_fail_gets_no_second_reminder(bench: HandlerBench) -> None:
    """There are reminders about its records instead (rule 47)."""
    await register(bench)
    bench.now = at(17)
    await hand_in(bench, file("T1", dispensing("1", DSP05="20260616", DSP09="none"), created_at=at(17, 10)))
    assert await reminder_days(bench, *from_monday(4)) == []
    assert [one.name for one in await bench.sweep(date(2026, 6, 18), "error_reminders")] == [
        "submission.error_reminder"
    ]


@pytest.mark.parametrize(
    ("verdict", "body"),
    [
        ("failed", file("T1", dispensing("1", DSP05="20260616"), created_at=at(17, 10)).replace(b"TT*", b"XX*")),
        ("test", as_test(file("T1", dispensing("1", DSP05="20260616"), created_at=at(17, 10)))),
        ("void", write_void("4.2B", "T0", at(17, 10))),
    ],
)
async def test_rule_42_failed_files_test_files_and_voids_cover_nothing(
    bench: HandlerBench, verdict: str, body: bytes
) -> None:
    await register(bench)
    bench.now = at(17)
    assert (await hand_in(bench, body))["verdict"] == verdict
    assert await reminder_days(bench, *from_monday(5)) == [("Thu 18", 1)]


async def test_rule_42_a_refused_single_record_covers_nothing(bench: HandlerBench) -> None:
    await register(bench)
    bench.now = at(17)
    message = DispensationRecordSubmitted.model_validate_json(json.dumps(json_record(filled_on="2026-06-18")))
    assert isinstance(await bench.send(message), Refuse)
    assert await reminder_days(bench, *from_monday(5)) == [("Thu 18", 1)]


@pytest.mark.parametrize("pharmacy", [{}, {"PHA03": "AB1234560"}], ids=["sound", "at fault"])
async def test_rule_61_a_file_of_another_submitter_covers_nothing(
    bench: HandlerBench, pharmacy: dict[str, str]
) -> None:
    """Even if a number of the pharmacy is wrong in it."""
    await register(bench, submitters=("chain",))
    bench.now = at(17)
    body = file("T1", dispensing("1", DSP05="20260616"), created_at=at(17, 10), **pharmacy)
    await bench.send(DispensationFileSubmitted(body=body), sender="gateway")
    assert await reminder_days(bench, *from_monday(5)) == [("Thu 18", 1)]


async def exempt(bench: HandlerBench, begins: date, ends: date | None = None) -> None:
    message = DispenserExemptionDeclared(dispenser="0700004", exemption="inpatient", from_on=begins, to_on=ends)
    assert await bench.send(message) == DONE


async def test_rule_43_there_are_no_reminders_during_an_exemption(bench: HandlerBench) -> None:
    """Its days are covered afterwards."""
    await register(bench)
    await exempt(bench, MONDAY)
    assert await reminder_days(bench, *from_monday(14)) == []
    assert await bench.send(DispenserExemptionEnded(dispenser="AB1234563", ended_on=date(2026, 6, 28))) == DONE
    assert await reminder_days(bench, date(2026, 6, 30)) == []
    assert await reminder_days(bench, date(2026, 7, 1)) == [("Wed 01", 1)]


async def test_rule_43_an_exemption_does_not_close_a_gap_before_it(bench: HandlerBench) -> None:
    """The reminders continue after it."""
    bench.now = at(8)
    await register(bench)
    await exempt(
        bench, date(2026, 6, 12), date(2026, 6, 15)
    )  # from Friday to Monday; Tuesday the 9th was due on the 10th
    days = [date(2026, 6, day) for day in range(9, 19)]
    assert await reminder_days(bench, *days) == [("Thu 11", 1), ("Wed 17", 3)]
    bench.now = at(18)
    await zero(bench, date(2026, 6, 9), date(2026, 6, 11))
    assert await reminder_days(bench, date(2026, 6, 18)) == [("Thu 18", 1)]  # Tuesday the 16th is owed now
    assert bench.mails[-1].facts["missing_from"] == "2026-06-16"


async def test_rule_41_an_exemption_does_not_cover_a_missed_week_of_a_veterinarian(bench: HandlerBench) -> None:
    bench.now = at(8)
    await register(bench, dispenser_kind="veterinarian")
    await exempt(bench, date(2026, 6, 15), date(2026, 6, 17))
    assert await reminder_days(bench, date(2026, 6, 18), date(2026, 6, 24)) == []
    assert await reminder_days(bench, date(2026, 6, 25)) == [("Thu 25", 1)]
    await exempt(bench, date(2026, 6, 25), date(2026, 6, 26))
    assert await reminder_days(bench, date(2026, 6, 26)) == []
    assert [one.due_on for one in await long_overdue(bench, date(2026, 7, 7))] == [date(2026, 6, 24)]


async def test_rule_42_a_closed_dispenser_must_report_the_days_before(bench: HandlerBench) -> None:
    """A new registration starts from the beginning."""
    await register(bench)
    assert await bench.send(DispenserClosed(dispenser="AB1234563", closed_on=MONDAY)) == DONE
    assert await reminder_days(bench, *from_monday(14)) == []
    bench.now = at(24)
    await register(bench)
    assert await reminder_days(bench, date(2026, 6, 26)) == []
    assert await reminder_days(bench, date(2026, 6, 29)) == [("Mon 29", 1)]


async def test_rule_42_a_closing_takes_effect_on_its_day(bench: HandlerBench) -> None:
    await register(bench)
    friday, tuesday = date(2026, 6, 26), date(2026, 6, 23)
    assert await bench.send(DispenserClosed(dispenser="AB1234563", closed_on=friday)) == DONE
    assert await bench.send(DispenserClosed(dispenser="AB1234563", closed_on=tuesday)) == DONE
    await register(bench)
    bench.now = at(22)
    await zero(bench, date(2026, 6, 16), date(2026, 6, 22))
    assert await reminder_days(bench, date(2026, 6, 24), date(2026, 6, 25)) == [("Thu 25", 1)]
    bench.now = at(26)
    assert isinstance(await bench.send(DispenserClosed(dispenser="AB1234563", closed_on=friday)), Refuse)
    await zero(bench, tuesday, tuesday)
    assert await reminder_days(bench, *from_monday(30)[8:]) == []


async def test_rule_42_a_changed_registration_does_not_close_gaps(bench: HandlerBench) -> None:
    """The reminder goes to the new address."""
    await register(bench)
    bench.now = at(22)
    await register(bench, contact_email="new@example.org")
    (notice,) = await bench.sweep(date(2026, 6, 22), "overdue_dispensers")
    assert (notice.destination, notice.facts["days_overdue"]) == ("new@example.org", 2)


async def test_messages_wait_for_the_registration_of_their_dispenser(bench: HandlerBench) -> None:
    for message in (
        DispenserClosed(dispenser="AB1234563", closed_on=MONDAY),
        DispenserExemptionDeclared(dispenser="AB1234563", exemption="sample", from_on=MONDAY),
        DispenserExemptionEnded(dispenser="AB1234563", ended_on=MONDAY),
    ):
        assert isinstance(await bench.send(message), Defer)
    await register(bench)
    assert isinstance(await bench.send(DispenserExemptionEnded(dispenser="AB1234563", ended_on=MONDAY)), Refuse)
    assert await bench.send(DispenserClosed(dispenser="AB1234563", closed_on=MONDAY)) == DONE
    assert isinstance(await bench.send(DispenserClosed(dispenser="AB1234563", closed_on=MONDAY)), Refuse)


async def test_a_number_names_one_dispenser(bench: HandlerBench) -> None:
    """A dispenser can get more numbers, but not those of another one."""
    assert await register(bench, dea=None, ncpdp=None) == Done({"dispenser": "1234567893"})
    assert await register(bench) == Done({"dispenser": "1234567893"})
    assert await register(bench, dea="AS1234563", npi=None, ncpdp=None) == Done({"dispenser": "AS1234563"})
    outcome = await register(bench, dea="AS1234563")
    assert isinstance(outcome, Refuse)
    assert outcome.code == "number_taken"
