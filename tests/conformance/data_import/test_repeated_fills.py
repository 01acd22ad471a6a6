"""Rule 130: a repeated file of fills repairs what a wrong file replaced, undoes no void, and says what it did not apply."""

import pytest

from frontends.data_import.job import Counts
from tests.helpers.fill_imports import FIRST, LAST, many, row
from tests.helpers.vendor import rows_in

pytestmark = pytest.mark.long

RIGHT = many(25)
"""This makes two batches."""
WRONG = [*RIGHT[:20], *(fill | {"days_supply": "90"} for fill in RIGHT[20:])]


async def count_versions(operator):
    return len(await operator.rows("SELECT seq FROM dispensation_versions"))


async def test_right_file_wrong_file_right_file_ends_right(operator):
    for table, days in ((RIGHT, {15}), (WRONG, {15, 90}), (RIGHT, {15})):
        assert await operator.imports(table) == (0, 0, 0)
        assert set(await operator.active("days_supply")) == days
    assert operator.counts == {"stored": 5, "repeated": 20}
    versions = await count_versions(operator)
    await operator.imports(RIGHT)
    assert (await count_versions(operator), len(await operator.active())) == (versions, 25)


async def test_only_a_batch_that_changes_a_fill_adds_patients_to_the_temporary_index(operator):
    await operator.imports(RIGHT, extracted_at=FIRST)
    await operator.portal.catch_up()
    await operator.imports(WRONG, extracted_at=LAST)
    changed = await operator.rows("SELECT DISTINCT seq FROM dispensations WHERE days_supply = 90")
    assert len(changed) == 1
    assert await operator.rows("SELECT DISTINCT seq FROM unread_persons") == changed


async def test_a_later_extract_keeps_its_precedence_and_the_command_says_so(operator):
    await operator.imports(RIGHT, extracted_at=FIRST)
    await operator.imports(WRONG[20:], extracted_at=LAST)
    await operator.imports(RIGHT, extracted_at=FIRST)
    assert operator.counts == {"repeated": 25, "superseded": 5}
    assert (await operator.active("days_supply")).count(90) == 5


async def test_a_repeated_file_undoes_no_later_void(operator):
    await operator.imports([row("A"), row("B")])
    await operator.imports([row("A", status="void")])
    await operator.imports([row("A"), row("B")])
    assert (operator.counts, await operator.active()) == ({"repeated": 2, "superseded": 1}, ["B"])


async def test_a_fill_that_the_file_itself_voids_and_enters_again_survives_the_repetition(operator):
    table = [row("A"), *many(19), row("A", status="void"), *many(19), row("A", days_supply="7")]
    for extract in (table, [row("B")], table):
        await operator.imports(extract)
    assert ("A", 7) in await operator.active("prescription_number, days_supply")


async def test_resuming_sends_no_batch_twice_and_says_which_rows_it_skipped(operator):
    await operator.imports([row("OTHER")])
    await operator.imports(RIGHT[:20])
    await operator.imports(RIGHT)
    assert operator.counts == {"stored": 5, "repeated": 20, "skipped": 20}
    assert len(await operator.rows("SELECT seq FROM inbox WHERE kind = 'import.fills'")) == 3


async def test_a_repetition_lists_each_rejected_row_once(operator):
    table = [*RIGHT, row("BAD", quantity="0")]
    for extract in (table, WRONG, table):
        await operator.imports(extract)
    (file,) = operator.told["refused_files"]
    assert (operator.told["refused"], operator.told["profile"]["rows"], len(rows_in(file))) == (1, 26, 1)


def test_only_rows_that_match_the_database_are_called_unchanged():
    assert str(Counts(read=3, stored=1, repeated=2)) == "3 read = 1 accepted + 2 unchanged + 0 rejected"
    counts = Counts(read=6, repeated=6, superseded=2, skipped=3)
    assert str(counts) == "6 read = 0 accepted + 1 unchanged + 2 not applied + 3 imported earlier + 0 rejected"
