"""Find the differences between two sites' views, and list those that are right."""

import json
import re
from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Mapping
from typing import Any, NamedTuple
from unittest.mock import ANY


class Difference(NamedTuple):
    """``path`` begins with the view's name, as in ``tasks: [overdue].number``. None means that a site lacks the value."""

    path: str
    clean: Any
    faulty: Any

    def __str__(self) -> str:
        return f"{self.path}: {json.dumps(self.clean)[:300]} without the mistakes, {json.dumps(self.faulty)[:300]} with them"


class RightDifference(NamedTuple):
    """``path`` is a regular expression for the whole path of a difference.

    If it has a group named ``subject``, the difference is right only for the subjects that the story has excused.
    """

    name: str
    path: str
    reason: str
    values: tuple[Any, Any] | None = None
    """The only values that the clean and the faulty site may have, if the reason holds in just one direction."""


RIGHT_DIFFERENCES = (
    RightDifference(
        "request IDs",
        r"(report|prescriptions) of [^:]*: \.(message_id|request_id|report\.report_id)",
        "Every request has its own IDs.",
    ),
    RightDifference(
        "serial numbers",
        r"(open_errors of .*\.error_id|(dispensers|uncorrected_files): .*\.file|duplicate_patients: \[[^]]*\]\.no"
        r"|tasks: \[submissions-with-uncorrected-errors\].*\.reference)",
        "Files, errors and possible matches are numbered as they arrive, and the mistakes and remedies have used up numbers.",
    ),
    RightDifference(
        "late mark",
        r"(report|prescriptions) of .*\.fills\[(?P<subject>\w+)\]\.marks\[late\]",
        "A record that arrived under its key after the deadline, for the first time or after a void, was late (rule 40).",
        values=(None, "late"),
    ),
    RightDifference(
        "account history",
        r"accounts: \[[^]]*\]\.changes\[#\d+\]",
        "Like the audit trail, an account's history keeps the wrong decision and its reversal (rules 20 and 60).",
    ),
    RightDifference(
        "start of a suspension",
        r"accounts: \[[^]]*\]\.(causes\[#\d+\]\.since_at|changes\[#\d+\]\.at)",
        "If a wrong license list ended a sanction, the user had access until the current list suspended the account again.",
    ),
    RightDifference(
        "start of a follow-up",
        r"uncorrected_files: (\[missing_days\]\.(reported_on|transaction)| order)",
        "If a wrong entry in the registry hid a missing day, the entry's correction opens the error, and not the next file. "
        "The list is in the order in which the errors were opened.",
    ),
    RightDifference(
        "row that was listed late",
        r"emails: \[[^]]*\]\.subject",
        "If a mistake hid a missed review until after Friday's email, its row is still new in Monday's (rule 11).",
        values=("No new tasks today – November 10", "Daily summary – November 10"),
    ),
    RightDifference(
        "alert that was raised late",
        r"alerts of [^:]*: \[(?P<subject>.+) \S+\]\.is_viewed",
        "An alert is viewed if the report was opened after the notification (rule 29). If a mistake hid the risk, the "
        "prescriber may have searched before the alert existed.",
        values=(True, False),
    ),
    RightDifference(
        "alert for a closed account",
        r"announced alerts: \[.* (?P<subject>\S+)\]",
        "An alert is emailed for a week. If the account was closed or suspended for that long, the alert is only listed.",
        values=(ANY, None),
    ),
    RightDifference(
        "access under a merge",
        r"accesses in the report of \S+ (?P<subject>\S+) \S+: \[[^]]*\]",
        "While two strangers were merged, a report on one of them also showed the other's fills (rule 119).",
        values=(None, ANY),
    ),
    RightDifference(
        "search without a report",
        r"accesses in the [^:]*: \[(?P<subject>[^]]*)\]",
        "The search returned a report on only one site: a mistake hid the patient's only fills, or gave her another's.",
    ),
)
"""The only differences that may remain after a remedy. Add one only if showing the same on both sites would be untrue.

Three records of the past are right to differ too, and no view reads them: the audit trail (rule 60), the list of a pharmacy's
submissions (rule 50), and the emails that were sent before the last morning, which nobody can take back. But an alert that
one site has announced must have been announced on the other too.
"""

_ROW_NAMES = ("prescription_number", "problem", "key", "account_id", "dispenser", "number", "code", "to", "name")
"""The first of these fields that a row has names the row in a path."""


def find_reason(
    difference: Difference,
    excused: Mapping[str, Collection[str]],
    among: Iterable[RightDifference] = RIGHT_DIFFERENCES,
) -> RightDifference | None:
    for right in among:
        match = re.fullmatch(right.path, difference.path)
        if match is None or right.values not in (None, (difference.clean, difference.faulty)):
            continue
        if "subject" not in match.groupdict() or match["subject"] in excused.get(right.name, ()):
            return right
    return None


def compare(path: str, clean: Any, faulty: Any) -> Iterator[Difference]:
    """Yield the differences between two JSON values."""
    if clean == faulty:
        return
    if isinstance(clean, dict) and isinstance(faulty, dict):
        for name in clean | faulty:
            yield from compare(f"{path}.{name}", clean.get(name), faulty.get(name))
    elif isinstance(clean, list) and isinstance(faulty, list):
        clean_rows, faulty_rows = _name_rows(clean), _name_rows(faulty)
        for name in clean_rows | faulty_rows:
            yield from compare(f"{path}[{name}]", clean_rows.get(name), faulty_rows.get(name))
        if clean_rows.keys() == faulty_rows.keys() and list(clean_rows) != list(faulty_rows):
            yield Difference(f"{path} order", list(clean_rows), list(faulty_rows))
    else:
        yield Difference(path, clean, faulty)


def _name_rows(rows: list[Any]) -> dict[str, Any]:
    """Name the rows of a list, so that one additional row is one difference. Rows with the same name are numbered."""
    named, counts = {}, Counter[str]()
    for row in rows:
        name = _name_row(row)
        counts[name] += 1
        named[name if name and counts[name] == 1 else f"{name}#{counts[name]}"] = row
    return named


def _name_row(row: Any) -> str:
    if not isinstance(row, dict):
        return str(row)
    if "patient" in row:
        return f"{row['patient']['last_name']} {row.get('rule', '')}".strip()
    return next((str(row[field]) for field in _ROW_NAMES if field in row), "")
