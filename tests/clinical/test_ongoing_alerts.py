"""A prescriber is emailed once about an ongoing risk, and again when it changes (rule 29). All people are made up."""

from datetime import timedelta

import pytest

from frontends.patient_report.page import report_summary
from messages.answer_sealing import make_key, open_sealed, public_part
from messages.list import ListPage, ListRequested
from messages.patient import PatientMerged
from messages.values.date_display import format_date
from tests.clinical import products as p
from tests.clinical.clinic import day
from tests.clinical.reading import MME, OVERLAP
from tests.helpers.databases import rows
from tests.helpers.people import open_account
from tests.helpers.records import NOW
from tests.unit.handlers.bench import HandlerBench

pytestmark = pytest.mark.asyncio(loop_scope="module")


class Practice:
    """Prescribers with accounts, who read their email on the morning after each fill."""

    def __init__(self, clinic):
        self.clinic = clinic
        self._prescribers_by_address = {}

    async def register(self, *prescribers):
        for prescriber in prescribers:
            name = f"ongoing{self.clinic.no}x{prescriber}"
            await open_account(self.clinic.office.store, name, dea=self.clinic._dea(prescriber))
            self._prescribers_by_address[f"{name}@example.org"] = prescriber

    async def fill(self, ndc, quantity, days, on, *, reported_on=None, **fields):
        """Report a fill on its day, and return the number of alerts in each prescriber's next email."""
        today = on if reported_on is None else reported_on
        self.clinic.office.now = NOW + timedelta(days=today)
        await self.clinic.fill(ndc, quantity, days, on, **fields)
        return await self.read_emails(today + 1)

    async def read_emails(self, on):
        await self.clinic.alerted()
        bench = HandlerBench(self.clinic.office.store, self.clinic.office.programme)
        counts = {}
        for email in await bench.sweep(day(on), "clinical_alerts"):
            if email.destination in self._prescribers_by_address:
                counts[self._prescribers_by_address[email.destination]] = email.facts["alert_count"]
        return counts

    async def list_alerts(self):
        key = make_key()
        fields = {"list": "alerts", "reader": f"ongoing{self.clinic.no}x0", "answer_key": public_part(key)}
        outcome = await self.clinic.office.send(ListRequested.model_validate(fields))
        return ListPage.model_validate_json(open_sealed(outcome.result["sealed"], key)).items

    async def read_report(self):
        self.clinic.office.now = NOW
        answer = await self.clinic.office.ask(
            f"ongoing{self.clinic.no}x0",
            self.clinic.patient["first_name"],
            self.clinic.patient["last_name"],
            self.clinic.patient["date_of_birth"],
        )
        return answer.report


@pytest.fixture
def practice(clinic):
    return Practice(clinic)


async def test_a_refill_that_is_a_day_late_each_month_causes_one_alert_and_one_earlier_line(practice):
    await practice.register(0)
    emails = []
    for on in range(-170, 0, 31):
        emails.append(await practice.fill(p.MORPHINE_ER_60, 60, 30, on, reported_on=on + 1))  # 120 MME
    assert emails == [{0: 1}, {}, {}, {}, {}, {}]
    report = await practice.read_report()
    assert [indicator.rule for indicator in report.indicators] == [MME] * 6
    summary = " ".join(report_summary(report).split())
    assert summary.count("Past warning") == 1
    assert "on 150 days from December 27, 2025 to May 29" in summary
    assert "since May 31" in summary
    listed = await practice.list_alerts()
    assert [(alert.rule, alert.raised_on) for alert in listed] == [(MME, day(-170))]


async def test_an_overlap_with_short_and_long_gaps_has_one_earlier_line(practice):
    await practice.register(0)
    await practice.fill(p.CLONAZEPAM_1, 180, 180, -200)
    emails = [await practice.fill(p.OXYCODONE_5, 10, 10, on) for on in (-190, -170, -100, -80)]
    assert emails == [{0: 1}, {}, {0: 1}, {}]
    report = await practice.read_report()
    assert [indicator.rule for indicator in report.indicators] == [OVERLAP] * 4
    summary = " ".join(report_summary(report).split())
    assert summary.count("Past warning") == 1
    assert "on 40 days from December 7, 2025 to April 5, in 2 periods (most recently March 7 – April 5)" in summary


@pytest.mark.parametrize(("gap_days", "emails"), [(30, {}), (31, {0: 1})])
async def test_only_a_gap_of_more_than_30_days_ends_an_alert(practice, gap_days, emails):
    await practice.register(0)
    assert await practice.fill(p.MORPHINE_ER_60, 60, 30, -100) == {0: 1}
    assert await practice.fill(p.MORPHINE_ER_60, 60, 30, -70 + gap_days) == emails


async def test_late_refills_below_the_threshold_cause_no_email(practice):
    await practice.register(0)
    assert [await practice.fill(p.MORPHINE_ER_30, 60, 30, on) for on in (-70, -39, -8)] == [{}, {}, {}]  # 60 MME


@pytest.mark.parametrize("second_on", [-70, -65], ids=["without a gap", "after a gap"])
async def test_a_prescriber_who_takes_over_is_notified_once(practice, second_on):
    await practice.register(0, 1)
    assert await practice.fill(p.MORPHINE_ER_60, 60, 30, -100) == {0: 1}
    assert await practice.fill(p.MORPHINE_ER_60, 60, 30, second_on, prescriber=1) == {1: 1}
    assert await practice.fill(p.MORPHINE_ER_60, 60, 30, -33) == {}
    assert await practice.fill(p.MORPHINE_ER_60, 60, 30, -2, prescriber=1) == {}


async def test_all_prescribers_are_notified_again_when_the_dose_has_risen_by_half(practice):
    await practice.register(0, 1, 2)
    assert await practice.fill(p.MORPHINE_ER_60, 180, 90, -80) == {0: 1}  # 120 MME
    assert await practice.fill(p.OXYCODONE_10, 236, 60, -60, prescriber=1) == {1: 1}  # 120 + 59
    assert await practice.fill(p.HYDROCODONE_5_ACETAMINOPHEN, 6, 30, -40, prescriber=2) == {0: 1, 1: 1, 2: 1}  # 180
    assert await practice.fill(p.HYDROCODONE_5_ACETAMINOPHEN, 6, 30, -8, prescriber=2) == {}  # 179, then 180 again


async def test_a_slow_rise_is_measured_from_the_last_notification(practice):
    await practice.register(0)
    tablets_by_day = {-150: 100, -119: 125, -88: 150, -57: 200, -26: 225}  # One tablet in 30 days is 1 MME.
    emails = [await practice.fill(p.MORPHINE_ER_30, tablets, 30, on) for on, tablets in tablets_by_day.items()]
    assert emails == [{0: 1}, {}, {0: 1}, {}, {0: 1}]


async def test_an_earlier_peak_does_not_silence_a_later_rise(practice):
    await practice.register(0, 1, 2)
    fills = [(on, p.MORPHINE_ER_30, 90, 30, 0) for on in range(-219, 0, 31)]  # 90 MME
    fills += [(-180, p.OXYCODONE_10, 20, 5, 1)]  # 90 + 60
    fills += [(on, p.MORPHINE_ER_60, 60, 30, 2) for on in (-70, -39, -8)]  # 90 + 120
    emails = {}
    for on, ndc, tablets, days, prescriber in sorted(fills):
        if counts := await practice.fill(ndc, tablets, days, on, prescriber=prescriber):
            emails[on] = counts
    assert emails == {-219: {0: 1}, -180: {0: 1, 1: 1}, -70: {0: 1, 2: 1}}
    assert {alert.raised_on for alert in await practice.list_alerts()} >= {day(-70)}


async def test_a_taper_sends_nothing_and_the_return_to_the_first_dose_is_a_rise(practice):
    await practice.register(0)
    tablets_by_day = dict(zip(range(-250, 0, 31), (360, 300, 240, 180, 135, 90, 90, 360, 360), strict=True))
    emails = [await practice.fill(p.MORPHINE_ER_30, tablets, 30, on) for on, tablets in tablets_by_day.items()]
    assert emails == [{0: 1}, {}, {}, {}, {}, {}, {}, {0: 1}, {}]


@pytest.mark.parametrize(
    ("mme", "later_mme", "is_news"), [(45, 120, True), (45, 75, False), (120, 150, False), (120, 180, True)]
)
async def test_the_report_mentions_the_coming_dose_of_an_alert(practice, mme, later_mme, is_news):
    await practice.register(0)
    await practice.fill(p.MORPHINE_ER_30, mme, 30, -24)
    assert bool(await practice.fill(p.MORPHINE_ER_30, later_mme, 30, 0)) == is_news
    summary = " ".join(report_summary(await practice.read_report()).split())
    assert (f"to {later_mme} MME on {format_date(day(6))}" in summary) == is_news
    assert ("Dose increase" in summary, "Missing data" in summary) == (is_news, False)


async def test_each_rise_after_a_taper_is_emailed(practice):
    await practice.register(0)
    mme_by_day = dict(zip(range(-160, 0, 31), (360, 90, 135, 210, 210, 330), strict=True))
    emails = [await practice.fill(p.MORPHINE_ER_30, mme, 30, on) for on, mme in mme_by_day.items()]
    assert emails == [{0: 1}, {}, {0: 1}, {0: 1}, {}, {0: 1}]


@pytest.mark.parametrize(
    ("lower_mme", "days", "later_mme", "emails"),
    [(120, 14, 180, {0: 1}), (120, 13, 240, {}), (120, 14, 179, {}), (60, 14, 90, {0: 1})],
)
async def test_a_lower_dose_becomes_the_baseline_after_14_days(practice, lower_mme, days, later_mme, emails):
    await practice.register(0)
    assert await practice.fill(p.MORPHINE_ER_30, 240, 30, -60) == {0: 1}
    assert await practice.fill(p.MORPHINE_ER_30, lower_mme * days // 30, days, -30) == {}
    assert await practice.fill(p.MORPHINE_ER_30, later_mme, 30, -30 + days) == emails


@pytest.mark.parametrize(
    ("days_late", "tablets", "days", "emails"),
    [(30, 240, 30, {}), (130, 240, 30, {}), (16, 240, 28, {}), (40, 263, 30, {}), (40, 264, 30, {0: 1})],
)
async def test_a_drugs_return_at_about_its_earlier_dose_is_not_a_rise(practice, days_late, tablets, days, emails):
    await practice.register(0)
    for on in (-170, -80):
        await practice.clinic.fill(p.MORPHINE_ER_60, 180, 90, on)  # 120 MME
    assert await practice.fill(p.OXYCODONE_10, 240, 30, -170) == {0: 1}  # 120 + 120
    assert await practice.fill(p.OXYCODONE_10, tablets, days, -140 + days_late) == emails  # 264 tablets are 10% more


async def test_a_prescription_that_is_used_as_needed_is_emailed_once(practice):
    await practice.register(0)
    fills = [(on, p.MORPHINE_ER_30, 90, 30, 0) for on in range(-180, 0, 30)]  # 90 MME
    fills += [(on, p.OXYCODONE_10, 120, 15, 0) for on in (-180, -125, -70, -15)]  # 90 + 120
    fills += [(-107, p.OXYCODONE_5, 6, 3, 1)]  # A dentist adds 15.
    emails = [
        await practice.fill(ndc, tablets, days, on, prescriber=by) for on, ndc, tablets, days, by in sorted(fills)
    ]
    assert [counts for counts in emails[2:] if counts] == []


async def _add_oxycodone_to_morphine(practice, oxycodone_fills):
    """Add 90 MME of oxycodone to 120 MME of morphine. Return the emails by day, for fills of (day, days, prescriber)."""
    await practice.register(0, 1, 2)
    fills = [(on, p.MORPHINE_ER_60, 180, 90, 0) for on in (-260, -170, -80)]
    fills += [(on, p.OXYCODONE_15, 4 * days, days, prescriber) for on, days, prescriber in oxycodone_fills]
    emails = {}
    for on, ndc, tablets, days, prescriber in sorted(fills):
        if counts := await practice.fill(ndc, tablets, days, on, prescriber=prescriber):
            emails[on] = counts
    return emails


@pytest.mark.parametrize(
    ("course_days", "supply_days", "prescriber", "emailed_on"),
    [(5, 28, 2, -70), (5, 28, 1, -70), (5, 30, 0, -70), (5, 7, 2, -49), (14, 28, 2, -42), (27, 30, 1, -40)],
)
async def test_a_short_course_does_not_hide_a_lasting_rise(practice, course_days, supply_days, prescriber, emailed_on):
    lasting = [(on, supply_days, prescriber) for on in range(-70, -5, supply_days)]
    emails = await _add_oxycodone_to_morphine(practice, [(-200, course_days, 1), *lasting])
    assert [on for on, counts in emails.items() if 0 in counts] == [-260, -200, emailed_on]
    assert sum(counts.get(2, 0) for counts in emails.values()) == (prescriber == 2)


def _list_fills(days, *fill_days):
    return [(on - 240, days, 0) for on in fill_days]


@pytest.mark.parametrize(
    ("course", "lasting", "emailed_on"),
    [
        (_list_fills(7, 10, 15, 20, 25), _list_fills(30, 70, 100, 130), [100]),
        (_list_fills(14, 10, 24), _list_fills(30, 70, 100, 130), [100]),
        (_list_fills(11, 10, 21, 32, 43, 54), _list_fills(28, 90, 118, 146), [118]),
        (_list_fills(14, 10, 24, 38, 52), _list_fills(28, 90, 118, 146), []),
        (_list_fills(5, 10), _list_fills(7, 40, 47, 54, 65, 72, 79, 90, 97, 104), [65]),
        (_list_fills(5, 10), _list_fills(7, 40, 51, 62, 75, 86), [75]),
        (_list_fills(5, 10), _list_fills(7, 40, 52, 64, 76, 88), []),
        (_list_fills(5, 10), _list_fills(30, 29, 59), [29]),
        (_list_fills(5, 10), _list_fills(30, 28, 58), []),
        (_list_fills(14, 10, 24), _list_fills(14, 70, 98, 112, 126, 140, 154), [140]),
        (_list_fills(5, 10), _list_fills(7, 40, 47, 54, 61) + _list_fills(7, 90, 97, 104, 111), [61]),
        (_list_fills(30, 10), _list_fills(30, 60, 90, 120), []),
    ],
    ids=[
        "after overlapping weekly fills",
        "after two 14-day fills",
        "after a course of 55 days",
        "after eight weeks, which were lasting already",
        "weekly fills that are sometimes late",
        "28 of 42 days",
        "27 of 42 days",
        "after a pause of 14 days",
        "after 13 days, which continue the rise that was emailed",
        "with a pause at its start",
        "another four weeks later on",
        "a monthly drug whose first refill is late",
    ],
)
async def test_a_lasting_rise_is_judged_by_the_days_that_it_covers(practice, course, lasting, emailed_on):
    emails = await _add_oxycodone_to_morphine(practice, [*course, *lasting])
    assert [on + 240 for on in emails if on >= lasting[0][0]] == emailed_on


@pytest.mark.parametrize(
    "later_fills",
    [
        [(-150, 5, 0), (-100, 15, 1), (-50, 27, 0)],
        [(on, 7, 0) for on in range(-150, -60, 18)],
    ],
    ids=["of varied lengths", "every few weeks"],
)
async def test_short_supplies_that_are_used_as_needed_are_emailed_once(practice, later_fills):
    emails = await _add_oxycodone_to_morphine(practice, [(-200, 5, 0), *later_fills])
    assert [on for on, counts in emails.items() if 0 in counts] == [-260, -200]


async def test_a_lasting_drug_that_resumes_after_a_pause_is_not_a_rise(practice):
    emails = await _add_oxycodone_to_morphine(practice, [(on, 28, 0) for on in (-200, -100, -72, -44, -16)])
    assert list(emails) == [-260, -200]


@pytest.mark.parametrize(
    ("ndc", "tablets"), [(p.OXYCODONE_30, 20), (p.OXYCODONE_5, 120), (p.HYDROCODONE_5_ACETAMINOPHEN, 180)]
)
async def test_a_return_to_the_dose_before_a_taper_is_a_rise(practice, ndc, tablets):
    await practice.register(0)
    await practice.clinic.fill(p.MORPHINE_ER_30, 270, 90, -80)  # 90 MME
    assert await practice.fill(p.OXYCODONE_30, 120, 30, -80) == {0: 1}  # 90 + 180
    assert await practice.fill(ndc, tablets, 30, -50) == {}  # 90 + 30
    assert await practice.fill(p.OXYCODONE_30, 120, 30, -20) == {0: 1}


async def test_a_second_prescription_at_the_tapered_dose_is_a_rise(practice):
    await practice.register(0)
    assert await practice.fill(p.MORPHINE_ER_30, 360, 30, -100) == {0: 1}
    assert await practice.fill(p.MORPHINE_ER_30, 270, 90, -70) == {}  # 90 MME
    assert await practice.fill(p.MORPHINE_ER_30, 90, 30, -20, prescriber=1) == {0: 1}  # 90 + 90


async def test_a_prescriber_who_took_over_at_the_lower_dose_is_told_of_the_rise_once(practice):
    await practice.register(0, 1)
    rise = {"prescription_number": "rise", "prescriber": 1}
    assert await practice.fill(p.MORPHINE_ER_30, 360, 30, -100) == {0: 1}
    assert await practice.fill(p.MORPHINE_ER_30, 90, 30, -70, prescriber=1) == {1: 1}
    assert await practice.fill(p.MORPHINE_ER_30, 180, 30, -40, **rise) == {1: 1}
    assert await practice.fill(p.MORPHINE_ER_30, 180, 30, -10, prescriber=1) == {}
    assert await practice.fill(p.MORPHINE_ER_30, 180, 30, -40, reported_on=-5, status="void", **rise) == {}


async def test_days_with_an_unknown_dose_do_not_lower_the_baseline(practice):
    await practice.register(0)
    await practice.clinic.fill(p.MORPHINE_ER_60, 180, 90, -80)  # 120 MME
    assert await practice.fill(p.OXYCODONE_10, 240, 30, -80) == {0: 1}  # 120 + 120
    assert await practice.fill(p.OXYCODONE_10, 1, 999, -50) == {}
    assert await practice.fill(p.OXYCODONE_10, 240, 30, -20) == {}


async def test_after_a_correction_has_lowered_the_dose_a_rise_is_measured_from_the_corrected_dose(practice):
    await practice.register(0)
    record = {"prescription_number": "mistyped"}
    assert await practice.fill(p.MORPHINE_ER_60, 120, 15, -10, **record) == {0: 1}  # 480 MME
    assert await practice.fill(p.MORPHINE_ER_60, 120, 60, -10, reported_on=-8, status="revise", **record) == {}  # 120
    assert await practice.fill(p.OXYCODONE_10, 120, 30, -5) == {0: 1}  # 120 + 60


async def test_a_second_fill_of_the_same_day_that_is_reported_later_is_a_rise(practice):
    await practice.register(0)
    assert await practice.fill(p.MORPHINE_ER_60, 60, 30, -10) == {0: 1}
    assert await practice.fill(p.OXYCODONE_10, 120, 30, -10, reported_on=-7) == {0: 1}  # 120 + 60


async def test_a_corrected_days_supply_that_confirms_the_dose_is_emailed_again(practice):
    await practice.register(0)
    record = {"prescription_number": "confirmed"}
    assert await practice.fill(p.OXYCODONE_15, 180, 300, -10, **record) == {0: 1}
    assert await practice.fill(p.OXYCODONE_15, 180, 30, -10, reported_on=-8, status="revise", **record) == {0: 1}
    assert await practice.fill(p.OXYCODONE_15, 180, 300, -10, reported_on=-6, status="revise", **record) == {}
    assert await practice.fill(p.OXYCODONE_15, 180, 30, -10, reported_on=-4, status="revise", **record) == {}


@pytest.mark.parametrize(("corrected_days", "is_viewed"), [(30, False), (290, True)])
async def test_a_correction_on_the_day_of_a_view_reopens_an_alert_only_with_news(practice, corrected_days, is_viewed):
    await practice.register(0)
    record = {"prescription_number": f"viewed{corrected_days}"}
    await practice.clinic.fill(p.OXYCODONE_15, 180, 300, 0, **record)
    await practice.clinic.alerted()
    await practice.read_report()
    await practice.fill(p.OXYCODONE_15, 180, corrected_days, 0, status="revise", **record)
    assert [alert.is_viewed for alert in await practice.list_alerts()] == [is_viewed]


@pytest.mark.parametrize("was_emailed", [True, False])
async def test_an_alert_that_was_viewed_before_the_real_risk_is_emailed_once(practice, was_emailed):
    await practice.register(0)
    wrong = {"prescription_number": f"wrong{was_emailed}"}
    await practice.clinic.fill(p.MORPHINE_ER_60, 60, 30, 0, **wrong)
    await practice.clinic.alerted()
    if not was_emailed:
        await practice.read_report()
    assert await practice.read_emails(1) == ({0: 1} if was_emailed else {})
    assert await practice.fill(p.MORPHINE_ER_60, 60, 30, 28) == {}
    emails = await practice.fill(p.MORPHINE_ER_60, 60, 30, 0, reported_on=29, status="void", **wrong)
    assert emails == ({} if was_emailed else {0: 1})


async def test_a_late_record_and_a_void_that_move_the_first_day_send_nothing_again(practice):
    await practice.register(0)
    earlier = {"prescription_number": "earlier"}
    assert await practice.fill(p.MORPHINE_ER_60, 60, 30, -20) == {0: 1}
    assert await practice.fill(p.MORPHINE_ER_60, 60, 30, -55, reported_on=-15, **earlier) == {}
    assert await practice.fill(p.MORPHINE_ER_60, 60, 30, -55, reported_on=-5, status="void", **earlier) == {}


async def test_a_merge_neither_sends_nor_reopens_a_certain_alert(practice):
    await practice.register(0)
    assert await practice.fill(p.MORPHINE_ER_60, 60, 30, -20) == {0: 1}
    married = {"last_name": "Quillwort", "first_name": "Ada", "address": "9 Other St", "zip": "06360"}
    assert await practice.fill(p.GABAPENTIN_300, 30, 30, -19, patient=married, prescription_number="married") == {}
    await practice.read_report()
    office = practice.clinic.office
    keys = f"SELECT patient_key FROM patient_records WHERE prescriber = '{practice.clinic._dea(0)}' ORDER BY filled_on"
    (alerted_id,), (married_id,) = await rows(office.store, keys)
    office.now = NOW - timedelta(days=10)
    decision = {"administrator": "a@example.org", "reason": "The pharmacies were asked."}
    await office.send(PatientMerged(patient_id=married_id, same_as=(alerted_id,), **decision))
    assert await practice.read_emails(-9) == {}
    assert await rows(office.store, f"SELECT rule FROM clinical_alerts WHERE patient_id = '{married_id}'") == [(MME,)]
    assert [alert.is_viewed for alert in await practice.list_alerts()] == [True]


async def test_a_prescriber_who_registers_during_an_alert_is_notified_after_the_next_fill(practice):
    assert await practice.fill(p.MORPHINE_ER_60, 60, 30, -70) == {}
    await practice.register(0)
    assert await practice.fill(p.MORPHINE_ER_60, 60, 30, -39) == {0: 1}
    assert await practice.fill(p.MORPHINE_ER_60, 60, 30, -8) == {}


async def test_an_alert_that_began_long_before_it_was_found_is_emailed_once(practice):
    await practice.register(0)
    for on, tablets in {-170: 60, -139: 60, -108: 60, -77: 90, -46: 90, -15: 90}.items():
        await practice.clinic.fill(p.MORPHINE_ER_60, tablets, 30, on)
    assert await practice.read_emails(1) == {0: 1}


async def test_the_alert_after_a_dose_rise_says_so(practice):
    await practice.register(0)
    await practice.fill(p.MORPHINE_ER_60, 20, 10, -20)
    await practice.fill(p.MORPHINE_ER_60, 40, 10, -10)
    assert [alert.is_higher_dose for alert in await practice.list_alerts()] == [True, False]
