"""Translate the facts of e-mails that an earlier release left in the outbox.

Stored facts are a format that every later release must read. A new fact is optional in ``notice.toml``, and if it follows from
the old facts, it is derived here. A fact that no template shows any more is dropped here.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any

from messages.answer import status_of
from messages.earlier_digest import fields_of_row

Facts = Mapping[str, Any]

_RETIRED: Mapping[str, tuple[str, ...]] = {
    "account.deactivated": ("until",),
    "account.email_change_confirm": ("name",),
    "account.reinstated": ("until",),
    "account.revoked": ("until",),
    "registration.email_verification": ("name",),
    "registration.received": ("applicant_name",),
    "submission.error_reminder": ("days_left", "file_name", "last_on", "pharmacy", "reported_on", "transaction"),
}


def in_present_form(notice: str, facts: Facts) -> Facts:
    """Return the facts as the notice declares them today. Facts of today stay as they are."""
    if notice == "administrators.digest" and isinstance(facts.get("sections"), list | tuple):
        facts = {**facts, "sections": [_with_ids(section) for section in facts["sections"]]}
    if notice in _DERIVED:
        added, derive = _DERIVED[notice]
        if facts.keys().isdisjoint(added):
            facts = {**derive(facts), **facts}
    return {name: value for name, value in facts.items() if name not in _RETIRED.get(notice, ())}


def _with_ids(section: object) -> object:
    """Return a section of the digest with the ids of its rows. A wrong shape stays, for the check of the facts to name it."""
    if not isinstance(section, Mapping) or "ids" in section or not isinstance(section.get("rows"), list | tuple):
        return section
    rows = [fields_of_row(str(row)) for row in section["rows"]]
    return {**section, "ids": [[row["reference"], row["by"]] for row in rows]}


def _renewal_page(facts: Facts) -> Facts:
    credential = str(facts.get("credential"))
    kind = "dea" if "DEA" in credential else "license" if "license" in credential else "csp"
    return {"renewal_page": f"renew_{kind}"}


def _files_with_errors(facts: Facts) -> Facts:
    """Return the one file of which the reminder spoke. It did not repeat the faults of the status report."""
    if "transaction" not in facts:
        return {}
    file = {name: facts.get(name) for name in ("pharmacy", "errors", "reported_on", "last_on")}
    return {"files": [file | {"file": facts.get("file_name") or f"file {facts['transaction']}"}], "faults": []}


def _outcome_of_file(facts: Facts) -> Facts:
    """Return the status and its sentence. An error without a record in error is about a zero report."""
    total = sum(counts["total"] for counts in facts.get("in_all", ()))
    in_error = sum(counts["with_errors"] for counts in facts.get("in_all", ()))
    if in_error:
        status, text = status_of(total, in_error), f"We could not store {in_error} of {total} records."
    elif any(fault["severity"] != "warning" for fault in facts.get("faults", ())):
        status, text = status_of(total + 1, 1), "Please correct the points below."
    else:
        status, text = "accepted", "We accepted your file."
    return {"status": status, "text": text, "zero_reports": []}


_DERIVED: Mapping[str, tuple[tuple[str, ...], Callable[[Facts], Facts]]] = {
    "credential.expiring": (("renewal_page",), _renewal_page),
    "credential.lapsed": (("renewal_page",), _renewal_page),
    "submission.error_reminder": (("files", "faults"), _files_with_errors),
    "submission.status_report": (("status", "text", "zero_reports"), _outcome_of_file),
}
"""For each notice the facts that the earlier form lacks, and the function that derives them."""
