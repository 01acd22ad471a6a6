"""Compare the database at the end with the model. Each check names its rule and its differences."""

import json
from collections import Counter, defaultdict
from datetime import date, datetime

from notifier.catalog import load_catalog
from tests.helpers.every_row import Kept, Tables
from tests.simulation.checks import Check, compared, rule_of
from tests.simulation.model import Month
from tests.simulation.model.book import ADMINISTRATORS, Telling
from tests.simulation.model.calendar import local_day
from tests.simulation.model.listing import RULE_OF
from tests.simulation.model.reporting import Days, walked
from tests.simulation.play import Played

FULL_DAYS = 31
"""So long takes everything: a registration expires after 30 days of waiting (rule 12)."""
NOT_IN_OUTBOX = {"administrators.test_message", *(one.listed_in for one in load_catalog())}
"""Only `pmp mail test` sends the first. The others replace several emails when these are sent."""

NOT_IN_A_MONTH = {
    "conduct.needs_reviewer", "ticket.awaiting", "administrators.discarded",
    "administrators.need", "history.decided", "registration.waits_for_supervisor", "account.invited",
    "account.entry_link", "account.factor_added", "account.factor_removed", "account.recovery_code_used",
    "registration.address_in_use", "registration.supervisors_unknown", "review.quarter_figures",
    "account.change_decided", "account.change_incomplete", "account.corrected", "account.email_change_started",
    "submission.delayed", "submission.fill_report", "submission.sender_contact_removed", "delegate.link_pending",
}  # fmt: skip
"""In the simulated month no system fails, no investigator asks for a history, no delegate names a supervisor late, nothing is
imported, no quarterly email is turned on, and nobody uses the portal."""


def mails_of(tables: Tables) -> list[Kept]:
    """Return every email, sent or not."""
    return [row for row in tables["outbox"] if row["channel"] == "mail"]


def written(tables: Tables) -> Counter[Telling]:
    """Count the notices by day, name and recipient."""
    return Counter((_day(row["created_at"]), row["name"], row["destination"]) for row in mails_of(tables))


def judge(tables: Tables, played: Played) -> list[Check]:
    """Compare everything with the model."""
    month = played.month
    return [
        *_notices(month.book.notices, written(tables)),
        _left(tables, month.ever_marked | played.missing_mailboxes),
        _outcomes(tables, played),
        *_digests(tables, month),
        *_ends(tables, month),
    ]


def _notices(wanted: Counter[Telling], found: Counter[Telling]) -> list[Check]:
    """Return one check for each notice: the right number, on the right day, to the right person."""
    against: dict[str, list[str]] = defaultdict(list)
    total: Counter[str] = Counter()
    for telling in sorted(wanted.keys() | found.keys()):
        day, notice, to = telling
        total[notice] += wanted[telling]
        if wanted[telling] != found[telling]:
            against[notice].append(f"{day} {to}: {wanted[telling]} wanted, {found[telling]} written")
    return [Check(rule_of(one), f"notices {one}", total[one], tuple(against[one])) for one in sorted(total)]


def every_kind(tables: Tables) -> Check:
    """Check that every notice of the programme was sent at least once."""
    names = {one.name for one in load_catalog()} - NOT_IN_OUTBOX - NOT_IN_A_MONTH
    missing = names - {row["name"] for row in mails_of(tables)}
    return Check(
        "rule 14", "types of emails that were sent, but for those of rare events", len(names), tuple(sorted(missing))
    )


def _left(tables: Tables, undeliverable: frozenset[str]) -> Check:
    """Check that all emails were sent, except to addresses that bounced or have no mailbox."""
    mails = mails_of(tables)
    against = [
        f"{_day(row['created_at'])} {row['name']} {row['destination']}: {row['state']} {row['reply']}"
        for row in mails
        if row["state"] != "sent" and not (_was_refused(row) and row["destination"].lower() in undeliverable)
    ]
    return Check("rule 14", "emails that were sent, but for addresses that bounced", len(mails), tuple(against))


def _was_refused(mail: Kept) -> bool:
    """Return whether an email was refused. If it was outdated by the time of its recheck, it was then discarded."""
    return mail["state"] == "refused" or (mail["state"] == "discarded" and int(mail["attempts"]) > 0)


def _digests(tables: Tables, month: Month) -> list[Check]:
    """Compare the headings and the number of lines in the administrators' daily email."""
    found: dict[str, int] = {}
    for row in mails_of(tables):
        if row["name"] != "administrators.digest" or row["destination"] != ADMINISTRATORS[0]:
            continue
        facts = json.loads(row["facts"])
        for section in facts["sections"]:
            heading, _, number = section["title"].rpartition(" (")
            if heading in RULE_OF:
                found[f"{facts['date']} {heading}"] = int(number.removesuffix(")"))
    checks = []
    for heading, rule in RULE_OF.items():
        wanted = {name: number for name, number in month.listed.items() if name.endswith(f" {heading}")}
        seen = {name: number for name, number in found.items() if name.endswith(f" {heading}")}
        checks.append(compared(rule, f"administrators' list: {heading}", wanted, seen))
    return checks


def _outcomes(tables: Tables, played: Played) -> Check:
    kinds = {sent.message_id: sent.sent_kind for sent in played.sent}
    wanted = {f"{kinds[one]} {one}": outcome for one, outcome in played.month.outcomes.items()}
    found: dict[str, str] = {}
    for row in tables["inbox"]:
        name = f"{kinds.get(row['message_id'], row['kind'])} {row['message_id']}"
        found[name] = f"{found[name]}, {row['state']}" if name in found else row["state"]
    return compared("rule 46", "the outcome of each message", wanted, found)


def _ends(tables: Tables, month: Month) -> list[Check]:
    """Compare the last state of everything."""
    book, parts = month.book, month.parts
    zeros: dict[str, list[Days]] = defaultdict(list)
    for row in tables["zero_reports"]:
        zeros[row["dispenser"]].append((date.fromisoformat(row["period_from"]), date.fromisoformat(row["period_to"])))
    open_errors = [row for row in tables["open_errors"] if not row["corrected_at"]]
    queries = {"granted": len(tables["patient_queries"]), "turned away": len(tables["refused_queries"])}
    return [
        compared(
            "rule 6", "registrations: state",
            {one.registration_id: one.state for one in book.registrations.values()},
            {row["registration_id"]: row["state"] for row in tables["registrations"]},
        ),
        compared(
            "rule 20", "accounts: state, address, last day of the password",
            {one.account_id: f"{one.state} {one.email} {one.expires_on}" for one in book.accounts.values()},
            {row["account_id"]: f"{row['state']} {row['email']} {row['password_expires_on']}" for row in tables["accounts"]},
        ),
        compared(
            "rule 21", "accounts: reasons for suspensions",
            {f"{one.account_id} {_cause(cause)}": "open"
             for one in book.accounts.values() if one.is_open for cause in one.causes},
            {f"{row['account_id']} {row['cause']}": "open"
             for row in tables["suspensions"] if not row["ended_at"] and book.accounts[row["account_id"]].is_open},
        ),
        compared(
            "rule 23", "links between delegates and supervisors",
            {f"{delegate} {supervisor}": state for (delegate, supervisor), state in book.links.items()},
            {f"{row['delegate_id']} {row['supervisor_id']}": row["state"] for row in tables["delegate_links"]},
        ),
        compared(
            "rule 73", "tickets: state and category",
            {name: f"{one.state} {one.category}" for name, one in parts.desk.tickets.items()},
            {row["ticket_id"]: f"{row['state']} {row['category']}" for row in tables["tickets"]},
        ),
        compared(
            "rule 25", "misconduct cases: state", parts.desk.cases,
            {row["occasion"] or row["case_id"]: row["state"] for row in tables["conduct_cases"]},
        ),
        compared(
            "rule 48", "records: state and supply",
            {f"{line.dispenser} {line.prescription} {line.filled_on}": f"{state} {line.days}"
             for state, line in parts.reporting.records.values()},
            {f"{row['dispenser']} {row['prescription_number']} {row['filled_on']}": f"{row['state']} {row['days_supply']}"
             for row in tables["dispensations"]},
        ),
        compared(
            "rule 42", "dispensers: the day up to which they reported",
            {name: str(walked(one.covered_to, one.zeros)) for name, one in parts.reporting.dispensers.items()},
            {row["dispenser"]: str(walked(date.fromisoformat(row["covered_to"]), zeros[row["dispenser"]]))
             for row in tables["dispensers"]},
        ),
        compared(
            "rule 47", "records with errors that are not corrected yet",
            dict(Counter(one.line.prescription for one in parts.reporting.errors if not one.is_corrected)),
            dict(Counter(row["prescription_number"] for row in open_errors if row["problem"] == "records")),
        ),
        compared(
            "rule 47", "failed files and skipped days that are still followed up",
            dict(Counter(problem.dispenser for problem in parts.reporting.unreported)),
            dict(Counter(row["dispenser"] for row in open_errors if row["problem"] != "records")),
        ),
        compared(
            "rule 24", "queries: granted or refused",
            {"granted": parts.reviewing.granted, "turned away": len(parts.reviewing.refusals)}, queries,
        ),
        compared(
            "rule 28", "alerts on patients that are in force", dict.fromkeys(parts.reviewing.alerts, "stands"),
            {row["alert_id"]: "stands" for row in tables["patient_alerts"] if not row["withdrawn_at"]},
        ),
        compared(
            "rule 51", "reviews that each prescriber missed", dict(parts.reviewing.missed(parts.reporting.current_records())),
            dict(Counter(row["prescriber"] for row in tables["missed_reviews"])),
        ),
    ]  # fmt: skip


def _cause(cause: str) -> str:
    return cause if cause == "administrator" else f"credential:{cause.partition(' ')[0]}"


def _day(moment: str) -> date:
    return local_day(datetime.fromisoformat(moment))
