"""A damaged file gets a report, and no good record is lost without a fault (rule 46)."""

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from handlers.dispensing.checks.parsing import read_file
from tests.helpers.damaged_files import GOOD, NOW, NUMBERS, POLICY, check_and_count, damaged

DAMAGE = st.tuples(
    st.sampled_from(["cut", "double", "swap", "flip", "insert", "end"]),
    st.integers(0, len(GOOD)),
    st.integers(1, 300),
    st.integers(0, 7),
    st.sampled_from([b"~", b"*", b"\r\n", b"TH*", b"\0", b"\xff", b"~~", b"DSP*"]),
)


@pytest.mark.long
@given(st.lists(DAMAGE, min_size=1, max_size=3))
@example([("swap", 300, 22, 0, b"~"), ("swap", 233, 45, 0, b"~")])  # a name in the place of a code
@example([("flip", GOOD.index(b"T1*"), 1, 0, b"")])
@example([("cut", GOOD.index(b"PAT*"), 300, 0, b"")])
def test_no_good_record_is_lost_without_a_named_fault(damage: list[tuple[str, int, int, int, bytes]]) -> None:
    """Parts of the file are missing, doubled, exchanged or changed."""
    body = GOOD
    for one in damage:
        body = damaged(body, *one)
    read = read_file(body, NOW, POLICY)
    stored, errors, faults = check_and_count(read)
    if read.report.verdict == "accepted" and not faults:
        assert errors == 0
        assert len(stored) == len(NUMBERS)
    if len(stored) < len(NUMBERS):
        assert faults or read.report.verdict == "test"


def test_an_undamaged_file_is_stored_completely() -> None:
    assert check_and_count(read_file(GOOD, NOW, POLICY)) == (list(NUMBERS), 0, 0)
