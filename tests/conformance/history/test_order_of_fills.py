"""The order of a day's fills in an activity report does not depend on when they arrived (rules 100, 102)."""

from datetime import date

from store.history import fills
from store.history.fills_by_prescriber import load_by_prescriber
from tests.helpers.records import bring, record

JUNE = {"from_on": date(2026, 6, 1), "to_on": date(2026, 6, 30), "limit": 9}


async def test_the_fills_of_one_day_are_in_the_order_of_their_keys(office):
    for body in (record("2"), record("0", filled_on=date(2026, 6, 2)), record("1"), record("3")):
        await bring(office.store, body)
        await office.read_all()
    of_prescriber = await office.store.read(lambda tx: load_by_prescriber(tx, ["AS1234563"], **JUNE))
    of_pharmacy = await office.store.read(lambda tx: fills.load_by_dispenser(tx, "AB1234563", **JUNE))
    for result in (of_prescriber, of_pharmacy):
        assert [row["prescription_number"] for row in result.rows] == ["0", "3", "2", "1"]
