"""Damaged rows are found by comparison with the rest of their file, and the habits of programs are no damage."""

import io
from itertools import count, islice

import pytest

from messages.errors import Invalid, Malformed
from messages.files.tables import LINE_CHARS_MAX, Layout, Table, read_lines

LAYOUT = Layout("a list", ("id", "name"), ("street", "npi", "animal"))
HEADER = "id,name,street,npi,animal"


def people(rows, animal=""):
    return [f"{no:04},Kim,1 Elm St,{1234500000 + no},{animal}" for no in range(rows)]


def rows_of(*lines, end="\n"):
    return list(Table(read_lines(io.BytesIO(("\n".join(lines) + end).encode())), [LAYOUT]))


def refused(*lines, end="\n"):
    return [row.line for row in rows_of(*lines, end=end) if not row.is_whole]


@pytest.mark.parametrize("trailing", ["", ",", ",,,"])
@pytest.mark.parametrize("animal", ["", "Rex"])
@pytest.mark.parametrize(("size", "place"), [(12, 1), (600, 0), (600, 249), (600, 250), (600, 599)])
@pytest.mark.parametrize(
    ("old", "new", "lines"), [(" St", ", St", 1), (",1 Elm St", "", 1), (" St", "\nSt", 2), (" Elm ", "\nElm\n", 3)]
)
def test_only_the_damaged_row_is_refused_with_all_its_parts(trailing, animal, size, place, old, new, lines):
    rows = [row + trailing for row in people(size, animal)]
    rows[place] = rows[place].replace(old, new)
    assert refused(HEADER, *rows) == [*range(place + 2, place + 2 + lines)]


@pytest.mark.parametrize(("animal", "old", "new"), [("Rex", "Rex", "R\nex"), ("", "0002,", "00\n02,")])
def test_a_line_break_in_the_first_or_last_cell_keeps_both_halves_out(animal, old, new):
    rows = people(5, animal)
    rows[2] = rows[2].replace(old, new, 1)
    assert refused(HEADER, *rows) == [4, 5]


def test_shifted_rows_are_refused_even_if_they_are_most():
    rows = people(5)
    assert refused(HEADER, rows[0], *(row.replace(" St", ", St") for row in rows[1:])) == [3, 4, 5, 6]
    assert refused(HEADER, rows[0].replace(" St", ", St")) == [2]


def test_a_spreadsheet_that_pads_the_header_makes_no_shifted_row_whole():
    assert refused(f"{HEADER},", "1,Kim,1 Elm, St,1234567893,Rex", "2,Kim,1 Elm, St,1234567893,Rex") == [2, 3]


def test_a_broken_row_shows_in_a_file_that_drops_empty_cells():
    rows = [row.rstrip(",") for row in people(9)]
    rows[4] = rows[4].replace("4,Kim,1 Elm St,12345", "4,Kim,1 Elm St,12345\n")
    assert refused(HEADER, *rows) == [6, 7]


@pytest.mark.parametrize("last", ["9", "9,Kim,1 Elm", "9,Kim,x,1,Re", '9,Kim,x,1,"Bel', "9,Kim,x,1,"])
def test_a_file_that_ends_inside_a_row(last):
    assert refused(HEADER, *people(12, "Rex"), last, end="") == [14]


def test_an_open_quotation_in_the_last_cell_is_named():
    with pytest.raises(Invalid, match=r"line 2, columns: .* quotation mark"):
        rows_of(HEADER, '1,Kim,,,"Rex')


def test_a_cut_code_shows_by_its_length():
    assert refused("id,name,npi", "1,Al,1234567893", "2,Bo,1999999984", "3,Cy,1555", end="") == [4]


MIXED = [row + "Rex" * (no % 7 == 0) for no, row in enumerate(people(600))]
FORMS = {
    "trailing separators": [HEADER, *(f"{row},," for row in MIXED)],
    "also in the header": [f"{row}," for row in (HEADER, *MIXED)],
    "only in the header": [f"{HEADER},", *MIXED],
    "dropped cells": [HEADER, *(row.rstrip(",") for row in MIXED)],
    "dropped in every other row": [HEADER, *(row.rstrip(",") if no % 2 else row for no, row in enumerate(MIXED))],
    "dropped in a block": [HEADER, *(row.rstrip(",") if 400 <= no < 405 else row for no, row in enumerate(MIXED))],
    "bcp": [HEADER, *(row + "\0" * row.endswith(",") for row in MIXED)],
    "sqlcmd": [HEADER, "--,----,-,---,---", *MIXED, "", "(600 rows affected)", "", "Completion time: 2026-01-31"],
    "psql": [HEADER.replace(",", " | "), "----+----", *(f" {row.replace(',', '  | ')}" for row in MIXED), "(600 rows)"],
    "SQL*Plus": ["SQL> select 1", HEADER, "---- ----", *MIXED, "", "600 rows selected.", "SQL> spool off"],
    "mysql": [
        "+----+--+",
        *(f"| {row.replace(',', ' | ')} |" for row in (HEADER, *MIXED)),
        "+----+--+",
        "600 rows in set (0.01 sec)",
    ],
}


@pytest.mark.parametrize("end", ["\n", ""])
@pytest.mark.parametrize("form", FORMS)
def test_a_file_as_programs_save_it_reads_like_the_clean_one(form, end):
    found = [(row.cells, row.is_whole) for row in rows_of(*FORMS[form], end=end)]
    assert found == [(row.split(","), True) for row in MIXED]


def test_rows_are_judged_as_a_stream():
    endless = (f"{no},Kim,,,\n" if no else f"{HEADER}\n" for no in count())
    assert [row.line for row in islice(Table(endless, [LAYOUT]), 2)] == [2, 3]


def test_a_zero_byte_inside_a_value_is_damage():
    with pytest.raises(Malformed, match="Line 2 contains a null byte"):
        rows_of(HEADER, "1,K\0m,,,")


def test_a_long_cell_is_read_and_a_longer_one_is_named():
    assert len(rows_of(HEADER, f"1,{'x' * 200_000},,,")[0].cells[1]) == 200_000
    with pytest.raises(Invalid, match=r"line 2, columns: .* 1,048,576 characters"):
        list(Table([HEADER, "x" * (LINE_CHARS_MAX + 1)], [LAYOUT]))
