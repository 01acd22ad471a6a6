"""Rules 24 and 110: A search that we have delayed is not held against its user."""

from datetime import timedelta

import pytest

from store.registration import agencies
from tests.helpers.databases import rows
from tests.helpers.people import OFFICER, open_account


@pytest.mark.parametrize(("delay_seconds", "code", "complaint_count"), [(30, "no_active_case", 1), (31, "too_old", 0)])
async def test_only_prompt_searches_without_a_case_open_a_complaint(office, delay_seconds, code, complaint_count):
    await open_account(office.store, "KIM", OFFICER)
    await office.store.write(
        lambda tx: agencies.record_training(tx, "KIM", trained_on=office.now.date(), by="a@example.org", now=office.now)
    )
    envelope = {"sent_at": office.now - timedelta(seconds=delay_seconds)}
    for _ in range(3):
        refusal = await office.refused("KIM", "Robin", "Example", "1980-01-31", case_number="C-1", envelope=envelope)
        assert refusal.code == code
    assert len(await rows(office.store, "SELECT no FROM conduct_cases")) == complaint_count
