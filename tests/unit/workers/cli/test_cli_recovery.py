"""`pmp prove` finds what is wrong, and stores it for `pmp status`."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from tests.unit.workers.cli.filled_store import Pmp, change
from workers.broker.queue_depths import Depth


def test_a_proof_finds_faults_and_a_trail_that_was_cut_off(site: Path, pmp: Pmp) -> None:
    """The second proof still expects the end that the first one saw."""
    assert pmp("migrate")[0] == 0
    assert pmp("pause", "mail", "--why", "A test.")[0] == 0
    code, out, _ = pmp("prove")
    assert (code, out.splitlines()[-1]) == (0, "Proved: nothing is wrong.")
    change(site, "DELETE FROM audit")
    change(site, "UPDATE audit_heads SET place = 0, hash = ''")
    assert pmp("audit", "verify")[0] == 0
    code, out, _ = pmp("prove", "--json")
    found = json.loads(out)
    assert (code, found["faults"], found["audit_breaks"][0]["what"]) == (1, 1, "the row of an expected head is missing")
    assert "The last proof found 1 fault" in pmp("status")[1]


@pytest.mark.parametrize(("counts", "hidden"), [([], None), ([0, None], None), ([0, 0], 0), ([2, None], 2)])
def test_a_proof_does_not_give_an_unknown_count_as_zero(site, pmp, monkeypatch, counts, hidden):
    async def queues_of(_):
        return [Depth(f"pmp.q{no}", 0, 1, count) for no, count in enumerate(counts)], None

    monkeypatch.setattr("workers.cli.proof.queues_of", queues_of)
    monkeypatch.setattr("workers.cli.proof._DEAD_LETTERS_MOVE_SECONDS", 0)
    assert pmp("migrate")[0] == 0
    assert json.loads(pmp("prove", "--json")[1])["hidden"] == hidden
