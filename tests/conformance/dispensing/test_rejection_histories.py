"""While a record is rejected for a nonclinical reason, each result is the true one, or uncertain (rules 47, 93)."""

import pytest

from tests.conformance.dispensing.rejection_histories import NALOXONE, play

_NEEDLESS_SHARE_MAX = 0.025


def is_out_of_sight(outcome):
    """A similar person's record causes no caution if it is hidden, or too old to affect the period."""
    record = outcome.history.record.values
    is_similar = "similar_persons" in {caution.code for caution in outcome.accepted.cautions}
    return is_similar and (record["DSP08"] == NALOXONE or record["DSP05"] < "20250301")


@pytest.mark.parametrize("count", [40, pytest.param(400, marks=pytest.mark.long)])
async def test_a_report_doubts_exactly_what_the_record_could_change(store, count):
    outcomes = await play(store, range(count))
    assert [one.history for one in outcomes if one.wrong] == []
    assert [one.history for one in outcomes if one.too_certain and not is_out_of_sight(one)] == []
    assert [one.history for one in outcomes if one.has_caution and one.history.kind == "repetition"] == []
    assert sum(bool(one.needlessly_uncertain) for one in outcomes) < _NEEDLESS_SHARE_MAX * count
    assert {one.history.kind for one in outcomes if one.has_caution} == {"new", "revision", "void"}
