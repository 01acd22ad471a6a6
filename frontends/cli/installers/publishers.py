"""`pmp publishers add`, `password` and `remove`: manage a pharmacy's RabbitMQ login without a restart.

The database records for which dispensers (pharmacies) a login may report. A login's state there is ``active``, ``removed`` (but
perhaps still in RabbitMQ) or ``unknown``. The database changes first and RabbitMQ second, so if a command fails in between,
repeating it finishes the work. Each change is recorded in the audit trail with the operator's reason.
"""

import secrets
from collections.abc import Mapping, Sequence
from typing import Annotated

from cyclopts import Parameter

from frontends.cli.app import (
    AsJson,
    ReasonOption,
    WrongUse,
    load_site_settings,
    open_existing_store,
    require_broker_url,
    store_to_change,
)
from frontends.cli.bulk_actions import build_decision
from frontends.cli.output import print_json, print_line, print_result
from frontends.command_support.terminal import print_stderr
from handlers.ordering.dispensers import record_submitter_command
from handlers.program.publishers import ADDED_NAME, added_kinds
from messages.errors import Invalid, Misconfigured, Transient
from messages.values.typed import normalize_identifier
from store.contract import Store, Transaction
from store.dispensing import dispensers, publishers
from store.dispensing.publishers import PasswordHash
from workers.broker import users
from workers.broker.management import Management
from workers.factory import build_management_client, list_configured_users
from workers.operator_tools.operator_actions import Decision
from workers.settings import Settings

Name = Annotated[str, Parameter(help="The username for the login, such as main-street-pharmacy.")]
_PASSWORD_BYTES = 16  # In hexadecimal, so that the password needs no quoting in a URL or a shell.


async def add(
    name: Name,
    /,
    *,
    dispenser: Annotated[
        list[str],
        Parameter(
            negative="",
            consume_multiple=True,
            help="The DEA, NPI or NCPDP numbers of the dispensers that this login reports for.",
        ),
    ],
    why: ReasonOption,
    json: AsJson = False,
) -> None:
    """Create a login for a pharmacy or gateway, and print its password once.

    The login works immediately over AMQP, HTTP and SFTP. If it already exists, the dispensers are added to it and its
    password is not changed.
    """
    if not dispenser:
        raise WrongUse("--dispenser requires at least one number.")
    settings = load_site_settings()
    operator_decision = build_decision(settings, why)
    management = _require_changeable_login(settings, name)
    async with store_to_change(settings) as store:
        has_login = await _prepare_login(store, management, name, dispenser)
        new_password = None if has_login else secrets.token_hex(_PASSWORD_BYTES)
        new_hash = users.hash_password(new_password) if new_password else None
        current_dispensers = await store.write(
            lambda tx: _store_login(tx, name, dispenser, new_hash, operator_decision)
        )
        if new_hash:
            await users.put_hashed_user(management, name, new_hash)
        await permit_login(management, settings, name)
    if json:
        print_json({"name": name, "dispensers": current_dispensers, "password": new_password})
        return
    print_line(f"{name} can report for {', '.join(current_dispensers)}.")
    if new_password is None:
        print_line(f"The password has not changed. Run `pmp publishers password {name}` to generate a new password.")
    else:
        _print_password(new_password)


async def _prepare_login(store: Store, management: Management, name: str, numbers: Sequence[str]) -> bool:
    """Return whether RabbitMQ has a login that can be kept. One that was removed is deleted, so that its password ends."""
    state = await store.read(lambda tx: publishers.load_state(tx, name))
    has_login = await users.has_user(management, name)
    if has_login and state == "unknown":
        raise Invalid(
            f"RabbitMQ already has a user {name} that was not created by `pmp publishers add`. Choose another name."
        )
    if state != "removed":
        return has_login
    await store.read(lambda tx: _resolve_dispenser_numbers(tx, numbers))  # A wrong number must change nothing.
    await _delete_user(store, management, name)
    return False


async def _store_login(
    tx: Transaction, name: str, numbers: Sequence[str], new_hash: PasswordHash | None, decision: Decision
) -> Sequence[str]:
    """Let the login report for these dispensers, and return all of its dispensers."""
    dispenser_ids = await _resolve_dispenser_numbers(tx, numbers)
    await publishers.add(tx, name, dispenser_ids)
    await record_submitter_command(tx, name, dispenser_ids, is_allowed=True, now=decision.now())
    if new_hash:
        await publishers.replace_password(tx, name, new_hash)
    await decision.record(tx, "publisher added", f"{name} for {' '.join(dispenser_ids)}")
    return await publishers.load_dispensers(tx, name)


async def password(name: Name, /, *, why: ReasonOption, json: AsJson = False) -> None:
    """Generate a new password for a login, and print it once.

    The old password stops working. Open AMQP connections are closed, and open SFTP sessions can no longer upload. If the
    login signs in to SFTP with an SSH key, its entry in `sftp_clients` needs the new password.
    """
    settings = load_site_settings()
    operator_decision = build_decision(settings, why)
    management = _require_changeable_login(settings, name)
    new_password = secrets.token_hex(_PASSWORD_BYTES)
    new_hash = users.hash_password(new_password)

    async def store_password(tx: Transaction, old_hash: PasswordHash | None) -> None:
        await publishers.replace_password(tx, name, new_hash, old=old_hash)
        await operator_decision.record(tx, "publisher password changed", name)

    async with store_to_change(settings) as store:
        await _require_state(store, name, ("active",))
        old_hash = await _read_broker_password(management, name)
        await store.write(lambda tx: store_password(tx, old_hash))
        await users.delete_user(management, name)  # A new password alone would close no connection.
        await users.put_hashed_user(management, name, new_hash)
        await permit_login(management, settings, name)
    if json:
        print_json({"name": name, "password": new_password})
    else:
        _print_password(new_password)


async def remove(
    name: Name,
    /,
    *,
    why: ReasonOption,
    dispenser: Annotated[
        list[str] | None,
        Parameter(negative="", consume_multiple=True, help="Remove only these dispensers, and keep the login."),
    ] = None,
    json: AsJson = False,
) -> None:
    """Delete a login that was created with `pmp publishers add`.

    Its dispensation records are kept. Any of its messages that are still pending become dead letters.
    """
    settings = load_site_settings()
    if dispenser is not None:
        await _remove_dispensers(settings, name, dispenser, build_decision(settings, why), json=json)
        return
    operator_decision = build_decision(settings, why)
    management = _require_changeable_login(settings, name)

    async def mark_removed(tx: Transaction) -> None:
        await publishers.remove(tx, name)
        await operator_decision.record(tx, "publisher removed", name)

    async with store_to_change(settings) as store:
        await _require_state(store, name, ("active", "removed"))
        await store.write(mark_removed)
        try:
            await _delete_user(store, management, name)
        except Transient, Misconfigured:
            print_stderr(
                f"The workers now reject messages from {name}, but the login still exists in "
                "RabbitMQ. Run this command again."
            )
            raise
        await store.write(lambda tx: publishers.delete(tx, name))
    print_result({"name": name, "removed": True}, f"{name} has been removed.", json=json)


async def _remove_dispensers(
    settings: Settings, name: str, numbers: Sequence[str], operator_decision: Decision, *, json: bool
) -> None:
    if not numbers:
        raise WrongUse("--dispenser requires at least one number.")

    async def store_change(tx: Transaction) -> Sequence[str]:
        dispenser_ids = await _resolve_dispenser_numbers(tx, numbers)
        await publishers.disallow(tx, name, dispenser_ids)
        await record_submitter_command(tx, name, dispenser_ids, is_allowed=False, now=operator_decision.now())
        await operator_decision.record(tx, "publisher limited", f"{name} not for {' '.join(dispenser_ids)}")
        return await publishers.load_dispensers(tx, name)

    async with store_to_change(settings) as store:
        await _require_state(store, name, ("active",))
        current_dispensers = await store.write(store_change)
    if json:
        print_json({"name": name, "removed": False, "dispensers": current_dispensers})
    else:
        print_line(f"{name} can report for {', '.join(current_dispensers) or 'no dispenser'}.")


async def load_added_publishers(settings: Settings) -> Mapping[str, Sequence[str]]:
    """Return the added logins with their dispensers. If the store cannot be read, warn and return none."""
    try:
        async with open_existing_store(settings) as store:
            return await store.read(publishers.load_active)
    except (Misconfigured, Transient) as error:
        print_stderr(f"warning: Logins created with `pmp publishers add` are not shown. {error}")
        return {}


def _require_changeable_login(settings: Settings, name: str) -> Management:
    """Refuse a name that is invalid or belongs to the settings, and return the API that changes the login."""
    if not ADDED_NAME.fullmatch(name):
        raise WrongUse(
            "The name must start with a letter or a digit, and can contain up to 64 "
            "letters, digits, hyphens and underscores."
        )
    require_broker_url(settings)
    if name in list_configured_users(settings):
        raise WrongUse(
            f"{name} is defined in the settings (PMP_PUBLISHERS or PMP_AMQP_URL), so this command cannot change it."
        )
    return require_management_api(settings)


def require_management_api(settings: Settings) -> Management:
    """Return the management API, or raise ``Misconfigured`` if it is not set."""
    management = build_management_client(settings)
    if management is None:
        raise Misconfigured("Set PMP_MANAGEMENT_URL, using a RabbitMQ user that has the administrator tag.")
    return management


async def _read_broker_password(management: Management, name: str) -> PasswordHash | None:
    """Return the password that RabbitMQ has. The database lacks it if it was set by hand or by an earlier release."""
    user = (await users.list_users(management)).get(name)
    return user.password if user else None


async def _delete_user(store: Store, management: Management, name: str) -> None:
    """Delete a removed login from RabbitMQ. Its password is recorded, so that `pmp publishers sync` knows it in a backup."""
    old_hash = await _read_broker_password(management, name)
    await store.write(lambda tx: publishers.replace_password(tx, name, None, old=old_hash))
    await users.delete_user(management, name)


async def _require_state(store: Store, name: str, states: Sequence[publishers.State]) -> None:
    if await store.read(lambda tx: publishers.load_state(tx, name)) not in states:
        raise Invalid(f"No login named {name} has been added. Run `pmp publishers list` to see all logins.")


async def _resolve_dispenser_numbers(tx: Transaction, typed_numbers: Sequence[str]) -> Sequence[str]:
    """Return the main number of each dispenser that the operator named by its DEA, NPI or NCPDP number."""
    numbers = [normalize_identifier(number) for number in typed_numbers]
    registered = await dispensers.load_by_number(tx, numbers) or {}
    if unknown := [number for number in numbers if number not in registered]:
        raise Invalid(
            f"No dispenser is registered as {', '.join(unknown)}. Nothing was changed. "
            "Register it with `pmp import dispensers` or `pmp publish dispenser.registered`."
        )
    return sorted({registration.dispenser for registration in registered.values()})


async def permit_login(management: Management, settings: Settings, name: str) -> None:
    """Let a RabbitMQ user send the kinds of messages that a pharmacy needs."""
    # ``others`` keeps the login away from the queues of configured users whose names begin with its own.
    for warning in await users.permit(management, name, added_kinds(), others=settings.publishers):
        print_stderr(warning)


def _print_password(new_password: str) -> None:
    print_line(f"Password: {new_password}")
    print_line("This password will not be shown again. Share it with the sender over a secure channel.")
    print_line("If the sender signs in to SFTP with a key, enter this password in sftp_clients and restart pmp@sftp.")
