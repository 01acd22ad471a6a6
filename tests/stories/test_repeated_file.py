"""A pharmacy's software sends a file a second time, under a new number.

Robin and Jules have one fill each. The pharmacy reports a second one for Robin, revises it to Jules, and voids it. Jules's real
second fill is in the same file. After the repetition, Robin still has one fill, and only Jules needs a review (rules 49, 55).
"""

import json
from datetime import UTC, datetime, timedelta

from messages.history import HistoryRequested
from tests.helpers.asap_writer import Dispensing
from tests.stories.patient_reports import fills_of, opens, robin
from tests.stories.people import joins
from tests.stories.prescriptions import BEGAN_ON, JULES, ROBIN, SAM, fill, reports

PHARMACY = "reports@pharmacy.example.org"


async def test_a_repeated_file_brings_back_no_voided_fill(settle_on_postgres):
    system = await settle_on_postgres(
        datetime(2026, 3, 2, 14, 30, tzinfo=UTC), PMP_SUBMITTERS=json.dumps({"*": PHARMACY})
    )
    assert (await system.site.pmp("drugs", "load", "--example"))[0] == 0
    await joins(system, SAM)
    await reports(system, "FIRST", fill(ROBIN, 0), fill(JULES, 0))
    await system.day_comes(BEGAN_ON + timedelta(days=56))
    mistake = fill(ROBIN, 2)
    corrections = [Dispensing({**mistake.values, "PAT08": JULES, "DSP01": status}) for status in ("01", "02")]
    for transaction in ("SECOND", "AGAIN"):
        await reports(system, transaction, mistake, *corrections, fill(JULES, 2))
    assert "All 4 records accepted – AGAIN.dat" in (await system.reads(PHARMACY))[-1].subject

    await system.day_comes(BEGAN_ON + timedelta(days=77))
    assert any("1 PMP review due" in mail.subject + mail.text for mail in await system.reads(SAM.email))
    assert [due.patient.first_name for due in await system.portal.reads("reviews_due", reader=SAM.name)] == [JULES]
    request = {"request_id": "one", "requester": SAM.name, "is_current_patient": True, "patient": robin("Quillfeather")}
    assert fills_of(await opens(system, HistoryRequested, message_id="one", **request)) == ["ROBIN0"]
    await system.is_in_order()
