"""A patient report has the right fills, and does not contradict itself."""

from messages.history_report import HistoryReport
from tests.promises import exceptions
from tests.promises.cast import ADMINISTRATOR, MME_PER_MG
from tests.promises.checks import Breaches
from tests.promises.diary import Key
from tests.promises.sight import Sight
from tests.promises.world import World


async def every_fill_is_found(world: World, sight: Sight) -> Breaches:
    """A search for a record's own name finds it, or the report says that there is a similar record (rules 85, 88)."""
    for record in world.diary.active_records:
        answer, reports = (await sight.search_all_names())[record.name]
        is_shown = any(Key.of(fill) == record.key for report in reports for fill in report.fills)
        if is_shown or not world.is_recent(record.key.filled_on):
            continue
        report = answer.report
        if not report or not (report.patient.similar if report.patient else answer.persons):
            yield "not mentioned", record.no
            continue
        is_same_person = {shown.form.patient for shown in world.diary.list_records(report)} == {record.form.patient}
        if is_same_person and not world.diary.has_patient_decision and not _warns_of_similar_persons(report):
            yield "no caution", record.no


async def only_current_fills_are_shown(world: World, sight: Sight) -> Breaches:
    """A report shows the latest version of each active record once, and no other record (rules 48, 49, 89)."""
    for report in await sight.read_reports():
        if len(set(map(Key.of, report.fills))) < len(report.fills):
            yield "shown twice", report.patient.last_name
        for fill in report.fills:
            record = world.diary.find_record(fill)
            if record.state in ("voided", "rejected"):
                yield record.state, record.no
            elif record.state == "active" and (Key.of(fill), fill.days_supply) != (record.key, record.form.days):
                yield "outdated", record.no


async def the_assessments_agree(world: World, sight: Sight) -> Breaches:
    """They agree with the indicators and the summary, and incomplete data never rules a risk out (rules 85, 92, 93)."""
    for report in await sight.read_reports():
        reached_rules = {indicator.rule for indicator in report.indicators or ()}
        for assessment in report.assessments or ():
            if (assessment.result == "reached") != (assessment.rule in reached_rules):
                yield "with the indicators", assessment
            if assessment.result == "not_reached" and (not assessment.is_complete or _warns_of_similar_persons(report)):
                yield "ruled out", assessment
            if assessment.rule == "daily_mme" and assessment.highest + 0.5 < (report.summary.active_mme or 0):
                yield "with today's dose", assessment


async def a_fill_has_one_dose(world: World, sight: Sight) -> Breaches:
    """An opioid's milligrams and its MME describe the same daily amount (rule 93)."""
    for report in await sight.read_reports():
        for fill in report.fills:
            for dose in (fill.daily_doses or ()) if fill.mme_per_day else ():
                if abs(dose.amount * MME_PER_MG[dose.ingredient] - fill.mme_per_day) > 0.5:
                    yield "two doses", (dose, fill.mme_per_day)


async def nobody_counts_twice(world: World, sight: Sight) -> Breaches:
    """The summary counts a prescriber once, whichever of their numbers the records have (rules 21, 93)."""
    for report in await sight.read_reports():
        records = world.diary.list_records(report)
        prescribers = {record.form.prescriber for record in records}
        if all(map(world.diary.is_attributed, records)) and report.summary.prescribers > len(prescribers):
            yield "a prescriber", report.summary
        if report.summary.pharmacies > exceptions.count_pharmacy_numbers(records):
            yield "a pharmacy", report.summary


async def a_report_reopens_unchanged(world: World, sight: Sight) -> Breaches:
    """Rule 112."""
    account_ids = {account.account_id for account in world.diary.active_accounts.values()}
    searches = [search for search in world.diary.searches if search.answer.report and search.account_id in account_ids]
    for search in searches[:2]:
        report = search.answer.report
        with world.fork():
            answer = await world.request(
                "history.report_reopened", requester=search.account_id, request_id=search.answer.request_id,
                report_id=report.report_id, reason="For the chart.",
            )  # fmt: skip
        if not answer or answer.report != report:
            yield "changed", search.day


async def the_access_log_is_complete(world: World, sight: Sight) -> Breaches:
    """Whoever was shown a fill is in the access log of the patient who has it now (rules 104, 119)."""
    searches = [search for search in world.diary.searches if world.is_recent(search.day)]
    for name in sorted({world.diary.records[shown.no].name for search in searches for shown in search.shown}):
        with world.fork():
            answer = await world.search(ADMINISTRATOR, name, reason="An audit.")
            reports = await world.read_reports(ADMINISTRATOR, answer)
        for report in reports:
            logged_days = {access.at.date() for access in report.access or () if access.role != "Admin"}
            for record in world.diary.list_records(report):
                days = {search.day for search in searches if search.has_shown(record)}
                if days - logged_days and not exceptions.may_have_lost_its_past([record]):
                    yield "not logged", (record.no, days - logged_days)


def _warns_of_similar_persons(report: HistoryReport) -> bool:
    return any(caution.code == "similar_persons" for caution in report.cautions)


PROMISES = (
    every_fill_is_found,
    only_current_fills_are_shown,
    the_assessments_agree,
    a_fill_has_one_dose,
    nobody_counts_twice,
    a_report_reopens_unchanged,
    the_access_log_is_complete,
)
