"""Database output gives the fills of a clean table, and damaged rows give none. On both stores."""

import pytest

from frontends.data_import.fills import FILLS
from handlers.patients.originals import read_original
from messages.sheets.column_map import ColumnMap, parse_column_map
from store.dispensing.number_holders import find_treatment_numbers
from tests.helpers.fill_extracts import HEADER, ROW, Switch, asap, fill
from tests.helpers.records import know_drugs


@pytest.fixture
async def switch(store, tmp_path):
    await know_drugs(store)
    return Switch(store, tmp_path)


def with_quantities(*quantities, separator="|"):
    rows = [ROW.replace("RX1", f"RX{no}").replace(",30,", ",{},") for no in range(len(quantities))]
    return "\n".join([HEADER, *rows]).replace(",", separator).format(*quantities)


@pytest.mark.parametrize(
    ("old", "new", "column"),
    [
        ("RX1", "1.23457e+11", "prescription_number"),
        ("RX1", "1e+05", "prescription_number"),
        ("RX1", "1.23457e+006", "prescription_number"),
        ("2/14/1980", "3/4/2099", "patient.date_of_birth"),
    ],
)
async def test_a_value_that_a_spreadsheet_has_ruined_rejects_its_row(switch, old, new, column):
    stored, _, refused = await switch.imports(f"{HEADER}\n{ROW.replace(old, new)}\n")
    assert (stored, [name for _, name in refused]) == (0, [column])


async def test_a_void_needs_no_valid_date_of_birth(switch):
    assert await switch.imports(asap(fill(DSP01="02", PAT18="20990304"))) == (1, 0, [])


async def test_database_output_needs_no_editing(switch):
    row = "BX1234563|RX1|01-MAY-26|02-MAY-26 10.30.00 AM|.00|1,200|30.0|00093005801|Alder|\0|04-MAR-55|F|06103|AS1234563|4|NULL"
    table = f"{HEADER.replace(',', '|')}|partial_fill\n---|---\n{row}\n\n(1 row affected)\n"
    vendors = parse_column_map({"date_format": "%d-%b-%y", "two_digit_years": True, "empty": ["NULL"]}, FILLS)
    assert await switch.imports(table, vendors) == (1, 0, [])
    assert await switch.fills("filled_on, fill_number, quantity, days_supply, patient_born_on, partial_fill") == [
        ("2026-05-02", 0, "1200", 30, "1955-03-04", 0)
    ]


@pytest.mark.parametrize(
    ("column", "cell", "field", "expected"),
    [
        ("treatment_type", "2.0", "DSP24", "02"),
        ("dosage_units", "1.0", "DSP11", "01"),
        ("prescriber.dea_suffix", "123.0", "PRE03", "123"),
        ("patient.id", "123456789.0", "PAT03", "123456789"),
        ("sold_on", "20260503.0", "DSP17", "20260503"),
        ("diagnosis", "304.0", "DSP25", "304.0"),
        ("as_is,prescriber.dea_suffix", "true,123.0", "PRE03", "123.0"),
    ],
)
async def test_a_number_is_read_without_the_decimals_that_pandas_adds(switch, column, cell, field, expected):
    assert await switch.imports(f"{HEADER},{column}\n{ROW},{cell}\n") == (1, 0, [])
    ((original,),) = await switch.fills("original")
    assert read_original(original)(field) == expected


@pytest.mark.parametrize(("cell", "values"), [("5.0", {}), ("2.0", {"2": "05"})])
async def test_a_dispenser_type_with_decimals_is_still_the_sign_of_a_program(switch, cell, values):
    vendors = ColumnMap(values={"dispenser.details.type": values})
    await switch.imports(f"{HEADER},dispenser.details.type\n{ROW},{cell}\n", vendors)
    assert await switch.store.read(lambda tx: find_treatment_numbers(tx, ["BX1234563"])) == {"BX1234563"}


async def test_a_record_with_too_many_segments_is_refused_as_a_whole(switch):
    body = asap(fill("RX1"), fill("RX2")).replace(b"PRE*", b"CDI*1*01*00093005801*1~" * 250 + b"PRE*", 1)
    stored, _, [(_, reason)] = await switch.imports(body)
    assert (stored, await switch.fills("prescription_number"), "99 ingredients" in reason) == (1, [("RX2",)], True)


@pytest.mark.parametrize(("other", "separator"), [("2,5", "|"), ("30", ";")])
async def test_a_comma_with_two_meanings_is_refused_until_the_map_explains_it(switch, other, separator):
    assert await switch.imports(with_quantities("1,125", other, separator=separator)) == (1, 0, [(2, "quantity")])
    refused = switch.refused.files[0].read_bytes()
    assert await switch.imports(refused) == (0, 0, [(2, "quantity")])
    assert await switch.imports(refused, ColumnMap(decimal_mark=",")) == (1, 0, [])
    assert await switch.fills("quantity") == [("1.125",), (other.replace(",", "."),)]


async def test_shifted_and_cut_rows_stay_out_also_by_way_of_the_refused_rows(switch):
    shifted, cut = ROW.replace("RX1", "RX2").replace("Alder", "Alder, Jr."), ROW.replace("RX1", "RX3")[:-8]
    stored, _, refused = await switch.imports(f"{HEADER},patient.animal_name\n{ROW},\n{shifted},\n{cut}")
    assert (stored, [line for line, _ in refused]) == (1, [3, 4])
    written = switch.refused.files[0].read_text(encoding="utf-8-sig")
    for saved in (written, written.replace("\n", ",\n", 1)):  # Excel pads the header.
        stored, _, refused = await switch.imports(saved)
        assert (stored, [reason[:20] for _, reason in refused]) == (0, ["The row has too many"] * 2)
    assert await switch.fills("prescription_number") == [("RX1",)]
