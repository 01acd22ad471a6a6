"""Make up supplies of a few drugs. Days are counted from January 1, 2026."""

import json
from datetime import date, timedelta

from handlers.patients.originals import read_original
from handlers.program.policy import Policy
from handlers.reviews.refills import adjust_for_refills
from handlers.reviews.supply_records import build_supply
from store.dispensing.drugs import Composition, Drug, DrugLookup
from store.reviews.treatments import PatientRecord

FIRST = date(2026, 1, 1)
POLICY = Policy(alert_prescribers=2, alert_dispensers=2, alert_opioid_with_benzodiazepine=True, alert_daily_mme=90)
DRUGS = {
    name: Drug(name, name, "II", drug_class, "any_supply", True, Composition(*composition))
    for name, drug_class, *composition in (
        ("oxy", "opioid", "oxycodone", "20 mg", "tablet"),
        ("oxy2", "opioid", "oxycodone", "20 mg", "tablet"),
        ("oxyER", "opioid", "oxycodone", "20 mg", "ER tablet"),
        ("alp", "benzodiazepine", "alprazolam", "1 mg", "tablet"),
        ("alp2", "benzodiazepine", "alprazolam", "1 mg", "tablet"),
    )
}
KNOWN = DrugLookup(DRUGS, {"syrup": "Cherry syrup"})


def on(day):
    return FIRST + timedelta(days=day)


def fill(day, product="oxy", *, days=30, quantity=60, number="", part=0, by="P1", at="D1", known=KNOWN, **sent):
    """By default 60 MME a day for 30 days."""
    filled_on, text = on(day).isoformat(), json.dumps(sent)
    record = PatientRecord(
        0, "", filled_on, at, number or f"{day}{product}", 0, str(quantity), part, "", by, filled_on, days, product, 1
    )
    return build_supply(record, text, read_original(text), known, on(400))


def used(*supplies):
    return [
        ((one.starts_on - FIRST).days, (one.ends_on - FIRST).days, one.days_early)
        for one in adjust_for_refills(supplies)
    ]
