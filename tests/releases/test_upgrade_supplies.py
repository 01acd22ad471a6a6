"""After an upgrade from 0.13.0, a stored treatment stops resting on a questionable days' supply (rule 54)."""

from tests.helpers.databases import change
from tests.releases.stores.copies import upgraded

# The stored treatments began on June 5. This gives their fills 999 days, with the derived values that 0.13.0 gives them.
AS_IN_0_13_0 = (
    "UPDATE patient_records SET days_supply = 999",
    "UPDATE treatments SET supply_ends_on = '2029-02-27', ends_on = '2029-03-30', due_on = '2026-09-03'",
)


async def test_stored_treatments_are_shortened_without_a_command_or_an_email(empty_store_url, tmp_path):
    async with upgraded("format14", empty_store_url, tmp_path) as site:
        for statement in AS_IN_0_13_0:
            await change(site.store, statement)
        missed = await site.rows("SELECT * FROM missed_reviews")
        outbox = await site.rows("SELECT no FROM outbox ORDER BY no")
        await site.project()
        assert await site.rows("SELECT DISTINCT supply_ends_on FROM treatments WHERE began_on = '2026-06-05'") == [
            ("2026-09-02",)
        ]
        assert missed
        assert set(missed) <= set(await site.rows("SELECT * FROM missed_reviews"))
        assert await site.rows("SELECT no FROM outbox ORDER BY no") == outbox
