"""Make up a patient report without a store, for tests of how it is shown."""

from datetime import UTC, date, datetime, timedelta
from typing import Any

from messages.history import Criteria, Period
from messages.history_report import (
    Assessment,
    Caution,
    Fill,
    HistoryReport,
    Identity,
    Pharmacy,
    Prescriber,
    ReportedPatient,
    Summary,
    Thresholds,
)

TODAY = date(2026, 12, 7)
OXYCODONE = {"drug": "Oxycodone", "strength": "10 mg", "drug_class": "opioid", "mme_per_day": 45}
ALPRAZOLAM = {"drug": "Alprazolam", "strength": "0.5 mg", "drug_class": "benzodiazepine", "prescriber": 2}
UNKNOWN = {"drug": "Drug 99912345678", "is_unknown": True}
UNKNOWN_DRUG = Caution(code="unknown_drug", text="One drug is not known.", fills=(1,))
BILL = {"no": 1, "first_name": "BILL", "last_name": "EXAMPLE", "date_of_birth": date(1980, 1, 31), "town": "AVON"}


def assessed(mme=45, result="not_reached"):
    """Return assessments with this result for the MME and the overlap."""
    known = {"result": result, "is_complete": result != "cannot_tell"}
    return (
        Assessment(rule="prescribers_and_dispensers", result="not_reached", highest=2, pharmacies=1, is_complete=True),
        Assessment(rule="opioid_with_benzodiazepine", highest=0, **known),
        Assessment(rule="daily_mme", highest=mme, **known),
    )


def changed(part, **fields):
    return part.model_copy(update=fields)


def fill(no: int, days_ago: int, **fields: Any) -> Fill:
    """Return a supply for 30 days."""
    day = TODAY - timedelta(days=days_ago)
    values: dict[str, Any] = {
        "no": no, "identity": 1, "prescriber": 1, "pharmacy": 1, "filled_on": day, "written_on": day, "starts_on": day,
        "ends_on": day + timedelta(days=29), "prescription_number": f"70{no}", "fill_number": 0, "quantity": "90",
        "days_supply": 30, "ndc": "00093005801",
    }  # fmt: skip
    return Fill(**values | fields)


def report(*fills: Fill, last_name: str = "EXAMPLE", **fields: Any) -> HistoryReport:
    """Return a report of Robin Example."""
    born_on = date(1980, 1, 31)
    identity = Identity(
        no=1, last_name=last_name, first_name="ROBIN", date_of_birth=born_on, first_fill_on=TODAY, last_fill_on=TODAY
    )
    patient = ReportedPatient(
        last_name=last_name, first_name="ROBIN", date_of_birth=born_on, age=46, gender="M", street="12 ELM ST",
        town="HARTFORD", state="CT", zip="06103", identities=(identity,),
    )  # fmt: skip
    made_at = datetime(2026, 12, 7, 14, 14, tzinfo=UTC)
    values: dict[str, Any] = {
        "report_id": "H2026-000017", "made_at": made_at, "complete_to": made_at, "made_for": "Ada Sample",
        "role": "prescriber", "state": "Connecticut", "patient": patient if fills else None, "fills": fills,
        "criteria": Criteria(last_name=last_name, first_name="ROBIN", date_of_birth=born_on),
        "period": Period(from_on=date(2025, 12, 8), to_on=TODAY),
        "summary": Summary(
            prescriptions=len(fills), fills=len(fills), prescribers=2, pharmacies=1, private_pay=0, active_mme=45,
            mme_is_complete=True, overlap_days=6,
        ),
        "thresholds": Thresholds(daily_mme=90, prescribers=5, pharmacies=5, window_days=90), "indicators": (),
        "assessments": assessed(),
        "prescribers": (
            Prescriber(no=1, name="ADA SAMPLE"), Prescriber(no=2, name="BEN REED", phone="8605550107"),
        ),
        "pharmacies": (Pharmacy(no=1, name="ELM STREET PHARMACY", reported_to=TODAY - timedelta(days=1)),),
    }  # fmt: skip
    return HistoryReport(**values | fields)
