"""Handovers, fills that may be reported twice, and doubted days (rule 93). A plain fill has 60 MME a day."""

import random
from collections import Counter
from dataclasses import replace
from datetime import UTC

import pytest

from handlers.drugs.derived_fields import complete_drug
from handlers.program.policy import Policy
from handlers.reviews.assessment import Span, assess
from handlers.reviews.clinical_alerts import sum_daily_mme
from handlers.reviews.refills import OPIOID_DAYS_SAVED_MAX, adjust_for_refills, may_save_more_days
from handlers.reviews.supply import daily_mme
from handlers.reviews.supply_records import build_alert_supply
from store.dispensing.drugs import Composition, DrugLookup
from store.reviews.treatments import PatientRecord
from tests.helpers.alerts import find_emailed_alerts
from tests.unit.handlers.reviews.supplies import DRUGS, FIRST, POLICY, fill, on, used

MME, OVERLAP, MANY = "daily_mme", "opioid_with_benzodiazepine", "prescribers_and_dispensers"
ONLY_MME = Policy(alert_daily_mme=90)


def known_as(name, *composition, like="oxy", **fields):
    drug = replace(DRUGS[like], ndc=name, composition=Composition(*composition), **fields)
    return {"product": name, "known": DrugLookup({name: complete_drug(drug)}, {})}


OXY_10, OXY_5 = known_as("oxy10", "oxycodone", "10 mg", "tablet"), known_as("oxy5", "oxycodone", "5 mg", "tablet")


def result(rule, supplies):
    assessed = assess(rule, adjust_for_refills(supplies), Span(FIRST, on(2000)), POLICY)
    assert (assessed.result == "reached") == any(alert.rule == rule for alert in find_emailed_alerts(supplies, POLICY))
    return assessed.result, assessed.highest


def doses(supplies, *days):
    return [sum_daily_mme(adjust_for_refills(supplies), on(day)) for day in days]


def chain(prescribers, *, days, early):
    return [fill(no * (days - early), by=by, days=days, quantity=2 * days) for no, by in enumerate(prescribers)]


@pytest.mark.parametrize(("days", "early", "highest"), [(30, 3, 60), (30, 4, 120), (14, 3, 60), (13, 1, 120)])
def test_a_colleague_follows_in_the_last_three_days_of_two_weeks_or_more(days, early, highest):
    assert result(MME, chain("AB", days=days, early=early))[1] == highest


def test_shared_days_count_the_higher_dose():
    assert doses([fill(0), fill(28, **OXY_10)], 27, 28, 29, 30, 59, 60) == [60, 60, 60, 30, 30, 0]
    assert doses([fill(0, **OXY_10), fill(28)], 27, 28, 29, 30, 57, 58) == [30, 60, 60, 60, 60, 0]


def test_a_short_higher_dose_loses_no_day_of_the_supply_before():
    assert doses([fill(0, **OXY_10), fill(27, days=1, quantity=2)], 29, 30) == [60, 0]


def test_one_fill_follows_each_supply():
    assert result(MME, [fill(0), fill(28, by="B"), fill(29, by="C")]) == ("reached", 120)


@pytest.mark.parametrize(
    "later",
    [
        [fill(28, by="B", **OXY_10), fill(28, by="B")],
        [fill(28, **OXY_5), fill(29)],
        [fill(28, by="B", **OXY_5), fill(28, by="B", quantity=45)],
    ],
)
def test_each_of_two_strengths_is_followed_by_its_like(later):
    assert result(MME, [fill(0), fill(0, **OXY_10), *later])[1] == 60 + 30


def test_a_second_strength_does_not_take_the_place_of_a_refill():
    assert result(MME, [fill(0), fill(27, **OXY_5), fill(28)]) == ("not_reached", 60 + 15)


@pytest.mark.parametrize(
    ("prescribers", "days", "first_day"),
    [
        ("ABCABC", 14, 22),
        ("ABABAB", 14, 22),
        ("AABBCC", 14, 22),
        ("AAAAAA", 14, 22),
        ("ABCABC", 30, 81),
        ("AABCAB", 30, 135),
    ],
)
def test_handovers_add_up_once_they_have_saved_a_quarter(prescribers, days, first_day):
    assert find_emailed_alerts(chain(prescribers, days=days, early=3), ONLY_MME)[0].raised_on == on(first_day)


def test_changing_the_strength_back_and_forth_is_no_taper():
    supplies = [
        fill(11 * no, days=14, quantity=28) if no % 2 else fill(11 * no, days=14, quantity=42, **OXY_10)
        for no in range(6)
    ]
    assert result(MME, supplies) == ("reached", 60 + 45)


def test_a_taper_never_adds_up():
    steps = (40, 36, 36, 32, 28, 28, 24, 20)
    supplies = [fill(11 * no, days=14, quantity=quantity) for no, quantity in enumerate(steps)]
    assert result(MME, supplies) == ("not_reached", 85.7)


@pytest.mark.parametrize("days", [28, 30])
def test_a_habit_of_three_days_with_a_colleague_now_and_then_never_adds_up(days):
    assert result(MME, chain("AAAB" * 12, days=days, early=3)) == ("not_reached", 60)


def test_saved_days_do_not_add_to_the_fill_after_a_short_bridge():
    supplies = [*chain("AAAAA", days=30, early=2), fill(140, by="B", days=7, quantity=14), fill(147, by="A")]
    assert result(MME, supplies) == ("not_reached", 60)


def test_a_fill_says_how_early_it_was_and_what_is_saved_up():
    placed = adjust_for_refills(chain("AAAAAB", days=30, early=2))
    assert [(supply.days_early, supply.days_saved) for supply in placed] == [
        (None, None),
        (2, 2),
        (2, 4),
        (2, 6),
        (2, 8),
        (2, 9),
    ]


@pytest.mark.long
def test_ordinary_years_count_the_newest_dose_or_the_one_before_on_every_day():
    """Fills come on day 28 to 30, one in ten from a colleague, and the dose changes now and then."""
    chance = random.Random(93)
    for _ in range(60):
        day, quantity, story = 0, 60, []
        for _ in range(40):
            quantity = chance.choice((30, 45, 60, 80)) if chance.random() < 0.1 else quantity
            story.append((day, quantity, chance.choice("BC") if chance.random() < 0.1 else "A"))
            day += chance.randint(28, 30)
        placed = adjust_for_refills(fill(day, quantity=quantity, by=by) for day, quantity, by in story)
        counted = by_days(placed)
        for (_, before, _), (first, dose, _), (stop, _, _) in zip(story, story[1:], story[2:], strict=False):
            assert all(counted[day] in (dose, max(dose, before)) for day in range(first, stop)), story


def by_days(placed):
    """Add up the MME day by day."""
    counted = Counter()
    for supply in placed:
        for day in range((supply.starts_on - FIRST).days, (supply.ends_on - FIRST).days + 1):
            counted[day] += daily_mme(supply) * supply.covers(on(day))
    return counted


@pytest.mark.long
def test_any_story_agrees_with_a_count_by_days():
    chance = random.Random(29)
    for _ in range(300):
        day, supplies = 0, []
        for no in range(chance.randint(2, 7)):
            day += chance.choice((1, 2, 11, 12, 14, 23, 27, 28, 30))
            days, number = chance.choice((7, 14, 30, 30)), chance.choice(("same", str(no), str(no)))
            facts = {
                "days": days,
                "quantity": days * chance.randint(1, 3),
                "number": number,
                "by": chance.choice("AAB"),
            }
            supplies.append(fill(day, **facts, **chance.choice(({}, {}, OXY_10))))
        placed = adjust_for_refills(supplies)
        counted = by_days(placed)
        assert result(MME, supplies)[1] == max(counted.values())
        assert adjust_for_refills(placed) == adjust_for_refills(supplies[::-1]) == placed
        for supply in placed:
            first = (supply.received_on - FIRST).days
            assert supply.is_repeat or all(counted[day] for day in range(first, first + supply.days_supply))


@pytest.mark.parametrize(
    "again",
    [
        pytest.param({"day": 0, "quantity": 56, "days": 28}, id="quantity"),
        pytest.param({"day": 2}, id="date"),
        pytest.param({"day": 0, "at": "D2"}, id="DEA number"),
        pytest.param({"day": 1, "product": "oxy2"}, id="maker"),
    ],
)
def test_a_threshold_that_needs_both_records_of_a_fill_cannot_be_told(again):
    supplies = [fill(0, number="1"), fill(number="1", **again), fill(30)]
    first, second, _ = placed = adjust_for_refills(supplies)
    assert (first.same_as, second.same_as, second.days_early) == (second.key, first.key, None)
    assert result(MME, supplies) == ("cannot_tell", 60)
    assert assess(MME, placed, Span(FIRST, on(99)), POLICY).unassessed == [first, second]


@pytest.mark.parametrize(("quantity", "expected"), [(30, ("not_reached", 30)), (100, ("reached", 100))])
def test_a_pair_that_changes_no_result_leaves_it_complete_at_the_higher_dose(quantity, expected):
    supplies = [fill(0, number="1", quantity=20), fill(0, number="1", quantity=quantity)]
    assert result(MME, supplies) == expected
    assert assess(MME, adjust_for_refills(supplies), Span(FIRST, on(99)), POLICY).is_complete


def test_a_pair_counts_as_one_pharmacy():
    assert result(MANY, [fill(0, number="1"), fill(0, number="1", at="D2"), fill(5, "alp", by="B")])[0] == "cannot_tell"


def test_a_pair_with_a_wrong_month_does_not_add_to_that_months_fill():
    assert result(MME, [fill(0, number="1"), fill(30), fill(31, number="1")]) == ("cannot_tell", 60)


def test_the_days_that_only_the_second_record_covers_count():
    supplies = [fill(0, number="1", days=10, quantity=20), fill(2, number="1", days=20, quantity=40)]
    assert doses(supplies, 0, 5, 21, 22) == [60, 60, 60, 0]


@pytest.mark.parametrize("other", [{"part": 1}, {"by": "B"}, {"product": "oxyER"}])
def test_a_partial_fill_another_prescriber_or_another_drug_makes_no_pair(other):
    assert not any(supply.same_as for supply in adjust_for_refills([fill(0, number="1"), fill(1, number="1", **other)]))


def test_a_number_that_is_reused_every_month_hides_nothing():
    monthly = [fill(30 * month, number="1") for month in range(6)]
    assert all(supply.same_as for supply in adjust_for_refills(monthly))
    assert result(MME, monthly) == ("not_reached", 60)
    assert result(MME, [*monthly, fill(100, by="B")]) == ("reached", 120)
    assert result(OVERLAP, [*monthly, fill(130, "alp")]) == ("reached", 30)


@pytest.mark.parametrize(
    ("drug", "days", "is_doubted"),
    [
        ({}, 90, False),
        ({}, 100, False),
        ({}, 120, True),
        (known_as("tram", "tramadol", "50 mg", "tablet", schedule="IV"), 180, True),
        (known_as("alp", "alprazolam", "1 mg", "tablet", like="alp", schedule="IV"), 180, False),
        (known_as("alp", "alprazolam", "1 mg", "tablet", like="alp", schedule="IV"), 300, True),
        (known_as("bup", "buprenorphine", "80 mg", "implant", schedule="III"), 180, False),
    ],
)
def test_only_an_impossible_days_supply_is_doubted(drug, days, is_doubted):
    assert fill(0, days=days, **drug).is_doubted == is_doubted


def test_a_doubted_supply_proves_only_its_first_month():
    doubted = fill(0, days=300, quantity=100)
    assert (result(MME, [doubted]), result(OVERLAP, [doubted])[0]) == (("cannot_tell", 10), "not_reached")
    assert [result(OVERLAP, [doubted, fill(day, "alp")])[0] for day in (10, 100, 300)] == [
        "reached",
        "cannot_tell",
        "not_reached",
    ]
    assert result(MME, [doubted, fill(28, quantity=85)]) == ("cannot_tell", 85)
    assert used(doubted, fill(60))[1] == (60, 89, None)


@pytest.mark.parametrize(
    ("ingredient", "marks", "rules"),
    [
        ("methadone", "", {MME, OVERLAP, MANY}),
        ("methadone", "exempt:treatment", {OVERLAP}),
        ("methadone", "exempt:inpatient", set()),
        ("buprenorphine", "exempt:treatment", {OVERLAP}),
        ("oxycodone", "exempt:treatment", {MME, OVERLAP, MANY}),
    ],
)
def test_of_exempt_records_only_a_clinics_count_and_its_treatment_only_for_the_overlap(ingredient, marks, rules):
    day, known = on(0).isoformat(), known_as("drug", ingredient, "10 mg", "tablet")["known"]
    record = PatientRecord(0, "", day, "D2", "1", 0, "140", 0, "", "B", day, 14, "drug", int(not marks))
    row = {
        "original": "{}",
        "marks": marks,
        "species": "01",
        "revision": 1,
        "began_as_new": None,
        "received_on": day,
        "said_at": "",
    }
    supplies = [supply for supply in (build_alert_supply(record, row, known, UTC), fill(1, "alp")) if supply]
    assert {alert.rule for alert in find_emailed_alerts(supplies, POLICY)} == rules


def test_a_diabetes_supply_counts_for_no_prescriber():
    strips = fill(0, by="B", at="D2", **known_as("strips", schedule="", drug_class="device"))
    assert strips.is_device
    assert result(MANY, [fill(0), strips]) == ("not_reached", 1)


def count_days_saved(supplies):
    return max(
        (supply.ends_on - supply.received_on).days - supply.days_supply for supply in adjust_for_refills(supplies)
    )


def test_early_refills_defer_an_opioid_only_up_to_the_limit_on_which_the_projection_relies():
    chance, saved = random.Random(1), set()
    lengths = [days for days in (*range(1, 15), 28, 30, 30, 90, 100, 100, 101) if not may_save_more_days(days, 0)]
    for _ in range(300):
        day, supplies = 0, []
        for number in range(15):
            days = chance.choice(lengths)
            fields = {
                "days": days,
                "quantity": days * chance.choice((1, 2, 2)),
                "by": chance.choice(("P1", "P1", "P2")),
            }
            supplies.append(fill(day, number=str(number), **fields, **chance.choice((OXY_10, OXY_10, OXY_5))))
            day += days - chance.choice((-2, 0, 1, 3, days // 10, days // 4, days // 2))
        saved.add(count_days_saved(supplies))
    assert OPIOID_DAYS_SAVED_MAX - 2 < max(saved) <= OPIOID_DAYS_SAVED_MAX


@pytest.mark.parametrize(
    "fills",
    [((0, 90, 1), (1, 60, 2)), ((0, 100, 0), (75, 100, 0), (165, 3, 0), (168, 100, 0), (258, 3, 0))],
    ids=["parts", "short fills"],
)
def test_some_fills_are_deferred_beyond_that_limit(fills):
    supplies = [fill(day, days=days, quantity=days, part=part, number="7" if part else "") for day, days, part in fills]
    assert count_days_saved(supplies) > OPIOID_DAYS_SAVED_MAX
    assert any(may_save_more_days(days, part) for _, days, part in fills)
