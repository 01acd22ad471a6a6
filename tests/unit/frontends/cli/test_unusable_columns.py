"""No column makes an import crash, whatever is in all of its cells."""

from datetime import UTC, datetime

import pytest

from frontends.data_import.batches import SheetReader
from frontends.data_import.fills import FILLS, FillReader
from frontends.data_import.job import ImportJob
from handlers.program.policy import Policy
from messages.sheets.column_map import ColumnMap
from messages.sheets.tables import ACCOUNTS, DELEGATES, DISPENSERS, LICENSES, REVIEWS
from tests.helpers.fill_imports import row
from tests.helpers.vendor import PHARMACY, account, review, spreadsheet

VALID_ROWS = [
    (DISPENSERS, PHARMACY),
    (LICENSES, {"csp_number": "CSP.0012345", "name": "Kim Birch", "status": "active", "expires_on": "2027-02-28"}),
    (ACCOUNTS, account("ADA")),
    (DELEGATES, {"delegate_id": "BO", "supervisor_id": "ADA", "linked_on": "2024-07-01"}),
    (REVIEWS, review("ADA")),
    (FILLS, row("RX1")),
]
UNUSABLE_CELL = "?@ x;" * 400
"""It is too long for any text, and is not a number, a date, a code or a list of them."""


async def dry_run(sheet, file, folder):
    """Check the mapping and read every row, as an import with `--accept-column` does."""
    if sheet is FILLS:
        reader = FillReader(ColumnMap(), Policy(), datetime(2026, 6, 1, tzinfo=UTC), checks_rows=True)
    else:
        reader = SheetReader(sheet, ColumnMap(), UTC)
    job = ImportJob(sheet.name, folder, dry_run=True)
    job.check_files([file], check_header=lambda _: None, survey_file=reader.survey, accepted_columns=())
    for batch in reader.batches(file):
        job.profile.add(batch)
    return job


@pytest.mark.long
@pytest.mark.parametrize(("sheet", "valid_row"), VALID_ROWS, ids=[sheet.name for sheet, _ in VALID_ROWS])
async def test_an_unusable_column_is_reported(tmp_path, sheet, valid_row):
    assert not (await dry_run(sheet, spreadsheet(tmp_path / "table.csv", [valid_row] * 2), tmp_path)).stops
    stopped = set()
    for column in sheet.header:
        for cell in (UNUSABLE_CELL, "") if column in valid_row else (UNUSABLE_CELL,):
            job = await dry_run(sheet, spreadsheet(tmp_path / "table.csv", [valid_row | {column: cell}] * 2), tmp_path)
            assert job.profile.rows == 2
            assert all(f"--accept-column {stop.column}" in str(stop) for stop in job.stops)
            stopped.update(stop.column for stop in job.stops)
    assert stopped >= {column.name for column in sheet.columns if column.is_required}


async def test_the_advice_for_closed_weekdays_names_the_days(tmp_path):
    file = spreadsheet(tmp_path / "table.csv", [PHARMACY | {"closed_weekdays": "Holidays"}] * 2)
    (stop,) = (await dry_run(DISPENSERS, file, tmp_path)).stops
    assert "saturday, sunday" in str(stop)
