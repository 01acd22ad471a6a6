"""Workers seldom search for cycles, so a reader must be freed without that search. Otherwise memory grows with each file."""

import gc
from datetime import UTC, datetime

import pytest

from handlers.data_import.fills import read_fills
from handlers.dispensing.checks.parsing import read_file
from handlers.program.policy import Policy
from messages.import_ import ImportFills
from messages.record_layout import VERSION
from tests.helpers.asap_files import file_of, record, segments

NOW = datetime(2027, 1, 4, tzinfo=UTC)
BODY = file_of(record())
ROW = "~".join(one for one in segments(BODY) if one.startswith(("PHA", "PAT", "DSP", "PRE")))
BATCH = ImportFills(version=VERSION, separator="*", terminator="~", rows=(ROW,))


@pytest.mark.long
@pytest.mark.parametrize(("read", "given"), [(read_file, BODY), (read_fills, BATCH)], ids=["file", "import"])
def test_reading_leaves_no_cycles(read, given):
    assert read(given, NOW, Policy()).runs
    gc.collect()
    gc.disable()
    try:
        read(given, NOW, Policy())
        assert gc.collect() == 0
    finally:
        gc.enable()
