"""A patient report warns of a rejected record for exactly as long as it is awaited (rules 47, 93)."""

from collections.abc import Iterable
from itertools import chain

from messages.history_report import Caution
from tests.promises.checks import Breaches
from tests.promises.diary import Record, Rejection
from tests.promises.sight import Sight
from tests.promises.world import World


async def a_report_that_lacks_a_rejected_record_says_so(world: World, sight: Sight) -> Breaches:
    """That holds for each report with the name and ZIP code that the record has, or with the fill that it should correct."""
    errors = chain.from_iterable((await sight.read_lists("open_errors")).values())
    awaited = {(error.prescription_number, error.fill_number, error.partial_fill) for error in errors}
    for report in await sight.read_reports():
        shown = world.diary.list_records(report)
        for record in world.diary.records.values():
            is_missing = record.state == "rejected" and not record.rejections and _is_named_alike(record, shown)
            is_outdated = any(_is_news(one, record) for one in record.rejections) and record in shown
            fill = record.key.prescription_number, str(record.key.fill_number), str(record.key.partial_fill)
            is_awaited = fill in awaited and world.is_recent(record.key.filled_on)
            if not (is_awaited and (is_missing or is_outdated)):
                continue
            if not _warns(report.cautions):
                yield "no caution", record.no


async def no_caution_outlives_its_cause(world: World, sight: Sight) -> Breaches:
    """A reply or report warns only while a record was rejected or its file voided, and the pharmacy still sees an error."""
    awaited = {
        error.prescription_number for errors in (await sight.read_lists("open_errors")).values() for error in errors
    }
    has_cause = any(
        record.key.prescription_number in awaited
        and (record.state in ("rejected", "unknown") or record.rejections or record.was_void_sent)
        for record in world.diary.records.values()
    )
    for name, (answer, reports) in (await sight.search_all_names()).items():
        if not has_cause and (_warns(answer.cautions or ()) or any(_warns(report.cautions) for report in reports)):
            yield "no cause", name


def _is_news(rejection: Rejection, record: Record) -> bool:
    """A new record that only omits the prescriber's NPI repeats the stored one, and causes no caution."""
    return rejection.is_revision or rejection.key != record.key or not rejection.changed_fields <= {"PRE01"}


def _is_named_alike(record: Record, others: Iterable[Record]) -> bool:
    return any((other.name, other.values["PAT16"]) == (record.name, record.values["PAT16"]) for other in others)


def _warns(cautions: Iterable[Caution]) -> bool:
    return any(caution.code == "records_rejected" for caution in cautions)


PROMISES = (a_report_that_lacks_a_rejected_record_says_so, no_caution_outlives_its_cause)
