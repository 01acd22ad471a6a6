"""pmp patients: a list without names, and persons side by side for a reason that is stored (rules 60, 117)."""

import json
from pathlib import Path
from unittest.mock import AsyncMock

import pytest

from frontends.cli.program_staff import patients
from handlers.patients.keys import hash_id_suffix
from store.contract import Transaction
from store.patients import proposals
from tests.helpers.records import NOW
from tests.unit.frontends.cli.filled_store import Pmp, in_store, rows

ONE, OTHER = "a" * 32, "b" * 32


@pytest.fixture
def proposed(site: Path) -> Path:
    """Two patients who may be one, and a report that may show two."""

    async def unit(tx: Transaction) -> None:
        await proposals.propose_match(tx, ONE, OTHER, ["same street", "one prescription: 4711 of pharmacy 7"], now=NOW)
        await proposals.propose_match(
            tx, ONE, "", ["two persons in one report: request P-1"], now=NOW, text="Not mine."
        )

    in_store(site, unit)
    return site


def test_the_list_has_no_details(proposed: Path, pmp: Pmp) -> None:
    """Neither a name nor the number of a prescription."""
    code, out, _ = pmp("patients", "list")
    assert (code, "one prescription, same street" in out.casefold(), "4711" in out) == (0, True, False)
    assert "Possible patient mix-up" in out
    listed = sorted(sorted(item["evidence"]) for item in json.loads(pmp("patients", "list", "--json")[1]))
    assert listed == [["one prescription", "same street"], ["two persons in one report"]]


def test_persons_are_shown_for_a_reason_that_is_stored(proposed: Path, pmp: Pmp) -> None:
    """Without a reason nobody sees anything."""
    assert pmp("patients", "show", "1", "--why", " ")[:2] == (2, "")
    assert pmp("patients", "show", "9", "--why", "a call")[:2] == (1, "")
    assert rows(proposed, "SELECT count(*) FROM operator_acts") == [(0,)]
    code, out, _ = pmp("patients", "show", "2", "--why", "a call", "--json")
    assert (code, json.loads(out)["text"]) == (0, "Not mine.")
    acts = [("patients compared", "proposal 2", "grace", "a call")]
    assert rows(proposed, "SELECT act, object, operator, why FROM operator_acts") == acts


@pytest.mark.parametrize(
    ("command", "no", "advice"),
    [("merge", "2", "tell-apart"), ("tell-apart", "1", "decline"), ("decline", "1", "address")],
)
def test_a_wrong_decision_is_not_sent(proposed: Path, pmp: Pmp, command: str, no: str, advice: str) -> None:
    """One person cannot be merged with nobody, two separate ones are separate, and an administrator has an address."""
    code, _, err = pmp("patients", command, no, "--why", "a call", "--as", "nobody")
    assert (code, advice in err) == (2, True), err


def test_separated_patients_are_merged_by_id_or_zip_code(
    proposed: Path, pmp: Pmp, monkeypatch: pytest.MonkeyPatch
) -> None:
    """It takes two of them, and a possible match takes neither option."""
    send = AsyncMock(return_value=0)
    monkeypatch.setattr(patients, "_send_decision", send)
    first, decision = ONE + "1" * 8, ("--why", "a call", "--as", "a@example.org")
    assert pmp("patients", "merge", "2", "--id", first, *decision)[0] == 2
    assert pmp("patients", "merge", "1", "--id", first, "--id", OTHER, *decision)[0] == 2
    assert pmp("patients", "merge", "2", "--id", first, "--zip", "06103", *decision)[0] == 0
    (call,) = send.await_args_list
    assert call.args[1] == {"patient_id": first, "same_as": (ONE + hash_id_suffix(ONE, "06103"),)}
