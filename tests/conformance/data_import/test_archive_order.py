"""Archived ASAP files take effect in the order in which they were created, even with one extract time (rule 49)."""

import io
import zipfile
from datetime import timedelta
from itertools import permutations

import pytest

from tests.helpers.fill_extracts import MADE, Switch, asap, fill
from tests.helpers.records import know_drugs

EXTRACTED_AT = MADE + timedelta(days=3)
FILES = [
    asap(*fills, made=MADE + timedelta(days=day), number=f"F{day}")
    for day, fills in enumerate(
        [
            [fill("REVISED", DSP10="3"), fill("VOIDED"), fill("RESTORED")],
            [fill("REVISED", DSP01="01", DSP10="30"), fill("RESTORED", DSP01="02")],
            [fill("VOIDED", DSP01="02"), fill("RESTORED")],
        ]
    )
]
EXPECTED = [("RESTORED", "active"), ("REVISED", "active"), ("VOIDED", "voided")]


@pytest.fixture
async def switch(store, tmp_path):
    await know_drugs(store)
    return Switch(store, tmp_path)


async def assert_in_order(switch):
    assert await switch.fills("prescription_number, state") == EXPECTED
    assert ("REVISED", 30) in await switch.fills("prescription_number, days_supply")


@pytest.mark.parametrize("order", list(permutations(range(3))), ids=str)
async def test_the_order_of_the_imports_does_not_matter(switch, order):
    for index in order:
        await switch.imports(FILES[index], extracted_at=EXTRACTED_AT)
    await assert_in_order(switch)


async def test_the_order_in_an_archive_does_not_matter(switch):
    archive = io.BytesIO()
    with zipfile.ZipFile(archive, "w") as members:
        for index, body in enumerate(reversed(FILES)):
            members.writestr(f"{index}.dat", body)
    await switch.imports(archive.getvalue(), extracted_at=EXTRACTED_AT)
    await assert_in_order(switch)


async def test_a_later_extract_wins_whatever_its_headers_say(switch):
    await switch.imports(FILES[2], extracted_at=EXTRACTED_AT)
    await switch.imports(FILES[0], extracted_at=EXTRACTED_AT + timedelta(hours=1))
    assert await switch.fills("state") == [("active",)] * 3


async def test_a_corrected_row_keeps_the_place_of_its_file(switch):
    await switch.imports(
        asap(fill("VOIDED", PAT18="unreadable"), fill("KEPT", PAT18="unreadable")), extracted_at=EXTRACTED_AT
    )
    corrected = switch.refused.files[0].read_bytes().replace(b"unreadable", b"1980-02-14")
    await switch.imports(FILES[2], extracted_at=EXTRACTED_AT)
    assert await switch.imports(corrected, extracted_at=EXTRACTED_AT) == (1, 1, [])
    assert ("VOIDED", "voided") in await switch.fills("prescription_number, state")
