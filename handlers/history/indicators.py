"""Turn the assessment of a patient into the indicators of a report (rules 92, 93)."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Final

from handlers.program.policy import Policy
from handlers.reviews.assessment import Assessed
from handlers.reviews.supply import Supply, daily_mme
from messages.history_report import Assessment, Indicator, Thresholds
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


def indicators_in(assessed: Iterable[Assessed], numbers: Mapping[RecordKey, int], policy: Policy) -> list[Indicator]:
    """Return each time in which a threshold was reached: the latest first."""
    thresholds = {"prescribers_and_dispensers": policy.alert_prescribers, "daily_mme": policy.alert_daily_mme}
    found = [
        Indicator(
            rule=one.rule,
            day=time.first_on,
            last_day=time.last_on,
            value=time.value,
            threshold=thresholds.get(one.rule, 1),
            fills=tuple(sorted(numbers[cause.key] for cause in time.causes)),
        )
        for one in assessed
        for time in one.times
    ]
    return sorted(found, key=lambda one: one.day)[::-1]


def assessment_of(one: Assessed) -> Assessment:
    """Return an assessment as a report has it."""
    pharmacies = one.dispensers if one.rule == "prescribers_and_dispensers" else None
    return Assessment(
        rule=one.rule, result=one.result, highest=one.highest, pharmacies=pharmacies, is_complete=one.is_complete
    )
