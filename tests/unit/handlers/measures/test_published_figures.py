"""Shares and medians give nothing away, and never take a missing figure for zero."""

from dataclasses import replace
from decimal import Decimal

import pytest

from handlers.measures.comparing import compare_with_peers
from handlers.measures.publishing import publish
from handlers.measures.quarters import Quarter
from handlers.measures.results import Cell, Figures, PrescriberFigures
from store.measures.figures import Recipient
from tests.helpers.prescribing import MAILING_AT

OWN = PrescriberFigures(
    numbers=(), name="", account_id="", scheduled_fills=2, reviews_needed=2, reviews_made=1, opioid_patients=1,
    opioid_fills=2, opioid_days=30, mme=Decimal(2805), not_assessed_fills=0,
)  # fmt: skip


@pytest.mark.parametrize(
    ("made", "needed", "share"),
    [
        (Cell(35), Cell(40), "87.5"),
        (Cell(40), Cell(40), "100"),
        (Cell(0), Cell(40), "0"),
        (Cell(99_989), Cell(100_000), "99.9"),
        (Cell(11), Cell(100_000), "0.1"),
        (Cell(35, is_small=True), Cell(40), "hidden"),
        (Cell(0), Cell(8, is_small=True), "hidden"),
        (Cell(None), Cell(None), "unknown"),
        (Cell(0), Cell(0), None),
    ],
)
def test_the_share_of_reviews(made, needed, share):
    figures = Figures(Quarter(2026, 3), {("reviews_made", "all"): made, ("reviews_needed", "all"): needed}, ())
    assert publish(figures, MAILING_AT).all.get("reviews_share") == share


def last_of(figures, specialty="Urology"):
    """Return the own figures and the medians of the last of some peers."""
    *_, (_, facts) = compare_with_peers((Recipient("", "", "", "Dentist", specialty), own) for own in figures)
    return [row["own"] for row in facts["figures"]], [row["median"] for row in facts["figures"]]


@pytest.mark.parametrize(("peers", "specialty"), [(10, "Urology"), (11, ""), (11, "N/A"), (11, "--")])
def test_there_is_no_comparison_without_eleven_of_a_specialty(peers, specialty):
    assert last_of([OWN] * peers, specialty) == (["1 of 2 (50%)", "1", "2", "93.5", "0"], [None] * 5)


def test_a_figure_that_does_not_apply_is_in_no_median():
    idle = replace(OWN, reviews_needed=0, reviews_made=0, opioid_patients=0, opioid_days=0, mme=Decimal(0))
    own, medians = last_of([OWN] * 11 + [idle] * 11)
    assert own == ["None required", "0", "2", "No days with an opioid supply", "0"]
    assert medians == ["50%", "0.5", "2", "93.5", "0"]
    assert last_of([OWN] * 10 + [idle])[1] == [None, "1", "2", None, "0"]


def test_an_unknown_dose_is_not_zero():
    own, medians = last_of([OWN] * 11 + [replace(OWN, mme=Decimal(0), not_assessed_fills=2)] * 12)
    assert (own[3], medians[3]) == ("Unknown", "93.5")
