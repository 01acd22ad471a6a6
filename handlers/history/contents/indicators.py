"""Turn a patient's risk assessment into the indicators of a report (rules 92, 93).

An assessment (``RuleAssessment``) is the result of one risk rule. An indicator is a run of days on which the rule's
threshold was reached.
"""

from collections.abc import Iterable, Mapping
from typing import Final

from handlers.program.policy import Policy
from handlers.reviews.assessment import RuleAssessment
from handlers.reviews.supply import Supply, daily_mme
from messages.history_report import Assessment, Indicator, Thresholds
from store.reviews.treatments import RecordKey

_DEFAULT_THRESHOLDS: Final = {"alert_daily_mme": 90, "alert_prescribers": 5, "alert_dispensers": 5}
"""A report shows indicators even if the site has switched off the email alerts. These thresholds then apply."""


def report_policy(policy: Policy) -> Policy:
    """Return the policy with every clinical alert switched on."""
    defaults = {name: threshold for name, threshold in _DEFAULT_THRESHOLDS.items() if not getattr(policy, name)}
    if policy.alert_prescribers or policy.alert_dispensers:  # The site may have chosen to count only one of them.
        defaults.pop("alert_prescribers", None)
        defaults.pop("alert_dispensers", None)
    return policy.model_copy(update={**defaults, "alert_opioid_with_benzodiazepine": True})


def build_thresholds(policy: Policy) -> Thresholds:
    """Return the thresholds that are in force."""
    return Thresholds(
        daily_mme=policy.alert_daily_mme,
        prescribers=policy.alert_prescribers,
        pharmacies=policy.alert_dispensers,
        window_days=policy.alert_window_days,
    )


def rounded_mme(supply: Supply) -> float | None:
    """Return the daily MME as a report shows it, or None if it is unknown or the drug is not an opioid."""
    mme = daily_mme(supply) if supply.holds("opioid") else None
    return None if mme is None else round(float(mme), 1)


def build_indicators(
    assessed: Iterable[RuleAssessment], numbers: Mapping[RecordKey, int], policy: Policy
) -> list[Indicator]:
    """Return an indicator for each time that a threshold was reached, latest first. ``numbers`` are the fills' line numbers."""
    thresholds = {"prescribers_and_dispensers": policy.alert_prescribers, "daily_mme": policy.alert_daily_mme}
    indicators = [
        Indicator(
            rule=assessment.rule,
            day=episode.first_on,
            last_day=episode.last_on,
            value=episode.value,
            threshold=thresholds.get(assessment.rule, 1),  # One day of an opioid with a benzodiazepine is enough.
            # The causes are the fills that make up the episode's value.
            fills=tuple(sorted(numbers[supply.key] for supply in episode.causes)),
            pharmacies=(
                len({supply.pharmacy for supply in episode.causes})
                if assessment.rule == "prescribers_and_dispensers"
                else None
            ),
        )
        for assessment in assessed
        for episode in assessment.times  # These are the periods during which the threshold was reached.
    ]
    indicators.sort(key=lambda indicator: indicator.day)
    indicators.reverse()  # Unlike sorting with `reverse=True`, this also reverses the indicators of one day.
    return indicators


def describe_assessment(assessment: RuleAssessment) -> Assessment:
    """Return the assessment ``one`` as a report shows it."""
    # ``dispensers`` is the highest number of pharmacies on any day, and ``highest`` is the rule's own highest value.
    pharmacies = assessment.dispensers if assessment.rule == "prescribers_and_dispensers" else None
    return Assessment(
        rule=assessment.rule,
        result=assessment.result,
        highest=assessment.highest,
        pharmacies=pharmacies,
        is_complete=assessment.is_complete and not assessment.may_be_higher,
    )
