"""The differences that a rule or the manual intends, for the rows of both tables."""

from unittest.mock import ANY

from tests.correction.differences import RightDifference
from tests.correction.story import npi_of
from tests.correction.tables import facts
from tests.correction.tables.facts import AT_THRESHOLD, BUYER, MAIDEN_NAME, SOLD_PROGRAM

_REPORT = r"(report of [^:]*|prescriptions of [^:]*|law enforcement): \.report"
_FIRST_FILL = "|".join(record["DSP02"] for record in facts.FIRST_RECORDS)
_FHIR_IDENTIFIER = (
    r"FHIR of \w+: \.(Organization-\d\.identifier\[#\d\]|MedicationDispense-\d\.performer.*\.identifier)\.value"
)


def _cite_buyers_number(kind: str, sellers: str, buyers: str) -> RightDifference:
    return RightDifference(
        f"buyer's {kind}",
        rf"{_REPORT}\.pharmacies\[SOLD PROGRAM\]\.{kind}|{_FHIR_IDENTIFIER}",
        "A pharmacy keeps its records when it is sold (rule 48), so its current entry supplies a number that a record omits.",
        values=(sellers, buyers),
    )


BUYERS_DEA = _cite_buyers_number("dea", SOLD_PROGRAM.dea, BUYER.dea)
BUYERS_NPI = _cite_buyers_number("npi", npi_of(SOLD_PROGRAM), npi_of(BUYER))

FORMER_NUMBERS = (
    *(
        RightDifference(
            f"former number of {dispenser.name}",
            rf"{_REPORT}\.pharmacies\[{dispenser.name}\]\.dea|{_FHIR_IDENTIFIER}",
            "A stored record keeps the pharmacy number under which it arrived (pharmacy-registry.md).",
            values=(dispenser.dea, facts.former_dea_of(dispenser)),
        )
        for dispenser in facts.DISPENSERS
    ),
    RightDifference(
        "former numbers in the registry",
        r"dispensers: \.[A-Z ]+\.former_numbers\[FP\d+\]",
        "A replaced number becomes a former number (pharmacy-registry.md).",
        values=(None, ANY),
    ),
)

NPI_AS_KEY = tuple(
    RightDifference(
        f"NPI as the key of {dispenser.name}",
        rf"(pharmacies|missing_days) of \w+: \.{dispenser.name}\.dispenser",
        "A dispenser that is registered without a DEA number is identified by its NPI (rule 48).",
        values=(dispenser.dea, npi_of(dispenser)),
    )
    for dispenser in (facts.RETAIL, facts.CLINIC)
)

_NO_DEA_REASON = (
    "The registry shows the numbers that were entered, and names an entry by its DEA number or else its NPI (rule 48)."
)
_UNREGISTERED_REASON = (
    "If the registry lacks the number of a program's records, the task is to register it (pharmacy-registry.md)."
)
ENTRY_WITHOUT_DEA = (
    *NPI_AS_KEY,
    RightDifference(
        "no DEA number in the registry",
        r"dispensers: \.([A-Z ]+\.dea|BUYER\.former_numbers\[BP\d+\])",
        _NO_DEA_REASON,
        values=(ANY, None),
    ),
    RightDifference(
        "NPI in the administrators' lists",
        r"dispensers: \.[A-Z ]+\.number|tasks: \[possible-opioid-treatment-programs\]\.rows\[[A-Z ]+\]\.reference",
        _NO_DEA_REASON,
    ),
    RightDifference(
        "task to register a number",
        r"tasks: \[possible-opioid-treatment-programs-that-are-not-registered\]",
        _UNREGISTERED_REASON,
        values=(None, ANY),
    ),
    RightDifference(
        "number of tasks",
        r"emails: \[\S+\]\.subject",
        _UNREGISTERED_REASON,
        values=("Tasks: 3 new – November 3", "Tasks: 8 new – November 3"),
    ),
    RightDifference(
        "no DEA number in a reminder",
        r"emails: \[contact\d@\S+\]\.(subject|lines\[.*(DEA|NCPDP|NPI|\d{10}).*\])",
        _NO_DEA_REASON,
    ),
)

PRESCRIBER_WITHOUT_DEA = (
    RightDifference(
        "no DEA number to show",
        r"report of IMOGEN [^:]*: \.report\.prescribers\[\w+ ALDER\]\.dea|FHIR of VANDERHOLT: \.Practitioner-2\.identifier\[#2\]",
        "A report shows what pharmacies reported (rules 50 and 91), and her only fill by this prescriber has no DEA number.",
        values=(ANY, None),
    ),
    RightDifference(
        "NPI with another last name",
        r"prescriptions of REG-0003: \.report\.(summary\.prescribers|fills\[RENAMED1\]\.prescriber|prescribers\[\w+ BIRCH\])",
        "An NPI identifies a prescriber only together with a similar last name (history.md).",
    ),
)

_NO_REPORT_DATE = r"dispensers: \.(BUYER|[A-Z ]*PROGRAM)\.last_report_on"
REPORT_BEFORE_REGISTRY = RightDifference(
    "report before the registry",
    _NO_REPORT_DATE,
    "A file that arrives while the registry is empty belongs to no entry, so the registry comes first (pharmacy-files.md).",
    values=(ANY, None),
)

_IMPORTED_MARK_REASON = (
    "A report marks the fills that come from the previous system (``marks`` in messages/history_report.py)."
)
_NO_ALERT_REASON = "An imported fill does not by itself raise a clinical alert (rule 130), and it is her only opioid."
IMPORT = (
    RightDifference(
        "imported mark",
        rf"{_REPORT}\.fills\[({_FIRST_FILL})\]\.marks\[imported\]",
        _IMPORTED_MARK_REASON,
        values=(None, "imported"),
    ),
    RightDifference(
        "imported mark in FHIR",
        r"FHIR of \w+: \.MedicationDispense-\d\.note\[Imported from the previous system\]",
        _IMPORTED_MARK_REASON,
        values=(None, ANY),
    ),
    RightDifference(
        "imported fill is not late",
        rf"{_REPORT}\.fills\[BELOW1\]\.marks\[late\]|FHIR of BELOWICK: \.MedicationDispense-3\.note\[Reported late\]",
        "An imported fill is never late (rule 130).",
        values=(ANY, None),
    ),
    RightDifference(
        "import is no report",
        _NO_REPORT_DATE,
        "An imported fill does not satisfy the pharmacy's duty to report (rule 130).",
        values=(ANY, None),
    ),
    RightDifference(
        "import raises no alert",
        r"(announced alerts|alerts of \S+): \[VANDERHOLT daily_mme.*\]",
        _NO_ALERT_REASON,
        values=(ANY, None),
    ),
)


def cite_criterion(name: str, value: object = ANY) -> RightDifference:
    return RightDifference(
        f"{name} in the criteria",
        rf"{_REPORT}\.criteria\.{name}",
        "A report repeats what the user searched for (rules 87 and 112).",
        values=(None, value),
    )


COMPARED_CRITERIA = RightDifference(
    "compared criteria",
    r"audit of \S+: \.audit\.(persons|searches\[#\d\]\.chosen)\[#\d\]\.(agrees\[sex\]|(agrees|differs)\[ZIP code\])",
    "A candidate's ``agrees`` and ``differs`` compare the details that the search has (history.md).",
    values=(None, ANY),
)

SEARCHED_NAME = RightDifference(
    "searched name",
    rf"{_REPORT}\.criteria\.last_name|audit of \S+: \.audit\.(searches\[#\d+\]\.names|persons)\[#1\]\.last_name",
    "Reports and audits repeat the name that was searched for (rules 112 and 124).",
    values=(AT_THRESHOLD.last_name, MAIDEN_NAME.last_name),
)


def cite_unknown_sex(sex: str) -> tuple[RightDifference, ...]:
    """Return the differences of a patient whose records all have this sex, and not F."""
    reason = (
        "A patient has the sex that the pharmacies reported (rule 50), and it is a part of the patient's key (rule 82)."
    )
    return (
        RightDifference(
            "reported sex",
            r"report of YSOLDE [^:]*: \.report\.patient\.gender|audit of BRASKETT: \.audit\.persons\[#1\]\.gender",
            reason,
            values=("F", sex),
        ),
        RightDifference("sex in FHIR", r"FHIR of BRASKETT: \.Patient-1\.gender", reason, values=("female", "unknown")),
        RightDifference("key without a sex", r"audit of BRASKETT: \.audit\.persons\[#1\]\.patient_id", reason),
    )
