"""Tell a newcomer what happened in the demo, in at most 90 lines of 100 columns."""

import textwrap
from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from frontends.local.private import Say
from notifier.folder import StoredMail
from tests.helpers.every_row import Tables
from tests.simulation.checks import Check
from tests.simulation.demo.history import FILLS, ROBIN, TREATMENT_DAYS, AskedHistory
from tests.simulation.demo.main_job import APPROVED, PASSWORD_EXPIRING, REVIEW_DUE, TICKET_ANSWERED, MainJob
from tests.simulation.demo.reminders import PASSWORD_DAYS_LEFT, ReminderDays
from tests.simulation.play import Played

OUTCOMES = (
    ("done", "accepted", "The workers applied the message to the database."),
    ("refused", "rejected", "The message was unreadable or broke a rule."),
    ("waiting", "waiting", "It refers to a registration that does not exist yet, and will be retried."),
    ("dead", "set aside", "Its sender is unknown, so it is kept as a dead letter for an operator."),
)
"""The state of a message in the database, its label, and its meaning."""
COLUMNS = 100
HISTORY_LINES = 6
SHOWN_DIFFERENCES = 10


@dataclass(frozen=True, slots=True)
class Result:
    """What was published during the day, what is left of it, and the checks."""

    played: Played
    tables: Tables
    mails: Sequence[StoredMail]
    checks: Sequence[Check]

    @property
    def is_clean(self) -> bool:
        """Return whether every check holds."""
        return all(check.holds for check in self.checks)


def show(say: Say, result: Result, job: MainJob, history: AskedHistory, days: ReminderDays, folder: Path) -> None:
    """Say what happened, whether it is right, and what to try next."""
    _show_day(say, job, history)
    _show_reminders(say, job, days)
    _show_totals(say, result)
    _show_checks(say, result)
    say("")
    say("What to try next")
    say("  make up             Run the system yourself, and follow docs/quickstart.md.")
    say("  make simulate       Simulate a whole month, and check it against the rules.")
    say(f"  {f'ls {folder}':<19} See this demo's emails, logs and database.")


def _show_day(say: Say, job: MainJob, history: AskedHistory) -> None:
    doctor = f"Dr. {job.doctor.last_name}"
    patient = f"{ROBIN.first_name} {ROBIN.last_name}"
    _say_paragraph(
        say,
        f"1. Registration. Dr. {job.doctor.first_name} {job.doctor.last_name} registered, verified the email address "
        "and sent two identity documents. An administrator approved the registration, and the system sent this email:",
    )
    _quote_mail(say, job, APPROVED)
    _say_paragraph(
        say,
        f"2. Dispensation. Pharmacies reported {len(FILLS)} prescriptions that they filled for {patient}, a patient "
        f"of {doctor}. Another doctor looked up the patient, and got a report that begins like this:",
    )
    _quote(say, [line for line in history.summary.splitlines() if line][:HISTORY_LINES])
    say("   MME (morphine milligram equivalents) is a common scale for opioid doses.")
    say(f"   The full report is in {history.page}")
    _say_paragraph(say, f"3. Ticket. {doctor} opened a help desk ticket, and the support staff answered it:")
    _quote_mail(say, job, TICKET_ANSWERED)


def _show_reminders(say: Say, job: MainJob, days: ReminderDays) -> None:
    doctor = f"Dr. {job.doctor.last_name}"
    _say_paragraph(
        say,
        f"4. Review due. The clock advanced to {days.review_due} days from today. By then, {doctor} has been "
        f"prescribing an opioid to the patient for {TREATMENT_DAYS + days.review_due} days, and must review the "
        "patient's prescription history. The scheduler sent a reminder:",
    )
    _quote_mail(say, job, REVIEW_DUE)
    warning_count = sum(mail.notice == PASSWORD_EXPIRING for mail in job.mails)
    _say_paragraph(
        say,
        f"5. Password expiry. The clock advanced to {days.password_expiry} days from today, which is "
        f"{PASSWORD_DAYS_LEFT} days before the users' passwords expire. The scheduler warned {warning_count} users, "
        f"including {doctor}:",
    )
    _quote_mail(say, job, PASSWORD_EXPIRING)


def _say_paragraph(say: Say, text: str) -> None:
    say("")
    for line in textwrap.wrap(text, COLUMNS, subsequent_indent="   "):
        say(line)


def _quote(say: Say, lines: Sequence[str]) -> None:
    for line in lines:
        for wrapped_line in textwrap.wrap(line, COLUMNS, initial_indent="   | ", subsequent_indent="   |   "):
            say(wrapped_line)


def _quote_mail(say: Say, job: MainJob, template: str) -> None:
    """Show the recipient, the subject and the first paragraph after the greeting."""
    mails = job.find_mails(template)
    if not mails:
        say("   THIS EMAIL IS MISSING.")
        return
    mail = mails[0]
    paragraphs = [" ".join(paragraph.split()) for paragraph in mail.text.strip().split("\n\n")]
    opening = next(paragraph for paragraph in paragraphs if not paragraph.endswith(","))
    opening_lines = textwrap.wrap(opening, COLUMNS - len("   | "), max_lines=2, placeholder=" …")
    _quote(say, [f"To: {mail.to}", f"Subject: {mail.subject}", *opening_lines])


def _show_totals(say: Say, result: Result) -> None:
    states = Counter(row["state"] for row in result.tables["inbox"])
    say("")
    say(f"During the simulated day, {len(result.played.sent)} messages caused {len(result.mails)} emails.")
    for state, label, meaning in OUTCOMES:
        say(f"  {label:<9} {states[state]:>6,}   {meaning}")

    records = [line for sent in result.played.sent if sent.handed is not None for line in sent.handed.lines]
    valid_count = sum(record.is_good for record in records)
    stored_count = len(result.tables["dispensations"])
    say("")
    say(f"The pharmacies' files contained {len(records):,} dispensation records.")
    say(f"  accepted  {stored_count:>6,}   They are stored in the database.")
    say(f"  duplicate {valid_count - stored_count:>6,}   They were sent twice, and are stored only once.")
    say(f"  rejected  {len(records) - valid_count:>6,}   They have errors, which are reported to the pharmacy.")


def _show_checks(say: Say, result: Result) -> None:
    say("")
    if result.is_clean:
        say(f"Result: all {len(result.checks)} checks passed. They cover the five steps above, and confirm that")
        say("nothing was lost or processed twice, even though a worker was killed.")
        return
    say("Result: FAILED. These checks did not pass:")
    for check in result.checks:
        if not check.holds:
            say(f"  {check.what}: {len(check.against)} differences")
            for line in check.against[:SHOWN_DIFFERENCES]:
                say(f"    {line}")
