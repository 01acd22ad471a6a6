"""`pmp submissions`: files and lists of records that pharmacies sent, and their reports (rules 46, 47)."""

from __future__ import annotations

import json as jsonlib
from collections.abc import Mapping
from typing import Annotated, Literal

from cyclopts import App, Parameter

from messages.answer import Answer
from messages.errors import Permanent
from store.contract import Row
from store.dispensing import submissions
from workers.cli.app import EVERYTHING, POSITIVE, AsJson, Most, existing_store, or_any, site_settings
from workers.cli.output import moment, print_fields, print_json, print_list, print_table, say, say_folded

Report = Mapping[str, object]

app = App(name="submissions", help="List the files and records that pharmacies sent, and see their reports.")

Outcome = Literal["any", "accepted", "partly_accepted", "refused"]
Verdict = Literal["any", "accepted", "partly_accepted", "refused", "failed", "zero_report", "test", "void"]
Number = Annotated[int, Parameter(help="The number from `pmp submissions list`.", validator=POSITIVE)]
_FIELDS = (
    "no sender transaction_control status verdict version file_name body_bytes received_at seq open_errors".split()
)
_CHECKED = {
    "total": "total",
    "valid": "checked, not stored",
    "with_errors": "with errors",
    "with_warnings": "with warnings",
}
_COUNTS = "total stored duplicates revised voided voids_not_found with_errors with_warnings".split()


@app.command(name="list")
async def list_(
    *,
    sender: Annotated[str, Parameter(help="Only from this broker user.")] = "",
    status: Annotated[Outcome, Parameter(help="Only with this status.")] = "any",
    verdict: Annotated[Verdict, Parameter(help="Only with this verdict; accepted includes partly_accepted.")] = "any",
    before: Annotated[
        int, Parameter(help="Only smaller numbers, to see the next page.", validator=POSITIVE)
    ] = EVERYTHING,
    most: Most = 100,
    json: AsJson = False,
) -> None:
    """List submissions, newest first, with the number of records that still need a correction."""
    filters = {"sender": sender, "status": or_any(status), "verdict": or_any(verdict)}
    async with existing_store(site_settings()) as store:
        rows = await store.read(lambda tx: submissions.listed(tx, **filters, before=before, most=most))
    print_list(
        "Submissions",
        rows,
        {
            "no": "no",
            "received": lambda row: moment(row["received_at"]),
            "sender": "sender",
            "status": _shown,
            "to correct": lambda row: row["open_errors"] or None,
            "transaction": "transaction_control",
            "file": "file_name",
        },
        json=json,
        fields=_FIELDS,
        next_steps=["`pmp submissions report NO` shows what was wrong"],
    )


@app.command
async def show(no: Number, /, *, json: AsJson = False) -> None:
    """Show one submission, and for each pharmacy what happened to its records."""
    row = await _one(no)
    report = jsonlib.loads(row["report"])
    shown = {name: row[name] for name in (*_FIELDS, "created_at")}
    if json:
        print_json(shown | {"pharmacies": report["pharmacies"]})
        return
    print_fields(shown)
    counts = {
        name: name.replace("_", " ")
        for name in _COUNTS
        if name == "total" or any(one[name] for one in report["pharmacies"])
    }
    if row["verdict"] == "test":
        counts = _CHECKED
    print_table(
        "Records",
        ["dea", "npi", "ncpdp", *counts.values()],
        [[one["dea"], one["npi"], one["ncpdp"], *(one[name] for name in counts)] for one in report["pharmacies"]],
    )
    say(f"→ `pmp submissions report {no}` lists the problems ({report['faults_total']}).")


@app.command(name="report")
async def report_(no: Number, /, *, json: AsJson = False) -> None:
    """Show the report that the sender got. --json prints exactly that."""
    report = jsonlib.loads((await _one(no))["report"])
    if json:
        print_json(report)
        return
    print_list(
        f"Problems ({len(report['faults'])} of {report['faults_total']})",
        report["faults"],
        {
            "check": "check",
            "severity": "severity",
            "pharmacy": lambda one: one.get("pharmacy"),
            "prescription": "prescription",
            "filled": lambda one: one.get("fill_date"),
            "field": lambda one: one["field"] or one["segment"],
            "message": "message",
        },
        json=False,
    )


def _shown(row: Row) -> str:
    """Return the status, and the type of a submission without records to store."""
    form = row["verdict"] if row["verdict"] in ("zero_report", "test", "void") else ""
    return _words(f"{row['status']} ({form})" if form else row["status"])


async def _one(no: int) -> Row:
    async with existing_store(site_settings()) as store:
        row = await store.read(lambda tx: submissions.get(tx, no))
    if row is None:
        raise Permanent(f"There is no submission {no}.")
    return row


def show_answer(name: str, answer: Answer) -> None:
    """Print an answer and the next step."""
    report = answer.result if answer.result is not None and "pharmacies" in answer.result else None  # a record has none
    if report is not None:
        show_report(name, report)
        return
    code = f" ({answer.code})" if answer.code else ""
    result = f" {jsonlib.dumps(answer.result)}" if answer.result else ""
    say_folded(f"{name}: {_words(answer.status)}.{f' {answer.text}' if answer.text else ''}{code}{result}")
    for fault in answer.faults:
        say_folded(f"{fault.field}: {fault.text} ({fault.code})", indent="  ", rest="    ")
    if answer.until is not None:
        say(f"  It waits until {answer.until:%Y-%m-%d %H:%M} UTC at most. `pmp trace {answer.message_id}` shows more.")
    if answer.status == "failed":
        say("An operator must look at it: see `pmp dead-letters list`.")


def show_report(name: str, report: Report) -> None:
    """Print a report: status, counts for each pharmacy, and the problems."""
    blocks = _rows(report, "pharmacies")
    what = f"ASAP {report['version']}, transaction {report['transaction']}" if report["version"] else "no ASAP version"
    say_folded(f"{name}: {_words(report.get('status', 'accepted'))}. {report.get('text', '')} ({what})")
    if "voided" in report:
        say(f"  records voided: {report['voided']}, transactions not found: {report['voids_not_found']}")
    if blocks:
        columns = list(blocks[0])
        titles = [column.replace("_", " ") for column in columns]
        print_table("Records by pharmacy", titles, [[block[column] for column in columns] for block in blocks])
    faults = _rows(report, "faults")
    for fault in faults:
        filled = f", filled {fault['fill_date']}" if fault.get("fill_date") else ""
        of = f", {fault['pharmacy']}" if len(blocks) > 1 and fault.get("pharmacy") else ""
        about = f"{of}, prescription {fault['prescription']}{filled}" if fault.get("prescription") else of
        say_folded(f"{fault['check']} {fault['severity']}{about}: {fault['message']}", indent="  ", rest="    ")
    total = report.get("faults_total")
    if isinstance(total, int) and total > len(faults):
        say(f"  … and {total - len(faults)} more.")
    if faults:
        say("For the software vendor:")
    for fault in faults:
        say(f"  {fault['check']} {fault.get('for_vendor', '')}")


def _rows(report: Report, name: str) -> list[Report]:
    found = report.get(name)
    return [row for row in found if isinstance(row, Mapping)] if isinstance(found, list | tuple) else []


def _words(status: object) -> str:
    return str(status).replace("_", " ")
