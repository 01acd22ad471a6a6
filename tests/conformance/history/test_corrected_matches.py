"""A possible patient match lasts only as long as records support it (rules 117, 118). All people are made up."""

import pytest

from handlers.outcomes import Done
from messages.patient import PatientMergeDeclined
from store.patients import proposals
from tests.helpers.databases import rows
from tests.helpers.patient_matches import proposals as list_proposals
from tests.helpers.records import bring, record
from workers.projection.projection import TreatmentsProjection

NORA = {"first_name": "NORA", "last_name": "FENNELLY", "date_of_birth": "1961-04-09"}
MISTYPED = NORA | {"last_name": "FENELLY"}
LICENSE = {"id_qualifier": "06", "id_jurisdiction": "CT", "id": "048371926"}
STRANGER = {"first_name": "OTTO", "last_name": "BRANDT", "date_of_birth": "1990-11-23", "gender": "M"}


async def report(office, number, patient, **fields):
    """Store a record, and return the states of all proposals once the projection is idle."""
    await bring(office.store, record(number, patient=patient, **fields))
    projection = TreatmentsProjection(office.store, office.programme, lambda: office.now, "one")
    while await projection.run_once() or not await projection.is_done():
        pass
    return [state for (state,) in await rows(office.store, "SELECT state FROM patient_proposals")]


@pytest.mark.long
@pytest.mark.parametrize(("status", "patient"), [("revise", NORA), ("void", MISTYPED)])
async def test_a_match_ends_with_the_last_mistyped_record_and_returns_with_the_next(office, status, patient):
    await report(office, "1", NORA)
    await report(office, "2", MISTYPED)
    assert await report(office, "3", MISTYPED) == ["open"]
    assert await report(office, "2", patient, status=status) == ["open"]
    assert await report(office, "3", patient, status=status) == ["ended"]
    assert await report(office, "4", NORA) == ["ended"]
    assert await report(office, "5", MISTYPED) == ["open"]


async def test_a_match_ends_when_the_id_number_that_joined_two_patients_is_corrected(office):
    other = NORA | {"last_name": "QUIMBY", "address": "77 HARBOR RD", "zip": "06360"}
    await report(office, "1", NORA | LICENSE)
    assert await report(office, "2", other | LICENSE) == ["open"]
    assert await report(office, "2", other | LICENSE | {"id": "731902584"}, status="revise") == ["ended"]


@pytest.mark.parametrize(
    ("correction", "field"), [({"id": "731902584"}, "identity number"), ({"address": "77 HARBOR RD"}, "street")]
)
async def test_the_comparison_of_a_pending_match_follows_a_correction(office, correction, field):
    await report(office, "1", NORA | LICENSE)
    await report(office, "2", MISTYPED | LICENSE)
    (match,) = await list_proposals(office)
    assert f"same {field}" in match.evidence
    await report(office, "2", MISTYPED | LICENSE | correction, status="revise")
    (match,) = await list_proposals(office)
    assert [fact for fact in match.evidence if fact.endswith(field)] == [f"different {field}"]
    stored = await office.store.read(lambda tx: proposals.get(tx, match.no))
    assert f"same {field}" in stored.evidence, "Otherwise it could count as new evidence later."


async def test_a_match_ends_when_two_patients_no_longer_share_a_prescription(office):
    await report(office, "1", NORA)
    await report(office, "2", STRANGER)
    assert await report(office, "1", STRANGER, fill_number=1) == ["open"]
    assert await report(office, "2", STRANGER, status="revise", days_supply=20) == ["open"]
    assert await report(office, "1", NORA, fill_number=1, status="revise") == ["ended"]


async def test_a_user_s_choice_keeps_a_match_open_while_both_patients_have_records(office):
    await report(office, "1", NORA)
    await report(office, "2", NORA | {"first_name": "CORA", "address": "77 HARBOR RD", "zip": "06360"})
    listed = await office.ask("ADA", "Dora", "Fennelly", NORA["date_of_birth"])
    await office.choose("ADA", listed, 1, 2)
    assert await report(office, "1", NORA, status="revise", days_supply=20) == ["open"]
    assert await report(office, "1", NORA, status="void") == ["ended"]


async def test_a_declined_match_stays_declined(office):
    await report(office, "1", NORA)
    await report(office, "2", MISTYPED)
    (match,) = await office.store.read(lambda tx: proposals.load_page(tx, "open", before=2**31, limit=9))
    declined = PatientMergeDeclined(proposal=match.no, administrator="a@example.org", reason="They are cousins.")
    assert isinstance(await office.send(declined), Done)
    assert await report(office, "2", MISTYPED, status="void") == ["declined"]
    assert await report(office, "3", MISTYPED) == ["declined"]
