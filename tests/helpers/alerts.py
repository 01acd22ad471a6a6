"""Run supplies through the code that finds the emailed clinical alerts."""

from datetime import date

from handlers.reviews.alert_episodes import CountedFills, find_prescriber_alerts
from handlers.reviews.clinical_alerts import list_enabled_rules
from handlers.reviews.refills import adjust_for_refills


def find_emailed_alerts(supplies, policy):
    """Return the alerts of one person's new fills, one for each prescriber, in date order."""
    fills = CountedFills(
        persons=frozenset({"one"}),
        supplies=adjust_for_refills(supplies),
        origins={supply.key: "new" for supply in supplies},
        is_certain=True,
    )
    rules = list_enabled_rules(policy)
    alerts = [alert for rule in rules for alert in find_prescriber_alerts(rule, fills, policy, date.min)]
    return sorted(alerts, key=lambda alert: (alert.raised_on, alert.supply.prescriber))
