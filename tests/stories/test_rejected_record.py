"""A pharmacy's record of 120 tablets is rejected, and Robin's report says so until it is corrected (rules 47, 93)."""

from datetime import UTC, datetime

from messages.dispensation import DispensationFileSubmitted
from messages.history import HistoryRequested
from tests.helpers.asap_writer import Dispensing, write_transaction
from tests.stories.patient_reports import opens, robin
from tests.stories.people import joins
from tests.stories.prescriptions import PHARMACY, ROBIN, SAM, fill, reports

BEGINS_AT = datetime(2026, 3, 2, 14, 30, tzinfo=UTC)
SMALL = fill(ROBIN, 0)  # 2 tablets of oxycodone 5 mg a day are 15 MME.
LARGE = SMALL.values | {"DSP02": "LARGE", "DSP09": "120", "DSP10": "10"}  # 12 tablets a day are 90 MME.


async def test_a_report_warns_until_the_record_is_corrected(settle):
    system = await settle(BEGINS_AT)
    code, _ = await system.site.pmp("drugs", "load", "--example")
    assert code == 0
    await joins(system, SAM)

    written_at = system.clock().astimezone(system.programme.policy.zone)
    body = write_transaction("4.2B", "FILE-1", written_at, [(PHARMACY, [SMALL, Dispensing(LARGE | {"DSP16": ""})])])
    answer = await system.portal.ask(DispensationFileSubmitted, body=body, file_name="monday.dat")
    assert answer.status == "partly_accepted"
    assert await read_report(system, "P-1") == (["records_rejected"], 15, False, "cannot_tell")

    await system.minutes_pass(5)
    await reports(system, "FILE-2", Dispensing(LARGE))
    assert await read_report(system, "P-2") == ([], 105, True, "reached")
    await system.is_in_order()


async def read_report(system, request_id):
    """Return the cautions, today's dose, whether it is complete, and its assessment."""
    request = {"requester": SAM.name, "request_id": request_id, "patient": robin("Quillfeather")}
    report = (await opens(system, HistoryRequested, message_id=request_id, is_current_patient=True, **request)).report
    (result,) = (one.result for one in report.assessments if one.rule == "daily_mme")
    return [one.code for one in report.cautions], report.summary.active_mme, report.summary.mme_is_complete, result
