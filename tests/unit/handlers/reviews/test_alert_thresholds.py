"""Clinical alerts by threshold, each off until it is switched on (rule 29)."""

import time
from dataclasses import replace
from datetime import date, timedelta
from decimal import Decimal

import pytest

from handlers.drugs.ingredients import load_mme_factors
from handlers.program.policy import Policy
from handlers.reviews.supply import Supply, daily_mme
from store.dispensing.drugs import Composition, Drug
from tests.helpers.alerts import find_emailed_alerts

FIRST = date(2026, 1, 1)


def medicine(schedule: str, drug_class: str, ingredient: str = "", strength: str = "", form: str = "tablet") -> Drug:
    """A monitored drug."""
    return Drug("", "", schedule, drug_class, "any_supply", True, Composition(ingredient, strength, form))


OPIOID, BENZODIAZEPINE = (
    medicine("II", "opioid", "oxycodone", "10 mg"),
    medicine("IV", "benzodiazepine", "alprazolam", "1 mg"),
)


def on(day: int) -> date:
    """So many days after the first of January."""
    return FIRST + timedelta(days=day)


def supply(
    day: int,
    drug: Drug = OPIOID,
    *,
    prescriber: str = "P1",
    dispenser: str = "D1",
    quantity: str = "60",
    days: int = 30,
) -> Supply:
    """A supply filled so many days after the first of January."""
    return Supply(
        (dispenser, f"{day}", on(day).isoformat(), 0, quantity, 0), prescriber, on(day), on(day), days, (drug,)
    )


def alerted(supplies: list[Supply], policy: Policy) -> list[tuple[int, str]]:
    """Return the day and the prescriber of each alert."""
    return [((one.raised_on - FIRST).days, one.supply.prescriber) for one in find_emailed_alerts(supplies, policy)]


@pytest.mark.parametrize("is_from_program", [False, True])
def test_a_treatment_programs_methadone_counts_only_toward_the_overlap(is_from_program: bool) -> None:
    methadone = supply(1, medicine("II", "opioid", "methadone", "10 mg"), prescriber="P2", dispenser="D2")
    supplies = [supply(0, BENZODIAZEPINE), replace(methadone, is_from_program=is_from_program)]
    policy = Policy(alert_prescribers=2, alert_dispensers=2, alert_daily_mme=90, alert_opioid_with_benzodiazepine=True)
    other_rules = set() if is_from_program else {"prescribers_and_dispensers", "daily_mme"}
    rules = {alert.rule for alert in find_emailed_alerts(supplies, policy)}
    assert rules == {"opioid_with_benzodiazepine", *other_rules}


def test_a_monthly_overlap_of_early_refills_is_not_a_new_rise_each_time() -> None:
    """Each refill is eleven days early, and doubles the dose for those days."""
    refills = [supply(day, quantity="180", days=40) for day in range(0, 300, 29)]
    assert alerted(refills, Policy(alert_daily_mme=60)) == [(0, "P1"), (29, "P1")]


def test_rule_29_everything_is_off_by_default() -> None:
    """A site that switched nothing on has no alerts."""
    supplies = [supply(n, d, prescriber=f"P{n}", dispenser=f"D{n}") for n in range(9) for d in (OPIOID, BENZODIAZEPINE)]
    assert find_emailed_alerts(supplies, Policy()) == []


def test_rule_29_prescribers_and_dispensers_in_90_days() -> None:
    """Both limits must be reached within 90 days; it is raised on the day of the record that reaches them."""
    policy = Policy(alert_prescribers=3, alert_dispensers=2)
    two = [supply(0, prescriber="P1"), supply(10, prescriber="P2", dispenser="D2")]
    assert find_emailed_alerts([*two, supply(90, prescriber="P3")], policy) == []
    assert alerted([*two, supply(89, prescriber="P3")], policy) == [(89, "P1"), (89, "P2"), (89, "P3")]
    assert find_emailed_alerts([supply(n, prescriber=f"P{n}") for n in range(5)], policy) == []


def test_rule_29_an_alert_is_raised_once_until_it_has_passed() -> None:
    """More records while the threshold is crossed raise nothing; crossed anew later, it is raised anew."""
    policy = Policy(alert_opioid_with_benzodiazepine=True)
    supplies = [supply(0), supply(5, BENZODIAZEPINE), supply(20), supply(30, BENZODIAZEPINE)]
    again = [supply(200, prescriber="P2"), supply(200, BENZODIAZEPINE, prescriber="P3")]
    assert alerted([*supplies, *again], policy) == [(5, "P1"), (200, "P2"), (200, "P3")]


def test_rule_29_supplies_must_overlap() -> None:
    """A benzodiazepine from the day after the opioid's last day on is no overlap; on the last day it is."""
    policy = Policy(alert_opioid_with_benzodiazepine=True)
    assert find_emailed_alerts([supply(0), supply(30, BENZODIAZEPINE)], policy) == []
    assert [one.raised_on for one in find_emailed_alerts([supply(0), supply(29, BENZODIAZEPINE)], policy)] == [on(29)]


def test_rule_29_daily_mme_adds_up() -> None:
    """60 tablets of 10 mg oxycodone in 30 days are 20 mg, 30 equivalents a day; three at once reach 90."""
    assert daily_mme(supply(0)) == Decimal(30)
    policy = Policy(alert_daily_mme=90)
    two = [supply(0, prescriber="P1"), supply(1, prescriber="P2")]
    assert find_emailed_alerts(two, policy) == []
    assert alerted([*two, supply(2, prescriber="P3")], policy) == [(2, "P1"), (2, "P2"), (2, "P3")]


def test_an_early_refill_starts_when_the_earlier_supply_ends() -> None:
    """A patient who always refills two days early never has two supplies at once. A further supply does add up."""
    policy = Policy(alert_daily_mme=60)
    refills = [supply(28 * n) for n in range(12)]
    assert find_emailed_alerts(refills, policy) == []
    assert alerted([*refills, supply(29, prescriber="P2")], policy) == [(29, "P1"), (29, "P2")]


def test_refills_on_the_first_days_add_up() -> None:
    """The second supply of a month, one day after the first, doubles what was dispensed for that day."""
    policy = Policy(alert_daily_mme=60)
    assert alerted([supply(0), supply(1)], policy) == [(1, "P1")]


def test_rule_29_factors_follow_the_guideline() -> None:
    """Its table of 2022; ten patches of 25 micrograms an hour in 30 days are 60; no strength or no opioid is none."""
    table = {
        "codeine": "0.15", "hydrocodone": "1.0", "hydromorphone": "5.0", "methadone": "4.7", "morphine": "1.0",
        "oxycodone": "1.5", "oxymorphone": "3.0", "tapentadol": "0.4", "tramadol": "0.2", "buprenorphine": "0",
        "buprenorphine_patch": "0",
    }  # fmt: skip
    days_on = 3
    assert load_mme_factors() == {name: Decimal(factor) for name, factor in table.items()} | {
        "fentanyl_patch": days_on * Decimal("2.4")
    }
    patch = medicine("II", "opioid", "fentanyl", "25 mcg/h", "patch")
    assert daily_mme(supply(0, patch, quantity="10")) == Decimal(60)
    assert daily_mme(supply(0, medicine("III", "opioid", "buprenorphine/naloxone", "8/2 mg"))) == 0
    for drug in (medicine("II", "opioid"), medicine("II", "opioid", "meperidine", "50 mg", form=""), BENZODIAZEPINE):
        assert daily_mme(supply(0, drug)) is None


@pytest.mark.long
def test_many_records_under_one_name_take_little_time() -> None:
    """Somebody may report thousands of them. The projection holds the store's lock while it counts."""
    filled = [date(2024, 1, 1) + timedelta(days=number % 700) for number in range(5000)]
    supplies = [
        Supply(
            (f"D{number}", str(number), day.isoformat(), 0, "30", 0),
            f"P{number}",
            day,
            day,
            30,
            (medicine("II", "opioid"),),
        )
        for number, day in enumerate(filled)
    ]
    policy = Policy(alert_prescribers=10_000, alert_opioid_with_benzodiazepine=True, alert_daily_mme=90)
    began = time.process_time()
    assert find_emailed_alerts(supplies, policy) == []
    assert time.process_time() - began < 5
