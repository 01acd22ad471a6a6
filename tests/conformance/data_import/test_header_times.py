"""Archived ASAP files whose headers are in UTC are imported in the order in which they were created."""

import pytest

from tests.helpers.pharmacy_files import dispensing, file_with_header


@pytest.mark.long
@pytest.mark.parametrize(
    ("new_header", "void_header"),
    [("20260612*160000Z", "20260612*010000Z"), ("20260613*010000Z", "20260613*160000Z")],
    ids=["local date, voided in the evening", "date in UTC, voided the next day"],
)
@pytest.mark.parametrize("is_void_first", [False, True])
async def test_the_later_void_wins(operator, tmp_path, new_header, void_header, is_void_first):
    bodies = [
        file_with_header("T1", new_header, dispensing()),
        file_with_header("T2", void_header, dispensing(status="02")),
    ]
    for body in reversed(bodies) if is_void_first else bodies:
        (tmp_path / "daily.dat").write_bytes(body)
        await operator.imports(tmp_path / "daily.dat")
    assert await operator.rows("SELECT state FROM dispensations") == [("voided",)]
