"""Rule 107: each imported review is a search of its own, whatever else its batch has."""

from datetime import date

import pytest

from messages.import_ import ImportedReview, ImportReviews
from messages.patient import IdentifyingFacts
from store.operations import retention
from tests.conformance.examples import claim_message, received_message
from tests.helpers.databases import change, repeat_data_migration, rows
from tests.helpers.histories import SearchOffice
from tests.helpers.people import open_account
from tests.helpers.records import NOW, know_drugs

pytestmark = pytest.mark.long

BORN_ON = "1943-08-19"
BETH, ELIZABETH = ((first, "Marchbanks", BORN_ON) for first in ("Beth", "Elizabeth"))
MARIA, MARIE, MISTYPED = ((first, "Tansy", BORN_ON) for first in ("Maria", "Marie", "Mraia"))
KATHERINE, KATHRINE = ((first, "Okafor", "1961-02-07") for first in ("Katherine", "Kathrine"))


@pytest.fixture
async def office(store):
    await know_drugs(store)
    await open_account(store, "SAM", dea="AS1234563")
    return SearchOffice(store)


async def import_and_prescribe(office, *, reviewed, treated, sex="F"):
    """Return the number of missed reviews, after all patients were recounted together."""
    patients = [
        IdentifyingFacts(
            first_name=first, last_name=last, date_of_birth=date.fromisoformat(born_on), gender=sex, zip="06103"
        )
        for first, last, born_on in reviewed
    ]
    reviews = tuple(ImportedReview(reviewer="SAM", reviewed_at=NOW, patient=patient) for patient in patients)
    await office.send(ImportReviews(rows=reviews))
    for patient in treated:
        await office.fills(*patient, filled_on=NOW.date())
    await office.read_all()
    return await office.count("missed_reviews")


async def test_a_review_of_another_patient_takes_no_excuse_away(office):
    reviewed, treated = [ELIZABETH, KATHERINE], [BETH, KATHERINE, KATHRINE]
    assert await import_and_prescribe(office, reviewed=reviewed, treated=treated) == 0


@pytest.mark.parametrize("sex", ["F", "U"])
@pytest.mark.parametrize(("reviewed", "missed"), [([MARIE], 1), ([MARIE, MISTYPED], 0)])
async def test_a_review_of_a_twin_neither_excuses_nor_takes_an_excuse_away(office, reviewed, missed, sex):
    assert await import_and_prescribe(office, reviewed=reviewed, treated=[MARIA, MARIE], sex=sex) == missed


@pytest.mark.parametrize("is_import_old", [False, True])
async def test_the_upgrade_removes_a_false_missed_review(office, monkeypatch, is_import_old):
    with monkeypatch.context() as patch:
        patch.setattr("handlers.reviews.excuses._Evidence.excuses", lambda *_: False)
        reviewed, treated = [ELIZABETH, KATHERINE], [BETH, KATHERINE, KATHRINE]
        assert await import_and_prescribe(office, reviewed=reviewed, treated=treated) > 0
    if is_import_old:
        await claim_message(office.store, received_message())  # The newest message always stays.
        await change(office.store, "DELETE FROM outbox")
        await office.store.write(lambda tx: retention.delete_messages(tx, NOW.replace(year=2099), page=100))
        assert await rows(office.store, "SELECT 1 FROM inbox WHERE kind = 'import.reviews'") == []
    await repeat_data_migration(office.store, "2050_imported_excuses")
    await office.read_all()
    assert await office.count("missed_reviews") == 0
