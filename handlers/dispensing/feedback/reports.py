"""Turn the status report of a submission into the reply to its sender (rules 46, 47).

A *result* is a status report as JSON, as it is stored and sent in the reply.
"""

from collections.abc import Mapping, Sequence
from typing import Any

from pydantic import JsonValue

from handlers.outcomes import Done, Refuse
from messages.asap.report import FileReport
from store.dispensing.dispensations import Counts


def build_result(report: FileReport, counts: Sequence[Counts]) -> dict[str, JsonValue]:
    """Return the report with the outcome of the records, in the stable shape for senders (rule 47)."""
    pharmacies: list[JsonValue] = []
    for index, validation_counts in enumerate(report.pharmacies):
        storage_counts = counts[index] if index < len(counts) else Counts()
        pharmacies.append({**validation_counts.as_json(), **storage_counts.by_name()})
    void_counts: dict[str, JsonValue] = {}
    if report.form == "void" and counts:  # These counts are for the whole transaction, not for one pharmacy.
        void_counts = {"voided": counts[0].voided, "voids_not_found": counts[0].voids_not_found}
    return {**report.as_json(), "pharmacies": pharmacies, **void_counts}


def get_pharmacy_number(pharmacy: Mapping[str, Any]) -> str:
    """Return the number under which the records of a pharmacy in a result are stored (rule 48)."""
    return str(pharmacy["dea"] or pharmacy["npi"] or pharmacy["ncpdp"])


def build_outcome(result: Mapping[str, Any]) -> Done:
    """Return the outcome that a report states, or raise it."""
    if result.get("status") == "refused":
        raise Refuse(result["code"], result["text"], keeps_writes=True, result=result)
    code = result.get("code")  # reports of earlier versions have neither status nor code
    return Done(result, status=result.get("status", "accepted"), code=code, text=result["text"] if code else None)


def format_pharmacy_numbers(dea: str, ncpdp: str, npi: str) -> str:
    """Return the numbers of a pharmacy as one text."""
    identifiers = [f"{name} {value}" for name, value in (("DEA", dea), ("NCPDP", ncpdp), ("NPI", npi)) if value]
    return " · ".join(identifiers) or "no identifier"
