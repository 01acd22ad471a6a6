"""Alert on what the status does not include. Each check takes the result of one further query."""

from collections.abc import Iterator, Mapping, Sequence
from datetime import date, datetime, timedelta

from handlers.operations.operator_alerts import OperatorAlert, format_capped_count
from handlers.program.dates import format_age
from handlers.program.policy import Policy
from messages.values.date_display import format_date
from store.dispensing import drugs
from store.recovery import journal


def check_drug_table(loaded: Mapping[drugs.Source, datetime], now: datetime, policy: Policy) -> Iterator[OperatorAlert]:
    """Alert if the FDA's directory is missing or old. ``loaded`` has the time of the last load from each source.

    The sources include ``directory`` (the FDA's), ``operator`` (corrections) and ``earlier`` (loaded by an earlier release).
    """
    command = "pmp drugs update"
    directory_loaded_at = loaded.get("directory")  # A correction neither replaces the directory nor makes it new.
    if directory_loaded_at is None and "earlier" in loaded:
        text = "The drug table was loaded by an earlier release"
        detail = (
            "That release skipped products for which the FDA listed no DEA schedule. Reload the FDA's NDC Directory."
        )
        yield OperatorAlert("drugs_stale", "today", text, detail, command)
    elif directory_loaded_at is None:
        content = "your corrections" if "operator" in loaded else "sample data"
        text = f"The drug table contains only {content}" if loaded else "The drug table is empty"
        detail = (
            "Drugs that are not in the table appear as unknown in patient reports, and prescribers are not reminded to check "
            "the PMP for them. Load the FDA's NDC Directory."
        )
        yield OperatorAlert("drugs_missing", "today", text, detail, command)
    elif now - directory_loaded_at > timedelta(days=policy.drug_table_days_max):
        text = f"The drug table is {format_age(directory_loaded_at, now)} old"
        detail = "Newer products will appear as unknown drugs in patient reports."
        yield OperatorAlert("drugs_stale", "today", text, detail, command)


def check_bounces(recipients_by_status: Mapping[str, int]) -> Iterator[OperatorAlert]:
    """Alert on each bounce status for which the site is probably at fault."""
    for code, count in recipients_by_status.items():
        recipients = "1 recipient" if count == 1 else f"{format_capped_count(count)} recipients"
        yield OperatorAlert(
            name="bounces_for_site",
            urgency="today",
            text=f"Emails to {recipients} bounced with status {code}",
            detail="The cause is probably the sending domain or a mail server, not the addresses. "
            "The outbox shows the emails that will be retried. An address that keeps failing for days is suppressed.",
            command="pmp mail test ADDRESS",
            about=code,
        )


def check_future_runs(last_on: date | None) -> Iterator[OperatorAlert]:
    """Alert if a scheduled job has run for a date that is still in the future. ``last_on`` is the latest such date."""
    if last_on is not None:
        yield OperatorAlert(
            name="clock_wrong",
            urgency="now",
            text=f"Scheduled jobs have run for a future date ({format_date(last_on)})",
            detail="Either the clock is behind now, or it was ahead and scheduled jobs ran early.",
            command="timedatectl",
        )


def build_date_jump_alert(last_run_on: date, today: date) -> OperatorAlert:
    """Return the alert that the daily jobs wait until an operator confirms the date."""
    return OperatorAlert(
        name="clock_wrong",
        urgency="now",
        text=f"The daily jobs wait, because they last ran on {format_date(last_run_on)}",
        detail=f"If today is {format_date(today)}, confirm that with `pmp clock --why TEXT`. If not, correct the clock.",
        command="timedatectl",
    )


def check_recovery(findings: Sequence[journal.RecoveryFinding]) -> Iterator[OperatorAlert]:
    """Alert if a recovery of the database has left problems that are not yet resolved."""
    if findings:
        yield OperatorAlert(
            name="recovery_incomplete",
            urgency="now",
            text="Database recovery is incomplete",
            detail=" ".join(finding.text for finding in findings),
            command="pmp status",
        )
