"""The same facts give the same result in any order."""

from functools import partial

import pytest

from tests.correction.tables import channels, cited, facts
from tests.correction.tables.rows import Row, check_row
from tests.correction.tables.story import Variant
from tests.simulation.story.script import moment

pytestmark = pytest.mark.long

_BEFORE_THE_FILLS = moment(0, "08:00")
_AFTER_THE_FIRST_FILLS = moment(0, "20:00")
_AFTER_THE_FILLS = moment(1, "20:00")
_ENTRY = ("register_others", "mark_programs", "declare_exemptions")
_OTHERS_RECORDS = sum(record["PHA03"] != facts.RETAIL.dea for record in facts.FIRST_RECORDS)

ROWS = {
    "drug table after the fills": Row(Variant(moved={"load_drugs": _AFTER_THE_FILLS})),
    "registry after the fills": Row(
        Variant(moved=dict.fromkeys(("register_retail", *_ENTRY), _AFTER_THE_FIRST_FILLS)),
        [cited.REPORT_BEFORE_REGISTRY],
    ),
    "registry entry after the fills, which are sent again": Row(
        Variant(
            first_channel=partial(channels.send_asap, rejected=_OTHERS_RECORDS),
            repeating_channel=channels.send_asap,
            moved=dict.fromkeys((*_ENTRY, "repeat_first_records"), _AFTER_THE_FIRST_FILLS),
        )
    ),
    "DEA number after the fills": Row(
        Variant(
            write_first_entry=lambda dispenser: facts.make_entry(dispenser) | {"dea": None},
            moved={"change_entries": _AFTER_THE_FILLS},
        ),
        cited.NPI_AS_KEY,
    ),
    "exemption after the fills": Row(Variant(moved={"declare_exemptions": _AFTER_THE_FILLS})),
    "mark of a program after the fills": Row(Variant(moved={"mark_programs": _AFTER_THE_FILLS})),
    "sale of a program before the fills": Row(Variant(moved={"sell_program": _BEFORE_THE_FILLS})),
    "extract after the sale of a program": Row(
        Variant(first_channel=channels.import_table, repeating_channel=channels.import_table), cited.IMPORT
    ),
    "archived files in reverse": Row(Variant(first_channel=channels.import_reversed_archive), cited.IMPORT),
}


@pytest.mark.parametrize("name", ROWS)
async def test_users_see_the_same_in_every_order(name, store_url, tmp_path):
    await check_row(ROWS[name], store_url, tmp_path)
