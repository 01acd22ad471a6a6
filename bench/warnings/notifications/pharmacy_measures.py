"""Compare the follow-up on pharmacies with what they really reported."""

from __future__ import annotations

import json
from collections.abc import Sequence

from bench.warnings.notifications.measures import Measure
from bench.warnings.notifications.pharmacies import Pharmacy, Truth
from bench.warnings.notifications.script import Transcript

_FOLLOW_UP_PAGES = ("admin_pharmacy", "admin_file")
"""The sections of the administrators' daily email that follow up on reporting link to these pages."""


def measure_pharmacies(pharmacies: Sequence[Pharmacy], transcript: Transcript) -> list[Measure]:
    wrongly_overdue = Measure("compliant pharmacies that are ever listed as overdue", "0")
    wrongly_escalated = Measure("compliant pharmacies that the administrators' daily email ever names")
    escalated = Measure("failed files and skipped overdue periods that reach administrators", "all")
    still_overdue = Measure("silent pharmacies that stay overdue after sending an old record")
    still_pursued = Measure("pharmacies that are still followed up after sending the missing fills")
    for pharmacy in pharmacies:
        judged_days = set(range(pharmacy.judged_from, pharmacy.days[-1] + 1))
        overdue_days = _find_overdue_days(pharmacy, transcript) & judged_days
        escalation_days = _find_escalation_days(pharmacy, transcript) & judged_days
        match pharmacy.truth:
            case Truth.COMPLIANT:
                notice_days = _find_email_days(pharmacy, transcript, "submission.overdue")
                wrongly_overdue.add(pharmacy.kind, bool(overdue_days or notice_days))
                wrongly_escalated.add(pharmacy.kind, bool(escalation_days))
            case Truth.UNRESOLVED:
                escalated.add(pharmacy.kind, bool(escalation_days))
            case Truth.SILENT:
                still_overdue.add(pharmacy.kind, overdue_days == judged_days)
            case Truth.RESOLVED:
                reminder_days = _find_email_days(pharmacy, transcript, "submission.error_reminder") & judged_days
                still_pursued.add(pharmacy.kind, bool(overdue_days or escalation_days or reminder_days))
    return [wrongly_overdue, wrongly_escalated, escalated, still_overdue, still_pursued]


def _find_overdue_days(pharmacy: Pharmacy, transcript: Transcript) -> set[int]:
    """Return the days on which the administrators' list of late pharmacies has this one."""
    days = set()
    for day, rows in transcript.find_lists().items():
        if any(row["number"] == pharmacy.dea for row in rows):
            days.add(day)
    return days


def _find_escalation_days(pharmacy: Pharmacy, transcript: Transcript) -> set[int]:
    """Return the days on which the administrators' daily email names the pharmacy or its gateway."""
    days = set()
    for email in transcript.find_emails("administrators.digest"):
        sections = [section for section in email.variables["sections"] if section["page"] in _FOLLOW_UP_PAGES]
        text = json.dumps(sections)
        if pharmacy.dea in text or pharmacy.sender in text:
            days.add(email.day)
    return days


def _find_email_days(pharmacy: Pharmacy, transcript: Transcript, template: str) -> set[int]:
    return {email.day for email in transcript.find_emails(template) if email.recipient == pharmacy.email}
