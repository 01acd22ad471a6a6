"""Rule 106: an imported review without a sex counts for a new patient's first fill, like one that a portal records."""

from datetime import date

import pytest

from messages.import_ import ImportedReview, ImportReviews
from messages.patient import IdentifyingFacts
from tests.helpers.databases import rows
from tests.helpers.histories import SearchOffice
from tests.helpers.people import open_account
from tests.helpers.records import know_drugs

ROBIN = ("Robin", "Example", "1980-01-01")


@pytest.mark.parametrize(
    ("reviewed_sex", "sexes_before", "sexes_after", "missed"),
    [("U", "", "F", 0), ("U", "F", "", 0), ("U", "FM", "", 2), ("M", "", "F", 1)],
)
async def test_an_imported_review_counts_for_the_only_sex_with_fills(
    store, reviewed_sex, sexes_before, sexes_after, missed
):
    await know_drugs(store)
    await open_account(store, "SAM", dea="AS1234563")
    office = SearchOffice(store)
    for sex in sexes_before:
        await office.fills(*ROBIN, filled_on=office.now.date(), patient={"gender": sex})
    patient = IdentifyingFacts(
        first_name="Robin", last_name="Example", date_of_birth=date(1980, 1, 1), gender=reviewed_sex, zip="06103"
    )
    message = ImportReviews(rows=(ImportedReview(reviewer="SAM", reviewed_at=office.now, patient=patient),))
    assert (await office.send(message)).result["refused"] == []
    stored = await rows(store, "SELECT count(*) FROM reviews")
    await office.send(message)
    assert await rows(store, "SELECT count(*) FROM reviews") == stored
    for sex in sexes_after:
        await office.fills(*ROBIN, filled_on=office.now.date(), patient={"gender": sex})
    await office.read_all()
    assert await rows(store, "SELECT count(*) FROM missed_reviews") == [(missed,)]
