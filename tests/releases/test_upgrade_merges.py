"""An upgrade from 0.7.0 checks its automatic merges again, without new emails or missed reviews (rule 117)."""

import pytest

from tests.helpers.databases import change, rows
from tests.releases.stores.copies import restore, settings_of, upgraded
from workers.factory import open_store
from workers.projection.projection import TreatmentsProjection

MISSED = "SELECT count(*) FROM missed_reviews WHERE patient_id IN ('{}', '{}')"
"""The number of missed reviews of two patients."""


async def merge_as_0_7_0(store, surviving_id, merged_id, decided_by, seq):
    """Merge two strangers, and store a review of the surviving one before each prescription of either."""
    decision = f"'{decided_by}', 'One person.', '2026-06-01T00:00:00.000000Z'"
    for statement in (
        f"INSERT INTO patient_aliases (patient_key, patient_id) VALUES ('{merged_id}', '{surviving_id}')",
        "INSERT INTO patient_links (act, patient_key, from_patient_id, to_patient_id, decided_by, reason, decided_at, seq) "
        f"VALUES ('merged', '{merged_id}', '{merged_id}', '{surviving_id}', {decision}, {seq})",
        "INSERT INTO patient_proposals (patient_id, other_id, evidence, text, state, found_at, decided_by, reason, decided_at, "
        f"merge_seq, is_checked) VALUES ('{surviving_id}', '{merged_id}', '[\"same identity number\"]', '', 'merged', "
        f"'2026-06-01T00:00:00.000000Z', {decision}, {seq}, 1)",
        "INSERT INTO reviews (patient_key, reviewer_id, prescriber_id, prescriber_dea, prescriber_npi, reviewed_on, reviewed_at, "
        f"seq) SELECT DISTINCT '{surviving_id}', 'doctor', 'doctor', prescriber, '', written_on, "
        "written_on || 'T15:00:00.000000Z', 1 FROM patient_records "
        f"WHERE patient_key IN ('{surviving_id}', '{merged_id}')",
        f"INSERT INTO stale_patients (patient_key, marks, since_on) VALUES ('{merged_id}', 1, '') ON CONFLICT DO NOTHING",
    ):
        await change(store, statement)


@pytest.mark.long
@pytest.mark.parametrize(
    ("decided_by", "seq", "stays_merged"), [("the system", -999, False), ("a@example.org", 999, True)]
)
async def test_only_an_unsupported_automatic_merge_is_undone(
    empty_store_url, tmp_path, monkeypatch, decided_by, seq, stays_merged
):
    told = await restore("format8", empty_store_url)
    async with open_store(settings_of(empty_store_url, tmp_path)) as store:
        query = (
            "SELECT DISTINCT patient_id FROM missed_reviews WHERE length(patient_id) = 32 "
            "AND patient_id NOT IN (SELECT patient_id FROM patient_aliases) ORDER BY 1 LIMIT 2"
        )
        (surviving_id,), (merged_id,) = await rows(store, query)
        await merge_as_0_7_0(store, surviving_id, merged_id, decided_by, seq)

    async def keep_prepared_store(_name, _url):
        return told

    monkeypatch.setattr("tests.releases.stores.copies.restore", keep_prepared_store)
    async with upgraded("format8", empty_store_url, tmp_path) as site:
        emails = await site.rows("SELECT no FROM outbox")
        projection = TreatmentsProjection(site.store, site.processor.programme, site.clock, "upgraded")
        while await projection.run_once() or not await projection.is_done():
            pass
        assert ((merged_id,) in await site.rows("SELECT patient_key FROM patient_aliases")) == stays_merged
        assert await site.rows(MISSED.format(surviving_id, merged_id)) == [(0,)]
        assert await site.rows("SELECT no FROM outbox") == emails
