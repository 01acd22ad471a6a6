"""`pmp recover`: bring a restored backup up to date or recover the commits that a failover lost, and report what is missing.

This module has the options and the output. The procedures are in ``_recovery.py``.
"""

from typing import Annotated

from cyclopts import Parameter

from frontends.cli.app import (
    EXIT_FAILURE,
    EXIT_OK,
    AsJson,
    DryRun,
    load_site_settings,
    open_existing_store,
    open_store_of_any_version,
    parse_time_option,
    require_broker_url,
)
from frontends.cli.operators._journal_survey import find_database_start
from frontends.cli.operators._recovery import Cause, Recovery, RecoveryOptions, run_recovery
from frontends.cli.operators._recovery_preview import preview_recovery
from frontends.cli.output import (
    print_json,
    print_line,
    print_next_step,
    print_result,
    print_wrapped,
)
from frontends.command_support.errors import WrongUse
from frontends.command_support.terminal import print_stderr
from handlers.program.dates import format_count
from store.contract import Transaction
from store.engines import age
from store.operations.audit import record_operator_action
from store.recovery import journal, unrouted
from workers.factory import build_operator, now
from workers.recovery.ownership import refuse_other_host
from workers.settings import Settings

_RECOVERY_DUE = "Messages that no queue got are still only in the journal. Run `pmp recover` to bring them back."
_COUNT_UNCERTAIN = (
    "That count is uncertain, because a queue's length does not show which messages it has. When the workers have caught "
    "up, run `pmp recover --dry-run`. If messages are still missing, stop all processes and run `pmp recover` again."
)


async def recover(
    *,
    since: Annotated[
        str,
        Parameter(
            help="Read the journal from this date or time onward. Default: the entire journal, which is safe but slower. "
            "It is always read in full after a missing binding's alert, or if the database was used after it lost commits."
        ),
    ] = "",
    branch: Annotated[
        str,
        Parameter(
            help="If several databases have continued the backup, restore the one with this ID, which --dry-run "
            "shows. After another recovery, restore the backup again first."
        ),
    ] = "",
    checked: Annotated[
        str,
        Parameter(
            help="Clear the alert about an incomplete recovery and record this reason, without recovering anything."
        ),
    ] = "",
    dry_run: DryRun = False,
    json: AsJson = False,
) -> int:
    """Recover the changes made since the restored backup, or lost in a failover. No other process may be running.

    The command copies the changed rows from the journal in RabbitMQ (`pmp topology declare --journal`). If the journal
    has a gap, or the database was used after the failover, it reprocesses the original messages instead. It also
    processes messages that never reached a worker because a queue or binding was missing. Emails that may already have
    been sent are held for your review.

    Exit code 1: some data could not be recovered. The details are listed, and an operator alert is raised.
    """
    settings = load_site_settings()
    if checked and (branch or dry_run):
        raise WrongUse("--checked recovers nothing, so it cannot be combined with --branch or --dry-run.")
    if checked:
        return await _clear_alert(settings, checked, json=json)
    url = require_broker_url(settings)
    requested_start = parse_time_option(since, settings.programme.zone, option="--since") if since else None
    async with open_store_of_any_version(settings) as store:
        await store.read(age.refuse_newer_store)
        await refuse_other_host(store, url)  # The backup and the RabbitMQ virtual host must belong together.
        begins_at = requested_start or await find_database_start(store)
        if dry_run:
            await preview_recovery(settings, store, begins_at, branch, json=json)
            return EXIT_OK
        recovery = await run_recovery(settings, store, RecoveryOptions(begins_at=begins_at, branch=branch, quiet=json))
    if json:
        print_json(_build_json(recovery))
    elif recovery.cause is Cause.UNROUTED:
        _print_unrouted_recovery(recovery)
    else:
        _print_recovery(recovery)
    return EXIT_FAILURE if recovery.findings or recovery.needs_second_run else EXIT_OK


def _build_json(recovery: Recovery) -> dict[str, object]:
    return {
        "journal": recovery.has_journal,
        "read": recovery.journal_messages,
        "new": recovery.missing_messages,
        "held_mails": recovery.held_emails,
        "notes": recovery.restored_records,
        "waiting": recovery.queued_messages,
        "skipped": recovery.skipped_entries,
        "findings": recovery.findings,
        "needs_second_run": recovery.needs_second_run,
    }


def _print_unrouted_recovery(recovery: Recovery) -> None:
    print_line(f"Held emails: {recovery.held_emails:,}. They have not been sent. See `pmp outbox list --state held`.")
    if not recovery.findings:
        print_line("The database has every message in the journal. The journal keeps messages for only seven days.")
        print_next_step("Start the processes, and release any held emails.")
        return
    print_line("The missing messages were processed late, so a later message may have been rejected without them.")
    for finding in recovery.findings:
        print_wrapped(f"- {finding.text}")
    print_next_step(
        "Look at each decision to review with `pmp trace MESSAGE_ID`, and have any later step repeated that is not in "
        "effect. Then run `pmp recover --checked REASON`, start the processes, and release the held emails."
    )


def _print_recovery(recovery: Recovery) -> None:
    if recovery.has_journal:
        _print_journal_counts(recovery)
    if recovery.skipped_entries:
        print_line(
            f"Journal entries that were skipped because RabbitMQ cannot deliver them: {recovery.skipped_entries:,}."
        )
    print_line(
        f"Held emails: {recovery.held_emails:,}. They may have been sent before the database "
        "was lost. See `pmp outbox list --state held`."
    )
    if recovery.needs_second_run:
        print_wrapped(f"A second run is needed before you start the processes. {_RECOVERY_DUE}")
    if recovery.findings:
        _print_findings(recovery)
    elif not recovery.needs_second_run:
        print_next_step(
            "Run `pmp doctor`, and start the processes. Then run `pmp prove` to check the integrity of the data."
        )


def _print_journal_counts(recovery: Recovery) -> None:
    messages = format_count(recovery.journal_messages, "message")
    print_line(f"{messages} in the journal. {recovery.missing_messages:,} were missing from the database.")
    if recovery.cause is Cause.LOST_COMMITS:
        print_line("The database has been used since the loss, so the missing messages were processed again.")
        print_line(
            "If a process was running while you restored a backup, restore it again, and run `pmp recover --dry-run`."
        )
    else:
        records = format_count(recovery.restored_records, "change record")
        print_line(f"{records} restored. Messages still in their queues: {recovery.queued_messages:,}.")
        if recovery.queued_messages:
            print_wrapped(_COUNT_UNCERTAIN)


def _print_findings(recovery: Recovery) -> None:
    if recovery.cause is Cause.LOST_COMMITS:
        print_line("INCOMPLETE: some of the lost work needs your review.")
    else:
        print_line(
            "INCOMPLETE: access that was revoked after the backup may be active again. Keep the portals offline."
        )
    for finding in recovery.findings:
        print_wrapped(f"- {finding.text}")
    print_next_step("Redo the missing changes. Then run `pmp recover --checked REASON` to clear the alert.")


async def _clear_alert(settings: Settings, reason: str, *, json: bool) -> int:
    async def mark_checked(tx: Transaction) -> int:
        count = await journal.acknowledge_findings(tx, now())
        if count:
            await record_operator_action(
                tx, "recovery checked", "recovery", operator=build_operator(settings), reason=reason, now=now()
            )
        return count

    async with open_existing_store(settings) as store:
        count = await store.write(mark_checked)
        if await store.read(unrouted.is_recovery_due):
            print_stderr(_RECOVERY_DUE)
    print_result({"checked": count}, f"{format_count(count, 'finding')} marked as reviewed.", json=json)
    return EXIT_OK
