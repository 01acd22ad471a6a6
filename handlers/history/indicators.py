"""Compute the indicators of a report, and name the fills that caused them (rules 92, 93)."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from datetime import date
from typing import Final

from handlers.policy import Policy
from handlers.reviews.clinical_alerts import ClinicalAlert, Supply, alerts_of, daily_mme
from handlers.reviews.treatments import DAY
from messages.history_report import Indicator, Thresholds
from store.reviews.treatments import RecordKey

_CUSTOMARY: Final = {"alert_daily_mme": 90, "alert_prescribers": 5, "alert_dispensers": 5}
"""A report shows indicators also where the site sends no alerts by e-mail. Then these thresholds are used."""


def report_policy(policy: Policy) -> Policy:
    """Return the policy with every clinical alert switched on."""
    missing = {name: number for name, number in _CUSTOMARY.items() if not getattr(policy, name)}
    if policy.alert_prescribers or policy.alert_dispensers:  # the site may have chosen to count only one of them
        missing = {name: number for name, number in missing.items() if name == "alert_daily_mme"}
    return policy.model_copy(update={**missing, "alert_opioid_with_benzodiazepine": True})


def thresholds_of(policy: Policy) -> Thresholds:
    """Return the thresholds that are in force."""
    return Thresholds(
        daily_mme=policy.alert_daily_mme,
        prescribers=policy.alert_prescribers,
        pharmacies=policy.alert_dispensers,
        window_days=policy.alert_window_days,
    )


def rounded_mme(supply: Supply) -> float | None:
    """Return the daily amount of an opioid as a report shows it. None: unknown, or no opioid."""
    mme = daily_mme(supply) if supply.holds("opioid") else None
    return None if mme is None else round(float(mme), 1)


def daily_amounts(supplies: Sequence[Supply]) -> Mapping[date, float]:
    """Return the known morphine milligram equivalents of each day that has any."""
    amounts: dict[date, float] = defaultdict(float)
    for one in supplies:
        if mme := rounded_mme(one):
            for number in range(one.days_supply):
                amounts[one.starts_on + DAY * number] += mme
    return amounts


def overlap_days(supplies: Sequence[Supply], today: date) -> int:
    """Return on how many days until today the patient had an opioid and a benzodiazepine."""
    days: dict[str, set[int]] = {"opioid": set(), "benzodiazepine": set()}
    for one in supplies:
        for drug_class, covered in days.items():
            if one.holds(drug_class):
                covered.update(range(one.starts_on.toordinal(), min(one.ends_on, today).toordinal() + 1))
    return len(days["opioid"] & days["benzodiazepine"])


def indicators_of(
    supplies: Sequence[Supply], numbers: Mapping[RecordKey, int], policy: Policy, today: date
) -> Iterator[Indicator]:
    """Yield each time in which a threshold was reached until today: the latest first."""
    alerts = alerts_of(supplies, policy)
    amounts = daily_amounts(supplies) if alerts else {}
    for alert in reversed(alerts):
        if alert.raised_on > today:
            continue  # an early refill that the patient does not use yet
        last_day = min(alert.last_on, today)
        day = last_day if last_day == today else _worst_day(alert, last_day, amounts)
        causes = [one for one in supplies if _is_cause(alert, one, day, policy)]
        value, threshold = float((last_day - alert.raised_on).days + 1), 1
        if alert.rule == "prescribers_and_dispensers":
            value, threshold = len({one.prescriber for one in causes}), policy.alert_prescribers
        elif alert.rule == "daily_mme":
            value, threshold = round(amounts[day], 1), policy.alert_daily_mme
        yield Indicator(
            rule=alert.rule,
            day=alert.raised_on,
            last_day=last_day,
            value=value,
            threshold=threshold,
            fills=tuple(sorted(numbers[one.key] for one in causes)),
        )


def _worst_day(alert: ClinicalAlert, last_day: date, amounts: Mapping[date, float]) -> date:
    """Return the day whose fills are named: the one with the highest amount, else the first."""
    if alert.rule != "daily_mme":
        return alert.raised_on
    days = (alert.raised_on + DAY * number for number in range((last_day - alert.raised_on).days + 1))
    return max(days, key=lambda day: amounts.get(day, 0))


def _is_cause(alert: ClinicalAlert, one: Supply, day: date, policy: Policy) -> bool:
    if alert.rule == "prescribers_and_dispensers":
        return day - DAY * policy.alert_window_days < one.filled_on <= day
    if not one.covers(day):
        return False
    if alert.rule == "opioid_with_benzodiazepine":
        return one.holds("opioid") or one.holds("benzodiazepine")
    return bool(rounded_mme(one))
