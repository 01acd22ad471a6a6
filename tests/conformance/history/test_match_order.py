"""Possible matches with a current prescription are listed first (rule 117). All people are made up."""

import sys
from datetime import timedelta
from functools import partial

from store.patients import proposals
from tests.helpers.databases import change
from tests.helpers.records import NOW

TODAY = NOW.date()
# Each match has its weight, and the last day of supply of the patient named in it.
MATCHES = (("a", 9, "a1", -1), ("b", 6, "b2", 0), ("c", 12, None, 0), ("d", 7, "merged", 20), ("e", 6, "e1", 5))


async def list_names(store, today, page_size):
    names, before = "", sys.maxsize
    while page := await store.read(
        partial(proposals.load_ranked_page, state="open", before=before, limit=page_size, today=today)
    ):
        names += "".join(match.patient_id[0] for match in page)
        before = page[-1].no
    return names


async def test_rule_117_matches_with_a_current_prescription_come_first_on_every_page(store):
    for name, bits, treated_id, days_left in MATCHES:
        pair = {"patient": f"{name}1", "other_patient": f"{name}2"}
        await store.write(partial(proposals.propose_match, **pair, evidence=["same street"], now=NOW, bits=bits))
        if treated_id:
            day = TODAY + timedelta(days=days_left)
            await change(
                store,
                "INSERT INTO treatments (patient_id, prescriber, began_on, prescribed_on, last_filled_on, supply_ends_on, "
                "ends_on, records, is_schedule_v_only, missed) "
                f"VALUES ('{treated_id}', 'A', '', '', '', '{day}', '9999', 1, 0, '')",
            )
    await change(store, "INSERT INTO patient_aliases (patient_key, patient_id) VALUES ('d2', 'merged')")

    for page_size in (1, 2, 3, 25):
        assert await list_names(store, TODAY, page_size) == "debca"
    assert await list_names(store, TODAY + timedelta(days=30), 2) == "cadeb"
