"""Amounts, dates and empty cells as databases write them."""

from datetime import date
from zoneinfo import ZoneInfo

import pytest

from messages.errors import Invalid
from messages.sheets.cells import DateParser, parse_boolean
from messages.sheets.column_map import parse_column_map
from messages.sheets.sheet import RowReader
from messages.sheets.tables import ACCOUNTS, DISPENSERS, LICENSES, REVIEWS
from messages.values.amounts import normalize_amount


def calendar(day_format):
    return DateParser(day_format, ZoneInfo("America/New_York"), date(2026, 6, 10))


@pytest.mark.parametrize(
    ("text", "mark", "plain"),
    [
        ("1,200", "", "1200"), ("1,200", ",", "1.2"), ("1.200", ",", "1200"), ("1,200.50", "", "1200.5"),
        ("1.200,5", "", "1200.5"), ("2,5", "", "2.5"), ("0,500", "", "0.5"), ("60.0000000000", "", "60"), (".00", "", "0"),
        ("2.2999999999999998", "", "2.3"), ("6.0E+1", "", "60"), ("2,5", ".", "2,5"), ("1,2,3", "", "1,2,3"),
        ("E1", "", "E1"), ("1.2E+11", "", "1.2E+11"),
    ],
)  # fmt: skip
def test_an_amount(text, mark, plain):
    assert normalize_amount(text, mark) == plain


@pytest.mark.parametrize(
    ("day_format", "text"),
    [
        ("", "2026-01-05 00:00:00.000"),
        ("", "2026-01-05T00:00:00Z"),
        ("", "2026-01-05 23:30:00-05"),
        ("", "2026-01-06 02:00:00.1234567 +00:00"),
        ("%d-%b-%y", "05-JAN-26 10.30.00.000000 PM"),
        ("%b %d %Y", "Jan  5 2026  1:30:00:000PM"),
        ("%d.%m.%Y %H:%M", "05.01.2026 10:30"),
    ],
)
def test_a_timestamp_in_a_column_of_days(day_format, text):
    assert calendar(day_format).day(text) == "2026-01-05"


@pytest.mark.parametrize(
    ("day_format", "text", "day"),
    [
        ("%m%d%Y", "1051980", None), ("%m%d%Y", "01051980", "1980-01-05"), ("%m%d%Y", "10051980", "1980-10-05"),
        ("%m%d%Y", "3041980", "1980-03-04"), ("%m%d%Y", "1201980", "1980-01-20"), ("%d%m%Y", "1121980", None),
        ("%Y%m%d", "1980115", None), ("%Y%m%d", "1980304", "1980-03-04"), ("%m%d%y", "10580", None),
    ],
)  # fmt: skip
def test_a_date_without_separators_is_read_only_if_it_has_one_reading(day_format, text, day):
    if day is None:
        with pytest.raises(ValueError, match="leading zeros"):
            calendar(day_format).day(text)
    else:
        assert calendar(day_format).day(text) == day


def test_a_moment_keeps_its_offset_and_fraction():
    assert calendar("").moment("2026-01-05 10:30:00.25-08") == "2026-01-05T18:30:00.250000+00:00"


def test_a_birth_is_never_in_the_future_and_an_expiry_may_be():
    oracle = calendar("%d-%b-%y")
    births = ("04-MAR-55", "10-JUN-26", "11-JUN-26", "31-DEC-99", "1920-01-01")
    assert [oracle.parse_birth_date(text).year for text in births] == [1955, 2026, 1926, 1999, 1920]
    assert [oracle.parse_date(text).year for text in ("28-FEB-31", "04-MAR-98")] == [2031, 1998]
    with pytest.raises(ValueError, match="no end"):
        oracle.parse_date("31-DEC-99")


@pytest.mark.parametrize(
    ("sheet", "column", "number"),
    [
        (DISPENSERS, "ncpdp", "1234563"),
        (ACCOUNTS, "institution_dea_suffix", "123"),
        (ACCOUNTS, "badge_number", "12"),
        (ACCOUNTS, "phone", "8605550123"),
        (DISPENSERS, "contact_phone", "8605550123"),
        (LICENSES, "npi", "1234567893"),
        (REVIEWS, "patient.zip", "10001"),
    ],
)
def test_an_identifier_from_a_column_of_decimals(sheet, column, number):
    assert sheet.readers[column](f"{number}.0") == number


@pytest.mark.parametrize(("text", "zip_code"), [("6103.0", "06103"), ("601.0", "00601"), ("61031234.0", "061031234")])
def test_a_zip_code_from_a_column_of_decimals_regains_its_zeros(text, zip_code):
    assert REVIEWS.readers["patient.zip"](text) == zip_code


@pytest.mark.parametrize(("text", "ncpdp"), [("712340.0", "0712340"), ("712349.0", None), ("0.0", None)])
def test_an_ncpdp_number_from_a_column_of_decimals_does_not_reject_its_row(text, ncpdp):
    cells = {"dea": "FE1234563", "name": "Example Pharmacy", "dispenser_kind": "pharmacy", "ncpdp": text}
    reader = RowReader(DISPENSERS, DISPENSERS.columns, DateParser())
    row, warnings = reader.read_with_warnings([cells.get(name, "") for name in DISPENSERS.header])
    assert (row.ncpdp, len(warnings)) == (ncpdp, 0 if ncpdp else 1)


def test_the_truth_values_of_postgresql():
    assert [parse_boolean("t"), parse_boolean("f")] == [True, False]


def test_a_word_for_empty_gives_way_to_values_and_gets_the_default():
    document = {"empty": ["NULL"], "values": {"last_name": {"NULL": "Null"}}, "defaults": {"role": "Pharmacist"}}
    by_name = {column.name: column for column in ACCOUNTS.columns}
    columns = [by_name[name] for name in ("middle_name", "first_name", "last_name", "role")]
    found = parse_column_map(document, ACCOUNTS).translate_cells(columns, ["NULL", "Null", "NULL", "NULL"])
    assert found == ["", "Null", "Null", "Pharmacist"]


@pytest.mark.parametrize("document", [{"empty": [0]}, {"decimal_mark": ";"}, {"two_digit_years": "yes"}])
def test_a_wrong_option_is_named(document):
    with pytest.raises(Invalid, match=f"^{next(iter(document))} must be"):
        parse_column_map(document, ACCOUNTS)


@pytest.mark.parametrize("day_format", ["", "%d.%m.%Y", "%d-%b-%y"])
@pytest.mark.parametrize(
    "text",
    [
        "04-SEP-1925", "4 September 1925", "04SEP1925", "September 4, 1925", "Sept. 4th, 1925", "1925-Sep-04",
        "Friday, September 4, 1925", "Sep  4 1925 10:30AM", "Sep 4, 1925, 10:30 AM",
    ],
)  # fmt: skip
def test_a_date_with_a_months_name_needs_no_format_and_keeps_its_century(day_format, text):
    assert calendar(day_format).day(text) == "1925-09-04"
    assert calendar(day_format).moment(text).startswith("1925-09-04T")


@pytest.mark.parametrize("text", ["04-SEP-25", "September 1925", "Sep 41925", "31-SEP-1925", "4 Septem 1925"])
def test_a_date_with_a_months_name_is_not_guessed(text):
    with pytest.raises(ValueError, match="must be a date"):
        calendar("").day(text)


@pytest.mark.parametrize("name", ["license_number", "License Number", "LICENSE-NUMBER"])
def test_a_mapped_column_is_not_also_read_as_our_column_of_that_name(name):
    layout, _ = parse_column_map({"columns": {"csp_number": name}}, ACCOUNTS).build_layout(ACCOUNTS)
    assert (name in layout.required, "license_number" in layout.columns[len(layout.required) :]) == (True, False)


@pytest.mark.parametrize(("cell", "code"), [("Female", "F"), ("X", "U"), ("Non-binary", "U"), ("n", "U"), ("Q", "Q")])
def test_a_review_has_the_sex_unknown_unless_it_is_female_or_male(cell, code):
    assert REVIEWS.readers["patient.gender"](cell) == code
