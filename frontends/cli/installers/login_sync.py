"""`pmp publishers sync`: bring RabbitMQ's users into line with the logins in the database."""

from collections.abc import Mapping
from typing import get_args

from frontends.cli.app import EXIT_FAILURE, EXIT_OK, AsJson, DryRun, ReasonOption, load_site_settings, store_to_change
from frontends.cli.bulk_actions import build_decision
from frontends.cli.installers.publishers import permit_login, require_management_api
from frontends.cli.output import print_json, print_line, print_wrapped, progress_bar
from store.contract import Store, Transaction
from store.dispensing import publishers
from workers.broker import users
from workers.broker.management import Management
from workers.factory import list_configured_users
from workers.operator_tools.operator_actions import Decision
from workers.recovery.logins import Cause, Difference, compare_logins
from workers.settings import Settings

_TEXTS: Mapping[Cause, str] = {
    "missing": "Missing from RabbitMQ, and created again with the same password",
    "outdated": "The password has changed since RabbitMQ's backup, and the newer one is restored",
    "removed": "Removed since RabbitMQ's backup, and deleted again",
    "unpermitted": "Without permissions in RabbitMQ, which are restored",
    "newer": "RabbitMQ has a password that the database did not know, which is kept and recorded",
    "unrecorded": "Created by an earlier release, and now recorded with its password",
    "lost": "NOT restored, because the password is unknown. Import RabbitMQ's definitions, or run `pmp publishers password`",
    "unknown": "NOT changed: neither the database nor PMP_PUBLISHERS lists these senders, so their messages become dead "
    "letters. Delete them with `rabbitmqctl delete_user`, and add those again that should report",
}
_NEEDS_PERSON: frozenset[Cause] = frozenset({"lost", "unknown"})


async def sync(*, why: ReasonOption, dry_run: DryRun = False, json: AsJson = False) -> int:
    """Restore the pharmacies' logins in RabbitMQ from the database, with their current passwords.

    Run this after you replace RabbitMQ or import its definitions. If old definitions brought back a removed login or an
    outdated password, the command corrects that and names the login. It changes only users that `pmp publishers add`
    created.

    Exit code 1: some logins need your attention.
    """
    settings = load_site_settings()
    decision = build_decision(settings, why)
    management = require_management_api(settings)
    async with store_to_change(settings, dry_run=dry_run) as store:
        broker_users = await users.list_users(management)
        differences = await store.read(lambda tx: compare_logins(tx, broker_users, list_configured_users(settings)))
        repairs = [] if dry_run else [difference for difference in differences if difference.cause not in _NEEDS_PERSON]
        with progress_bar("Restoring the logins", len(repairs), quiet=json) as bar:
            for difference in repairs:
                await _repair(difference, store, management, settings, decision)
                bar.advance()
    names_by_cause = {
        cause: [difference.name for difference in differences if difference.cause == cause] for cause in get_args(Cause)
    }
    if json:
        print_json({"dry_run": dry_run, **names_by_cause})
    else:
        _print_differences(names_by_cause, dry_run=dry_run)
    return EXIT_FAILURE if any(names_by_cause[cause] for cause in _NEEDS_PERSON) else EXIT_OK


async def _repair(
    difference: Difference, store: Store, management: Management, settings: Settings, decision: Decision
) -> None:
    name, cause, password = difference.name, difference.cause, difference.password
    is_database_behind = cause in ("newer", "unrecorded")

    async def record(tx: Transaction) -> None:
        if is_database_behind:
            await publishers.replace_password(tx, name, password)
        await decision.record(tx, "publisher synchronized", f"{name} {cause}")

    await store.write(record)
    if cause == "removed":
        await users.delete_user(management, name)
    elif not is_database_behind:
        if password is not None:
            await users.delete_user(management, name)  # This closes the connections that use the outdated password.
            await users.put_hashed_user(management, name, password)
        await permit_login(management, settings, name)


def _print_differences(names_by_cause: Mapping[Cause, list[str]], *, dry_run: bool) -> None:
    if not any(names_by_cause.values()):
        print_line("Nothing to change: RabbitMQ has every login with its current password.")
        return
    if dry_run:
        print_line("This is a dry run, so nothing was changed. Without --dry-run, the result would be:")
    for cause, text in _TEXTS.items():
        if names := names_by_cause[cause]:
            print_wrapped(f"{text}:")
            print_wrapped(", ".join(names), indent="    ")
