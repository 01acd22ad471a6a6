"""Upgrade the template variables of emails that an earlier release left in the outbox.

Stored facts are a format that every later release must read. A new fact is optional in ``notice.toml``, and if it
follows from the old facts, it is derived here. A fact that no template shows any more is dropped here.
"""

from collections.abc import Callable, Mapping
from typing import Any

from messages.answer import status_of
from messages.earlier_digest import parse_digest_row

type Facts = Mapping[str, Any]

_REMOVED_VARIABLES: Mapping[str, tuple[str, ...]] = {
    "account.deactivated": ("until",),
    "account.email_change_confirm": ("name",),
    "account.reinstated": ("until",),
    "account.revoked": ("until",),
    "registration.email_verification": ("name",),
    "registration.received": ("applicant_name",),
    "submission.error_reminder": ("days_left", "file_name", "last_on", "pharmacy", "reported_on", "transaction"),
}


def upgrade_variables(notice: str, facts: Facts) -> Facts:
    """Return the facts in the form that the notice declares today. Facts that already have this form are unchanged."""
    if notice == "administrators.digest" and isinstance(facts.get("sections"), list | tuple):
        facts = {**facts, "sections": [_add_row_ids(section) for section in facts["sections"]]}
    if notice in _DERIVED_VARIABLES:
        new_variables, derive = _DERIVED_VARIABLES[notice]
        if facts.keys().isdisjoint(new_variables):
            facts = {**derive(facts), **facts}
    return {name: value for name, value in facts.items() if name not in _REMOVED_VARIABLES.get(notice, ())}


def _add_row_ids(section: object) -> object:
    """Add ``ids`` to a section of the daily digest. An invalid section is unchanged, so that validation reports it later."""
    if not isinstance(section, Mapping) or "ids" in section or not isinstance(section.get("rows"), list | tuple):
        return section
    # Earlier releases stored each row only as a sentence. Parse it to get the item's ID and the user whom it names.
    rows = [parse_digest_row(str(row)) for row in section["rows"]]
    return {**section, "ids": [[row["reference"], row["by"]] for row in rows]}


def _derive_renewal_page(facts: Facts) -> Facts:
    credential = str(facts.get("credential"))
    if "DEA" in credential:
        kind = "dea"
    elif "license" in credential:
        kind = "license"
    else:
        kind = "csp"  # The state's controlled substance practitioner registration.
    return {"renewal_page": f"renew_{kind}"}


def _derive_files_with_errors(facts: Facts) -> Facts:
    """Return the single file that an old reminder was about. Such a reminder did not list the validation errors (``faults``)."""
    if "transaction" not in facts:
        return {}
    file = {name: facts.get(name) for name in ("pharmacy", "errors", "reported_on", "last_on")}
    file["file"] = facts.get("file_name") or f"file {facts['transaction']}"
    return {"files": [file], "faults": []}


def _derive_file_outcome(facts: Facts) -> Facts:
    """Derive the status of a submitted file, and the sentence about it, from its record counts and validation errors."""
    record_counts = facts.get("in_all", ())  # At most one row, with the totals of all pharmacies in the file.
    total = sum(counts["total"] for counts in record_counts)
    rejected = sum(counts["with_errors"] for counts in record_counts)
    if rejected:
        # This is "partly_accepted", or "refused" if every record was rejected.
        status = status_of(parts=total, in_error=rejected)
        text = f"We rejected {rejected} of {total} records."
    elif any(error["severity"] != "warning" for error in facts.get("faults", ())):
        # No record was rejected, so the error is in a zero report ("nothing dispensed"). It counts as one rejected record.
        status = status_of(parts=total + 1, in_error=1)
        text = "Please correct the errors below."
    else:
        status = "accepted"
        text = "We accepted your file."
    return {"status": status, "text": text, "zero_reports": []}


_DERIVED_VARIABLES: Mapping[str, tuple[tuple[str, ...], Callable[[Facts], Facts]]] = {
    "credential.expiring": (("renewal_page",), _derive_renewal_page),
    "credential.lapsed": (("renewal_page",), _derive_renewal_page),
    "submission.error_reminder": (("files", "faults"), _derive_files_with_errors),
    "submission.status_report": (("status", "text", "zero_reports"), _derive_file_outcome),
}
"""For each notice the facts that the earlier form lacks, and the function that derives them."""
