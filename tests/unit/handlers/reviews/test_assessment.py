"""The days on which supplies are used, and what can be said about them (rules 92, 93)."""

import random
from dataclasses import replace
from datetime import date

import pytest

from handlers.reviews.assessment import Span, assess
from handlers.reviews.clinical_alerts import list_enabled_rules
from handlers.reviews.refills import adjust_for_refills
from handlers.reviews.supply import daily_mme
from store.dispensing.drugs import Composition, DrugLookup
from tests.helpers.alerts import find_emailed_alerts
from tests.unit.handlers.reviews.supplies import DRUGS, FIRST, KNOWN, POLICY, fill, on, used


@pytest.mark.parametrize(
    ("second", "expected"),
    [
        (fill(30), (30, 59, None)),
        (fill(23), (30, 59, 7)),
        (fill(22), (22, 51, 8)),
        (fill(28, "oxy2", at="D2"), (30, 59, 2)),
        (fill(28, "oxyER"), (28, 57, None)),
        (fill(28, by="P2"), (30, 59, 2)),
        (fill(26, by="P2"), (26, 55, None)),
        (fill(10, sold_on="2026-01-31"), (30, 59, None)),
    ],
)
def test_only_a_refill_in_the_last_quarter_or_a_handover_waits(second, expected):
    assert used(fill(0), second) == [(0, 29, None), expected]


def test_a_habit_of_two_days_neither_doubles_the_dose_nor_drifts_away():
    supplies = adjust_for_refills(fill(28 * number) for number in range(13))
    assert assess("daily_mme", supplies, Span(FIRST, on(400)), POLICY).highest == 60
    assert supplies[-1].ends_on == on(28 * 12 + 29 + 7)


def test_a_habit_of_a_week_adds_up():
    assert used(fill(0), fill(23), fill(46)) == [(0, 29, None), (30, 59, 7), (46, 75, 7)]


def test_the_parts_of_a_fill_follow_each_other_unless_each_names_all_days():
    first, rest = {"number": "1", "part": 1, "quantity": 10}, {"number": "1", "part": 2, "quantity": 50}
    assert used(fill(0, days=5, **first), fill(1, days=25, **rest)) == [(0, 4, None), (5, 29, None)]
    assert (
        sum(daily_mme(one) for one in adjust_for_refills([fill(0, **first), fill(1, **rest)]) if one.covers(on(1)))
        == 60
    )


@pytest.mark.parametrize("sold_on", [on(349), on(401), date(9999, 12, 31), "soon"])
def test_a_day_sold_that_cannot_be_true_is_left_out(sold_on):
    assert fill(350, sold_on=str(sold_on)).starts_on == on(350)


@pytest.mark.parametrize(
    ("ingredient", "more", "mme"),
    [
        ({"quantity": "10", "dosage_units": "01"}, {}, 10 * 20 * 1.5 / 30),
        ({"quantity": "10"}, {}, None),
        ({"quantity": "300", "dosage_units": "01"}, {}, None),
        ({"quantity": "10", "dosage_units": "03"}, {}, None),
        ({"quantity": "10", "dosage_units": "01"}, {"dosage_units": "03"}, None),
        ({"quantity": "10", "dosage_units": "01"}, {"part": 1}, None),
    ],
)
def test_a_compound_has_the_dose_of_its_ingredients_if_that_is_certain(ingredient, more, mme):
    compound = fill(0, "oxy syrup", quantity=300, product_qualifier="06", ingredients=[ingredient, {}], **more)
    assert (daily_mme(compound), compound.is_unknown) == (mme, False)


def test_a_number_that_is_no_ndc_is_not_looked_up():
    assert fill(0, product_qualifier="02").is_unknown


def test_an_unknown_strength_may_hide_that_a_refill_waits_into_an_overlap():
    vague = DrugLookup(DRUGS | {"oxy2": replace(DRUGS["oxy2"], composition=Composition())}, {})
    for known, result in ((KNOWN, "reached"), (vague, "cannot_tell")):
        supplies = adjust_for_refills([fill(0), fill(25, "oxy2", known=known), fill(57, "alp")])
        assert assess("opioid_with_benzodiazepine", supplies, Span(FIRST, on(99)), POLICY).result == result


@pytest.mark.long
def test_rule_93_less_knowledge_never_turns_reached_into_not_reached():
    """With all knowledge, the alerts are what the assessment calls reached."""
    chance, span, seen = random.Random(27), Span(FIRST, on(400)), set()
    for _ in range(400):
        day, story = 0, []
        for number in range(chance.randint(1, 5)):
            day += chance.choice((0, 3, 23, 25, 28, 30, 33))
            facts = {"number": str(number), "by": chance.choice("AAAB"), "at": chance.choice("CD")}
            story.append((day, chance.choice([*DRUGS, "syrup"]), facts | {"days": chance.choice((7, 30, 30))}))
        vague = {name: chance.choice((one, replace(one, composition=Composition()))) for name, one in DRUGS.items()}
        less = DrugLookup({name: one for name, one in vague.items() if chance.random() < 0.8}, {})
        whole, part = (
            adjust_for_refills(fill(day, name, known=known, **facts) for day, name, facts in story)
            for known in (KNOWN, less)
        )
        alerted = {one.rule for one in find_emailed_alerts(whole, POLICY)}
        for rule in list_enabled_rules(POLICY):
            results = assess(rule, whole, span, POLICY).result, assess(rule, part, span, POLICY).result
            assert results != ("reached", "not_reached"), story
            assert results[0] == ("reached" if rule in alerted else "not_reached"), story
            seen.add(results)
    assert {("reached", "cannot_tell"), ("reached", "reached"), ("not_reached", "not_reached")} <= seen
