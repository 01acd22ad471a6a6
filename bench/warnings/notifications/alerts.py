"""Patients at risk whose prescribers have accounts, and how often each prescriber is alerted."""

from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from datetime import date, timedelta
from functools import partial

from bench.warnings import at_risk
from bench.warnings.notifications.measures import Measure
from bench.warnings.notifications.script import FIRST_DAY, Script, Transcript
from bench.warnings.people import Census
from bench.warnings.products import BENZODIAZEPINES, HYDROCODONE, MORPHINE_ER, OXYCODONE, Packages
from bench.warnings.story import Story
from tests.helpers.people import PRESCRIBER

_THRESHOLDS = {
    "alert_daily_mme": 90,
    "alert_prescribers": 5,
    "alert_dispensers": 5,
    "alert_opioid_with_benzodiazepine": True,
}
_PATIENTS_PER_COURSE = 10
_ONE_IN = 3
"""The year also has a third of the patient benchmark's patients at risk."""
_LATE_DAYS = (0, 1, 1, 2, 3, 5, 7)


def _plan_fill_days(story: Story, months: int, late_days: Sequence[int] = _LATE_DAYS) -> list[int]:
    """Return the days of monthly fills. None is early, so that no two supplies add up."""
    days = [FIRST_DAY + story.chance.randint(5, 40)]
    while len(days) < months:
        days.append(days[-1] + 30 + story.chance.choice(late_days))
    return days


def _refill_on_time(story: Story) -> None:
    for day in _plan_fill_days(story, 8, late_days=(0,)):
        story.fill(OXYCODONE[20], 4, 30, day)


def _refill_late(story: Story) -> None:
    for day in _plan_fill_days(story, 8):
        story.fill(OXYCODONE[20], 4, 30, day)


def _refill_weeks_late(story: Story) -> None:
    for day in _plan_fill_days(story, 5, late_days=(14, 21, 29, 30)):
        story.fill(MORPHINE_ER[60], 2, 30, day)


def _refill_overlap_late(story: Story) -> None:
    for day in _plan_fill_days(story, 8):
        story.fill(HYDROCODONE[5], 3, 30, day)
        story.fill(BENZODIAZEPINES[2], 2, 30, day + 8, doctor=1, pharmacy=1)


def _refill_two_sources_late(story: Story) -> None:
    for day in _plan_fill_days(story, 8):
        story.fill(OXYCODONE[10], 4, 30, day)
        story.fill(MORPHINE_ER[30], 2, 30, day + 8, doctor=1, pharmacy=1)


def _change_prescriber(story: Story) -> None:
    for month, day in enumerate(_plan_fill_days(story, 8)):
        story.fill(OXYCODONE[20], 4, 30, day, doctor=month // 4)


def _raise_dose_by_a_quarter(story: Story) -> None:
    for month, day in enumerate(_plan_fill_days(story, 8)):
        story.fill(OXYCODONE[20], 4 if month < 4 else 5, 30, day)


def _raise_dose_by_half(story: Story) -> None:
    for month, day in enumerate(_plan_fill_days(story, 8)):
        story.fill(OXYCODONE[20], 4 if month < 4 else 6, 30, day)


def _pause_for_two_months(story: Story) -> None:
    for month, day in enumerate(_plan_fill_days(story, 8)):
        if month not in (3, 4):
            story.fill(OXYCODONE[20], 4, 30, day)


def _rise_after_a_short_peak(story: Story) -> None:
    """Add a surgeon's 60 MME/day to 90 for five days, and months later a third prescriber's 120."""
    days = _plan_fill_days(story, 8, late_days=(1,))
    for month, day in enumerate(days):
        story.fill(OXYCODONE[15], 4, 30, day)
        if month >= 5:
            story.fill(MORPHINE_ER[60], 2, 30, day - 6, doctor=2, pharmacy=1)
    story.fill(OXYCODONE[10], 4, 5, days[1] + 8, doctor=1)


def _taper(story: Story, tablets_a_day: Sequence[float] = (8, 6.5, 5, 4, 3, 2, 2)) -> None:
    for tablets, day in zip(tablets_a_day, _plan_fill_days(story, len(tablets_a_day)), strict=True):
        story.fill(OXYCODONE[30], tablets, 30, day)


def _return_after_a_taper(story: Story) -> None:
    _taper(story, (8, 6.5, 5, 4, 3, 2, 2, 8, 8))


def _refill_one_of_two_weeks_late(story: Story) -> None:
    days = _plan_fill_days(story, 9, late_days=(0,))
    for day in days:
        story.fill(MORPHINE_ER[60], 2, 30, day)
    late_days = 0
    for day in days[:5]:
        story.fill(OXYCODONE[20], 4, 30, day + late_days)
        late_days += story.chance.choice((14, 21, 29, 30))


def _use_second_opioid_as_needed(story: Story) -> None:
    """Add 120 MME/day to 90 for 15 days, every two to four months. The pharmacy sometimes enters 14 days."""
    days = _plan_fill_days(story, 9)
    for day in days:
        story.fill(MORPHINE_ER[30], 3, 30, day)
    day = days[0]
    while day < days[-1]:
        supply_days = story.chance.choice((15, 15, 14))
        story.fill(OXYCODONE[20], 60 / supply_days, supply_days, day)
        day += story.chance.randint(50, 120)


def _return_second_opioid_after_a_taper(story: Story) -> None:
    """Taper 180 MME/day through lower strengths beside a steady 90, stop it for two months, and then prescribe 180 again."""
    for strength, day in zip((30, 20, 10, 5, None, None, 30, 30), _plan_fill_days(story, 8), strict=True):
        story.fill(MORPHINE_ER[30], 3, 30, day)
        if strength:
            story.fill(OXYCODONE[strength], 4, 30, day)


def _fill_morphine_all_year(story: Story) -> int:
    """Fill 120 MME/day of morphine for eleven months, and return the first day."""
    days = _plan_fill_days(story, 11, late_days=(0,))
    for day in days:
        story.fill(MORPHINE_ER[60], 2, 30, day)
    return days[0]


def _rise_after_a_short_course(story: Story, *, doctors: tuple[int, int]) -> None:
    """Add 90 MME/day of oxycodone to 120 for up to three weeks. After a pause, add the same dose for three months."""
    course_doctor, lasting_doctor = doctors
    course_day = _fill_morphine_all_year(story) + story.chance.randint(10, 40)
    course_days = story.chance.choice((3, 5, 7, 10, 14, 21))
    story.fill(OXYCODONE[10], 6, course_days, course_day, doctor=course_doctor)
    rise_day = course_day + course_days + story.chance.randint(20, 150)
    supply_days = story.chance.choice((7, 14, 28, 30))
    strength = story.chance.choice((10, 15))
    for day in range(rise_day, rise_day + 84, supply_days):
        story.fill(OXYCODONE[strength], 60 / strength, supply_days, day, doctor=lasting_doctor, pharmacy=1)


def _fill_oxycodone_in_a_row(story: Story, day: int, supply_days: int, gaps: Sequence[int]) -> int:
    """Fill 90 MME/day once for each gap, which follows its supply. Return the day after the last gap."""
    for gap_days in gaps:
        story.fill(OXYCODONE[15], 4, supply_days, day)
        day += supply_days + gap_days
    return day


def _rise_after_a_renewed_course(story: Story) -> None:
    """Add 90 MME/day to 120 in two to four short fills, for up to six weeks. After a pause, add it for three months."""
    day = _fill_morphine_all_year(story) + story.chance.randint(10, 40)
    supply_days, fills = story.chance.choice(((5, 3), (7, 2), (7, 4), (10, 3), (14, 2), (14, 3)))
    day = _fill_oxycodone_in_a_row(story, day, supply_days, story.chance.choices((-1, 0, 0, 2), k=fills))
    day += story.chance.randint(20, 120)
    _fill_oxycodone_in_a_row(story, day, story.chance.choice((28, 30)), story.chance.choices(_LATE_DAYS, k=3))


def _rise_in_late_short_fills(story: Story) -> None:
    """Add 90 MME/day to 120 for up to two weeks. After a pause, add it in ten short fills, many of which are late."""
    day = _fill_morphine_all_year(story) + story.chance.randint(10, 40)
    day = _fill_oxycodone_in_a_row(story, day, story.chance.choice((3, 5, 7, 14)), [story.chance.randint(20, 90)])
    _fill_oxycodone_in_a_row(story, day, story.chance.choice((7, 10, 14)), story.chance.choices((0, 0, 4, 5), k=10))


def _continue_a_short_course(story: Story) -> None:
    """Add 90 MME/day to 120 for up to two weeks, and monthly from less than two weeks later. That is one rise."""
    day = _fill_morphine_all_year(story) + story.chance.randint(10, 40)
    day = _fill_oxycodone_in_a_row(story, day, story.chance.choice((3, 5, 7, 14)), [story.chance.randint(0, 13)])
    _fill_oxycodone_in_a_row(story, day, 30, story.chance.choices((0, 0, 3, 20), k=5))


def _repeat_short_courses(story: Story, *, doctors: Sequence[int]) -> None:
    """Add 90 MME/day of oxycodone to 120 now and then, each time for up to three weeks."""
    first_day = _fill_morphine_all_year(story)
    day = first_day + story.chance.randint(10, 40)
    while day < first_day + 290:
        supply_days = story.chance.choice((3, 5, 7, 10, 14, 15, 21))
        story.fill(OXYCODONE[15], 4, supply_days, day, doctor=story.chance.choice(doctors))
        day += supply_days + story.chance.randint(15, 90)


@dataclass(frozen=True)
class _Course:
    """A story in which it is known how many alerts are right."""

    name: str
    """The label in the printed figures."""
    write: Callable[[Story], None]
    """Adds the fills to a story."""
    alerts_due: int = 1
    """The number of new or changed risks, which is the number of alerts that each prescriber should get."""
    alerts_due_to_others: int | None = None
    """The number for each prescriber but the first, if it is different."""


_COURSES = (
    _Course("120 MME/day, refilled on time", _refill_on_time),
    _Course("120 MME/day, refilled up to 7 days late", _refill_late),
    _Course("120 MME/day, refilled 14 to 30 days late", _refill_weeks_late),
    _Course("opioid and benzodiazepine, refilled late", _refill_overlap_late),
    _Course("60 MME/day from each of two prescribers, refilled late", _refill_two_sources_late),
    _Course("another prescriber takes over", _change_prescriber),
    _Course("the dose rises by a quarter", _raise_dose_by_a_quarter),
    _Course("the dose rises by half", _raise_dose_by_half, alerts_due=2),
    _Course("the risk returns after two months", _pause_for_two_months, alerts_due=2),
    _Course("the dose rises months after a short peak", _rise_after_a_short_peak, alerts_due=3, alerts_due_to_others=1),
    _Course("360 MME/day, tapered to 90", _taper),
    _Course("the dose returns after a taper", _return_after_a_taper, alerts_due=2),
    _Course("one of two opioids is refilled 14 to 30 days late", _refill_one_of_two_weeks_late),
    _Course("one of two opioids is used as needed", _use_second_opioid_as_needed),
    _Course("one of two opioids returns after a taper", _return_second_opioid_after_a_taper, alerts_due=2),
    _Course(
        "a lasting rise after the prescriber's own short course",
        partial(_rise_after_a_short_course, doctors=(0, 0)),
        alerts_due=3,
    ),
    _Course(
        "a lasting rise from the prescriber of a short course",
        partial(_rise_after_a_short_course, doctors=(1, 1)),
        alerts_due=3,
        alerts_due_to_others=2,
    ),
    _Course(
        "a lasting rise from a third prescriber after a short course",
        partial(_rise_after_a_short_course, doctors=(1, 2)),
        alerts_due=3,
        alerts_due_to_others=1,
    ),
    _Course("a lasting rise after a course of several fills", _rise_after_a_renewed_course, alerts_due=3),
    _Course("a lasting rise in short fills that are often late", _rise_in_late_short_fills, alerts_due=3),
    _Course("a short course is continued within two weeks", _continue_a_short_course, alerts_due=2),
    _Course("short courses as needed, from one prescriber", partial(_repeat_short_courses, doctors=(0,)), alerts_due=2),
    _Course(
        "short courses as needed, from several prescribers",
        partial(_repeat_short_courses, doctors=(0, 1, 2)),
        alerts_due=2,
        alerts_due_to_others=1,
    ),
)


def write_alert_year(census: Census, packages: Packages) -> tuple[Script, list[Story]]:
    """Return the script of the year, and its patients. Each prescriber has one patient, so an email is about that patient."""
    plots = [(course.name, course.write) for course in _COURSES] * _PATIENTS_PER_COURSE
    for write, patients in (at_risk.OPENLY | at_risk.GAMING | at_risk.SPLIT).items():
        plots += [(write.__name__.replace("_", " "), write)] * (patients // _ONE_IN)
    script = Script(settings=_THRESHOLDS)
    stories = []
    for number, (kind, write) in enumerate(plots):
        born_on = date(1940, 1, 1) + timedelta(days=census.chance.randrange(60 * 365))
        story = Story(2 * number, census.person(born_on), census, packages, kind)
        write(story)
        stories.append(story)
        last_names = {record["prescriber"]["dea"]: record["prescriber"]["last_name"] for _, record in story.sent}
        for dea, last_name in last_names.items():
            script.add_account(dea.lower(), PRESCRIBER, last_name=last_name, dea=dea)
    script.add_fills(stories)
    script.add_daily_jobs("reviews")
    return script, stories


def measure_alerts(stories: Sequence[Story], transcript: Transcript) -> list[Measure]:
    repeated = Measure("repeated alerts to one prescriber for one unchanged risk", "0")
    delivered = Measure("alerts for a new or changed risk that reach the prescriber", "all")
    alert_counts = _count_alerts(transcript)
    courses = {course.name: course for course in _COURSES}
    for story in stories:
        if story.kind not in courses:
            continue
        course = courses[story.kind]
        for dea in story.prescribers:
            alerts_due = course.alerts_due
            if course.alerts_due_to_others is not None and dea != story.sent[0][1]["prescriber"]["dea"]:
                alerts_due = course.alerts_due_to_others
            alerts = alert_counts[dea]
            repeated.add(story.kind, max(alerts - alerts_due, 0), alerts)
            delivered.add(story.kind, min(alerts, alerts_due), alerts_due)
    return [repeated, delivered]


def compare_alerts(stories: Sequence[Story], transcript: Transcript, baseline: Transcript) -> Measure:
    still_alerted = Measure("prescribers whom the baseline alerts, and who are still alerted", "all")
    alert_counts = _count_alerts(transcript)
    baseline_counts = _count_alerts(baseline)
    for story in stories:
        for dea in story.prescribers:
            if baseline_counts[dea]:
                still_alerted.add(story.kind, alert_counts[dea] > 0)
    return still_alerted


def _count_alerts(transcript: Transcript) -> Counter[str]:
    """Return the number of alerts that the emails announced, by DEA number."""
    alert_counts = Counter[str]()
    for email in transcript.find_emails("review.alert_digest"):
        dea = email.recipient.partition("@")[0].upper()
        alert_counts[dea] += email.variables["alert_count"]
    return alert_counts
