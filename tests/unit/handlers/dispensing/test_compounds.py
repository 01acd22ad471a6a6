"""Compounds: the strictest ingredient decides (check R22, rule 44)."""

import json
from typing import Any

import pytest

from handlers.outcomes import Done, Refuse
from tests.helpers.asap_writer import Dispensing
from tests.helpers.pharmacy_files import (
    NERVE,
    OPIOID,
    RESCUE,
    UNLISTED,
    counts_above_zero,
    dispensing,
    file,
    hand_in,
    json_record,
    kept,
    load_drugs,
)
from tests.unit.handlers.bench import HandlerBench
from tests.unit.handlers.dispensing.json_submissions import hand_in_list, hand_in_one

NO_DRUG = "NOT-AN-NDC"


def compound(*ndcs: str, number: str = "700001", **fields: str) -> Dispensing:
    """Return a compound of these ingredients in a file."""
    values = dispensing(number, DSP07="06", DSP08="99999000001", **fields).values
    return Dispensing(
        values,
        [
            {"CDI01": f"{place}", "CDI02": "02" if ndc == NO_DRUG else "01", "CDI03": ndc, "CDI04": "1"}
            for place, ndc in enumerate(ndcs, start=1)
        ],
    )


def json_compound(*ndcs: str, **fields: Any) -> dict[str, Any]:
    """Return the same in JSON."""
    parts = [
        {"number": place, "product_qualifier": "02" if ndc == NO_DRUG else "01", "product_id": ndc, "quantity": "1"}
        for place, ndc in enumerate(ndcs, start=1)
    ]
    return json_record(product_qualifier="06", product_id="99999000001", ingredients=parts, **fields)


@pytest.mark.parametrize(
    ("ndcs", "days", "species", "marks"),
    [
        ((OPIOID,), "10", "01", ""),
        ((OPIOID,), "2", "01", "not_reportable"),
        ((NERVE, OPIOID), "2", "01", "not_reportable"),
        ((NERVE, RESCUE), "2", "01", ""),
        ((NERVE, RESCUE), "2", "02", "not_reportable"),
        ((OPIOID, UNLISTED), "2", "01", "not_reportable"),
        ((UNLISTED,), "2", "01", ""),
        ((NO_DRUG,), "2", "01", ""),
    ],
)
@pytest.mark.parametrize("is_json", [False, True])
async def test_rule_44_the_strictest_ingredient_decides(
    bench: HandlerBench, ndcs: tuple[str, ...], days: str, species: str, marks: str, is_json: bool
) -> None:
    """Unknown ingredients do not matter."""
    await load_drugs(bench)
    if is_json:
        patient = json_record()["patient"] | {"species": species, "animal_name": "REX"}
        await hand_in_list(bench, "L1", json_compound(*ndcs, days_supply=int(days), patient=patient))
    else:
        await hand_in(bench, file("T1", compound(*ndcs, DSP10=days, PAT20=species, PAT23="REX")))
    assert await kept(bench, "marks") == [(marks,)]


async def test_rule_44_an_unknown_ingredient_is_named_by_its_place_in_a_file(bench: HandlerBench) -> None:
    """That is the line of its CDI segment."""
    await load_drugs(bench)
    report = await hand_in(bench, file("T1", compound(OPIOID, NO_DRUG, UNLISTED)))
    (fault,) = report["faults"]
    assert (fault["check"], fault["severity"], fault["segment"], fault["field"]) == ("R09", "warning", "CDI", "CDI03")
    assert fault["line"] == 9  # TH IS PHA PAT DSP PRE CDI CDI CDI
    assert counts_above_zero(report) == {"stored": 1, "with_warnings": 1}
    assert await kept(bench, "ingredients") == [(f"{OPIOID} - {UNLISTED}",)]


async def test_rule_44_an_unknown_ingredient_is_named_by_its_place_in_json(bench: HandlerBench) -> None:
    """In a list and in a single record."""
    await load_drugs(bench)
    report = await hand_in_list(bench, "L1", json_record("1"), json_compound(OPIOID, UNLISTED))
    assert [(fault["line"], fault["field"]) for fault in report["faults"]] == [(2, "ingredients.1.product_id")]
    outcome = await hand_in_one(bench, json_compound(UNLISTED))
    assert isinstance(outcome, Done)
    assert '"ingredients.0.product_id"' in json.dumps(outcome.result)


@pytest.mark.parametrize(("ndcs", "is_refused"), [((NERVE, OPIOID), True), ((NERVE, RESCUE), False)])
async def test_check_r22_a_compound_with_a_scheduled_ingredient_needs_the_dea_number(
    bench: HandlerBench, ndcs: tuple[str, ...], is_refused: bool
) -> None:
    """Otherwise an NPI is enough."""
    await load_drugs(bench)
    report = await hand_in(bench, file("T1", compound(*ndcs, PRE02="")))
    assert counts_above_zero(report) == ({"with_errors": 1} if is_refused else {"stored": 1})
    prescriber = {"npi": "1234567893", "last_name": "PRESCRIBER", "first_name": "SAM"}
    outcome = await hand_in_one(bench, json_compound(*ndcs, prescriber=prescriber))
    assert isinstance(outcome, Refuse if is_refused else Done)


async def test_rule_49_a_revision_brings_its_own_ingredients(bench: HandlerBench) -> None:
    """The earlier version keeps its ingredients."""
    await hand_in(bench, file("T1", compound(OPIOID)))
    await hand_in(bench, file("T2", compound(RESCUE, DSP01="01")))
    assert await kept(bench, "ingredients") == [(RESCUE,)]
    cursor = await bench.store._reader.execute("SELECT ingredients FROM dispensation_versions")
    assert [tuple(row) for row in await cursor.fetchall()] == [(OPIOID,)]


async def test_check_r10_ingredients_count_only_in_a_compound(bench: HandlerBench) -> None:
    await load_drugs(bench)
    whole = compound(UNLISTED)
    await hand_in(bench, file("T1", Dispensing({**whole.values, "DSP07": "01", "DSP08": OPIOID}, whole.ingredients)))
    assert await kept(bench, "ingredients, marks, warnings") == [("", "", "R10")]
