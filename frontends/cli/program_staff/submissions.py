"""`pmp submissions`: show the files and records that pharmacies sent, and their status reports (rules 46, 47)."""

import json as jsonlib
from collections.abc import Sequence
from typing import Annotated, Any, Literal

from cyclopts import App, Parameter

from frontends.cli.app import (
    NO_LIMIT,
    POSITIVE,
    AsJson,
    LimitOption,
    choice_to_filter,
    load_site_settings,
    open_existing_store,
)
from frontends.cli.output import (
    format_stored_date,
    format_stored_timestamp,
    print_fields,
    print_json,
    print_line,
    print_list,
    print_table,
)
from frontends.cli.replies import Report, replace_underscores
from messages.errors import Permanent
from store.contract import Row, Transaction
from store.dispensing import submissions, unlisted_faults

app = App(name="submissions", help="List pharmacy submissions, and view their file status reports.")

Outcome = Literal["any", "accepted", "partly_accepted", "refused"]
Verdict = Literal["any", "accepted", "partly_accepted", "refused", "failed", "zero_report", "test", "void"]
Number = Annotated[int, Parameter(help="The number from `pmp submissions list`.", validator=POSITIVE)]
# These are the keys of a submission in the ``--json`` output. `pmp submissions show` also prints them as text.
_JSON_FIELDS = (
    "no sender transaction_control status verdict version file_name body_bytes received_at seq open_errors".split()
)
_TEST_COUNT_TITLES = {
    "total": "total",
    "valid": "validated, not saved",
    "with_errors": "with errors",
    "with_warnings": "with warnings",
}
_COUNT_KEYS = "total stored duplicates revised voided voids_not_found with_errors with_warnings".split()


@app.command(name="list")
async def list_(
    *,
    sender: Annotated[str, Parameter(help="Filter by broker user.")] = "",
    status: Annotated[Outcome, Parameter(help="Filter by status.")] = "any",
    verdict: Annotated[Verdict, Parameter(help="Filter by verdict. `accepted` includes `partly_accepted`.")] = "any",
    before: Annotated[
        int, Parameter(help="Show the next page: only submissions with a lower number.", validator=POSITIVE)
    ] = NO_LIMIT,
    most: LimitOption = 100,
    json: AsJson = False,
) -> None:
    """List submissions, newest first, with the number of records that still need to be corrected."""
    # ``choice_to_filter`` turns "any" into an empty filter, which matches every submission.
    filters = {"sender": sender, "status": choice_to_filter(status), "verdict": choice_to_filter(verdict)}
    async with open_existing_store(load_site_settings()) as store:
        rows = await store.read(lambda tx: submissions.load_page(tx, **filters, before=before, limit=most))
    print_list(
        "Submissions",
        rows,
        {
            "no": "no",
            "received": lambda row: format_stored_timestamp(row["received_at"]),
            "sender": "sender",
            "status": _format_status,
            "to correct": lambda row: row["open_errors"] or None,
            "transaction": "transaction_control",
            "file": "file_name",
        },
        json=json,
        fields=_JSON_FIELDS,
        next_steps=["Run `pmp submissions report NO` to see a submission's errors and warnings"],
    )


@app.command
async def show(no: Number, /, *, json: AsJson = False) -> None:
    """Show a submission, with the record counts for each pharmacy."""
    row = await _load_submission(no)
    report = jsonlib.loads(row["report"])
    pharmacies = report["pharmacies"]
    details = {name: row[name] for name in (*_JSON_FIELDS, "created_at")}
    if json:
        print_json(details | {"pharmacies": pharmacies})
        return
    print_fields(details)
    count_titles = _TEST_COUNT_TITLES if row["verdict"] == "test" else _choose_count_columns(pharmacies)
    keys = ["dea", "npi", "ncpdp", *count_titles]
    table_rows = [[pharmacy[key] for key in keys] for pharmacy in pharmacies]
    print_table("Records", ["dea", "npi", "ncpdp", *count_titles.values()], table_rows)
    print_line(f"→ Run `pmp submissions report {no}` to see the errors and warnings ({report['faults_total']}).")


def _choose_count_columns(pharmacies: Sequence[Report]) -> dict[str, str]:
    """Return the key and title of the total, and of each count that is not zero for every pharmacy."""
    return {
        key: replace_underscores(key)
        for key in _COUNT_KEYS
        if key == "total" or any(pharmacy[key] for pharmacy in pharmacies)
    }


@app.command(name="report")
async def report_(no: Number, /, *, json: AsJson = False) -> None:
    """Show all errors and warnings of a submission. With --json, print its status report exactly as the sender received it."""
    row = await _load_submission(no)
    report = jsonlib.loads(row["report"])
    if json:
        print_json(report)
        return
    faults = [*report["faults"], *await _load_unlisted_faults(row["seq"])]
    print_list(
        f"Errors and warnings ({len(faults)} of {report['faults_total']})",
        faults,
        {
            "check": "check",
            "severity": "severity",
            "pharmacy": lambda error: error.get("pharmacy"),
            "prescription": "prescription",
            "filled": lambda error: format_stored_date(error.get("fill_date") or "", short=True),
            "field": lambda error: error["field"] or error["segment"],
            "message": "message",
        },
        json=False,
    )


def _format_status(row: Row) -> str:
    """Return the status, and the type of a submission without records to store."""
    submission_type = row["verdict"] if row["verdict"] in ("zero_report", "test", "void") else ""
    status = "rejected" if row["status"] == "refused" else row["status"]
    return replace_underscores(f"{status} ({submission_type})" if submission_type else status)


async def _load_submission(number: int) -> Row:
    async with open_existing_store(load_site_settings()) as store:
        row = await store.read(lambda tx: submissions.get(tx, number))
    if row is None:
        raise Permanent(f"There is no submission {number}.")
    return row


async def _load_unlisted_faults(seq: int) -> list[dict[str, Any]]:
    async def load(tx: Transaction) -> list[dict[str, Any]]:
        return [fault async for _, fault in unlisted_faults.iter_faults(tx, seq)]

    async with open_existing_store(load_site_settings()) as store:
        return await store.read(load)
