"""Run the checks of `pmp doctor` that need the settings or the database. They only read, and never create a database.

``finding("roles.invalid", "roles", error=error)`` names a check in ``workers/broker/findings.toml``, its subject, and a value for
its text. A check whose name ends in ``unseen`` could not be made. Large modules are imported on demand, so commands start faster.
"""
# ruff: noqa: PLC0415

from collections.abc import Awaitable, Callable, Collection
from contextlib import suppress
from pathlib import Path

from handlers.program.roles import MissingRole, load_roles
from handlers.program.roles_in_use import refuse_missing_roles
from messages.errors import Misconfigured, PmpError
from messages.files import presence
from store.contract import Transaction, is_postgres
from store.dispensing import publishers
from store.engines import age
from store.recovery import identity
from workers.broker.findings import Finding, finding, worst_first
from workers.broker.topology import plan_topology
from workers.factory import (
    build_management_client,
    build_programme,
    get_workers_user,
    list_configured_users,
    now,
    open_store,
)
from workers.settings import Settings
from workers.settings.descriptions import describe_settings
from workers.settings.sources import warn_of_unknown_variables
from workers.settings.warnings import list_ineffective_settings


async def examine_configuration(settings: Settings) -> list[Finding]:
    """Return the findings of `pmp doctor` about the settings and the roles file."""
    warnings = warn_of_unknown_variables(setting.name for setting in describe_settings(settings))
    warnings += list_ineffective_settings(settings, now())
    findings = [finding("settings.ineffective", "settings", warning=warning) for warning in warnings]
    return [
        *await _examine_roles(settings),
        *findings,
        *_examine_wildcards(settings),
        *await _examine_on_call(settings),
    ]


def _examine_wildcards(settings: Settings) -> list[Finding]:
    """Find the logins that may sign in as any user. The workers' own needs that for the operators' commands."""
    users = {user for user, patterns in settings.publishers.items() if "*" in patterns} - {get_workers_user(settings)}
    acting_users = (user for user in sorted(users) if "account_holders" in settings.speaks_for.get(user, ()))
    return [finding("settings.wildcard", "settings", user=user) for user in acting_users]


async def _examine_on_call(settings: Settings) -> list[Finding]:
    """Find the people who are emailed about critical tickets, but may not answer them (rules 73, 74)."""
    from handlers.context import Context
    from handlers.rights.administrators import classify_address, is_address_listed

    staff = (*settings.support_staff, *settings.administrators)
    unlisted = [address for address in settings.on_call if not is_address_listed(address, staff)]

    async def find_admins(tx: Transaction) -> list[str]:
        context = Context(tx=tx, programme=build_programme(settings), now=now())
        return [address for address in unlisted if await classify_address(context, address) == "admin_account"]

    admins: Collection[str] = ()
    if unlisted:
        with suppress(PmpError, OSError):  # The check of the roles reports that the database cannot be read.
            admins = await _read_if_created(settings, find_admins) or ()
    return [finding("settings.on_call", "settings", address=address) for address in unlisted if address not in admins]


async def _examine_roles(settings: Settings) -> list[Finding]:
    try:
        roles = load_roles(settings.roles_file)
    except Misconfigured as error:
        return [finding("roles.invalid", "roles", error=error)]
    try:
        await _read_if_created(settings, lambda tx: refuse_missing_roles(tx, roles))
    except MissingRole as error:
        return [finding("roles.missing", "roles", error=error)]
    except (PmpError, OSError) as error:
        return [finding("roles.unseen", "roles", error=error)]
    return []


async def examine_broker(settings: Settings) -> list[Finding]:
    """Return the findings of `pmp doctor` about RabbitMQ, worst first. Fewer checks run without the management API."""
    from workers.broker.doctor import Examination, examine

    requirements = Examination(handler_budget_seconds=settings.handler_seconds, body_bytes_max=settings.file_bytes_max)
    findings = await examine(
        plan_topology(), settings.amqp_url.get_secret_value(), build_management_client(settings), requirements
    )
    return worst_first([*findings, *await _examine_ownership(settings), *await _examine_logins(settings)])


async def _examine_ownership(settings: Settings) -> list[Finding]:
    """Check that the RabbitMQ virtual host belongs to this database. If it does not, no process starts."""
    from workers.recovery.ownership import find_mismatch, inspect_host

    database_identity = identity.StoreIdentity()  # A database that does not exist yet has an empty identity.
    try:
        host = await inspect_host(settings.amqp_url.get_secret_value())
        if _database_exists(settings):
            async with open_store(settings) as store:
                database_identity = await store.read(identity.get)
    except (PmpError, OSError) as error:
        return [finding("database.unseen", "database", error=error)]
    conflict = find_mismatch(database_identity, host)
    return [conflict] if conflict else []


async def _examine_logins(settings: Settings) -> list[Finding]:
    """Check that RabbitMQ has the users in the settings, and the logins in the database with their current passwords."""
    from workers.broker.users import list_users
    from workers.recovery.logins import build_findings, compare_logins

    configured = list_configured_users(settings)
    management = build_management_client(settings)
    try:
        has_added_logins = bool(await _read_if_created(settings, publishers.list_active))
        if management is None:
            is_anyone_unchecked = has_added_logins or len(configured) > 1  # The workers' own user has just logged in.
            unseen = finding("logins.unseen", "logins", error="PMP_MANAGEMENT_URL is not set.")
            return [unseen] if is_anyone_unchecked else []
        broker_users = await list_users(management)
        differences = await _read_if_created(settings, lambda tx: compare_logins(tx, broker_users, configured))
    except (PmpError, OSError) as error:
        return [finding("logins.unseen", "logins", error=error)]
    findings = [*build_findings(differences or ()), *_examine_configured_users(settings, broker_users.keys())]
    return findings or [finding("logins", "logins")]


def _examine_configured_users(settings: Settings, broker_users: Collection[str]) -> list[Finding]:
    """Check that RabbitMQ has each publisher that the settings name."""
    publisher_users = list_configured_users(settings) - {get_workers_user(settings)}
    missing = sorted(publisher_users.difference(broker_users))
    return [finding("logins.unconfigured", "logins", names=", ".join(missing))] if missing else []


async def _read_if_created[T](settings: Settings, unit: Callable[[Transaction], Awaitable[T]]) -> T | None:
    """Read from a database of this release. Return None if it does not exist or has no tables yet."""
    if not _database_exists(settings):
        return None
    async with open_store(settings) as store:
        if not await store.read(age.applied_migrations):
            return None
        await store.read(age.refuse_newer_store)
        await store.read(age.refuse_older_store)
        return await store.read(unit)


def _database_exists(settings: Settings) -> bool:
    """Return False if opening the store would create a SQLite file."""
    location = settings.store.get_secret_value()
    return is_postgres(location) or presence.exists(Path(location))
