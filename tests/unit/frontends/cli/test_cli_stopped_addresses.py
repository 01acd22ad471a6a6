"""`pmp mail stopped` lists stopped addresses, and `pmp mail restore` restores exactly the chosen ones."""

import json

import pytest

from tests.helpers.stopped_addresses import STOPPED, stop_addresses
from tests.unit.frontends.cli.filled_store import in_store

pytestmark = pytest.mark.long

ADA, BO, CY, DI = STOPPED


@pytest.fixture
def listed(site, pmp):
    in_store(site, stop_addresses)
    return lambda *filters: [row["address"] for row in json.loads(pmp("mail", "stopped", "--json", *filters)[1])]


@pytest.mark.parametrize(
    ("filters", "matching"),
    [
        ("", [DI, CY, BO, ADA]),
        ("--domain WARD.example", [BO, ADA]),
        ("--status 5.1.1", [BO]),
        ("--status 5.1", [CY, BO]),
        ("--status soft", [ADA]),
        ("--since 2026-03-02 --until 2026-03-04", [CY, BO]),
    ],
)
def test_filters_select_the_same_for_list_dry_run_and_restore(pmp, listed, filters, matching):
    restore = ("mail", "restore", "--all-matching", "--why", "Repaired.", *filters.split())
    code, out, _ = pmp(*restore, "--dry-run")
    assert (code, [address for address in reversed(STOPPED) if address in out]) == (0, matching)
    assert listed(*filters.split()) == matching
    assert json.loads(pmp(*restore, "--json")[1])["restored"] == matching
    assert set(listed()) == set(STOPPED) - set(matching)


def test_an_address_that_is_not_stopped_is_named(pmp, listed):
    code, _, errors = pmp("mail", "restore", ADA.upper(), "eve@ward.example", "--why", "Called.")
    assert (code, "eve@ward.example" in errors, listed()) == (1, True, [DI, CY, BO])


@pytest.mark.parametrize(
    "words",
    ["", "--domain ward.example", f"{BO} --all-matching", f"{BO} --status 5.1.1", "--all-matching --status 550",
     "--all-matching --domain %", "--all-matching --since yesterday"],
)  # fmt: skip
def test_an_unclear_choice_restores_nothing(pmp, listed, words):
    assert pmp("mail", "restore", *words.split(), "--why", "Called.")[0] == 2
    assert len(listed()) == len(STOPPED)
