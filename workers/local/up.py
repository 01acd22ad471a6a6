"""Implement ``pmp up``, which starts everything with one command: broker, queues, database and all worker roles.

A site is "private" if no broker is configured: a local development site that starts its own RabbitMQ and gets sample
data.
"""

from __future__ import annotations

import asyncio
import base64
import sys
from collections.abc import AsyncIterator, Mapping
from contextlib import (
    AbstractContextManager,
    AsyncExitStack,
    ExitStack,
    aclosing,
    asynccontextmanager,
    nullcontext,
    suppress,
)
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import TypeVar
from urllib.parse import urlsplit

from pydantic import SecretStr

from handlers.context import Programme
from handlers.program.publishers import build_full_permissions
from messages.errors import PmpError
from store.operations import audit
from workers import bootstrap, factory
from workers.broker.declare import declare
from workers.broker.queue_depths import depths
from workers.broker.topology import plan_topology
from workers.client import Publisher
from workers.infrastructure.process import open_migrated_store
from workers.local.example_drugs import has_only_examples, start_with_examples
from workers.local.keys import KEY_ID, SEALING_KEY, create_store_keys, make_key, read_sealing_key, with_store_keys
from workers.local.lost_keys import refuse_lost_key_files
from workers.local.portal_user import PORTAL_USER, add_portal_user, with_portal_user
from workers.local.private import Say
from workers.local.rabbitmq import private_rabbitmq
from workers.local.sample_account import add_test_account
from workers.local.sample_files import write_sample_files
from workers.local.sample_reminders import send_reminders_now, send_reminders_when_due
from workers.local.sample_site import (
    LOGINS_FILE,
    SAMPLE_PATIENT,
    add_sample_users,
    allow_unregistered_pharmacies,
    is_new_store,
    load_sample_logins,
    sample_user_address,
    send_sample_fills,
)
from workers.local.sftp import serve_sftp_if_configured, with_sftp
from workers.local.site_file import LOCAL, write_site_file
from workers.local.without_samples import is_without_samples, rule_out_samples
from workers.portal.routing import sent_kinds
from workers.recovery.ownership import Ownership
from workers.server_common.guard import is_loopback
from workers.server_common.serve import reserve_address
from workers.settings import Settings
from workers.settings.descriptions import mask_url
from workers.startup.bulk_process import BULK_COMMAND, QUIET_OPTION
from workers.startup.portal_role import serving_portal
from workers.web.role import create_sign_in_link

Server = TypeVar("Server")


@dataclass(frozen=True, slots=True)
class _Samples:
    """The sample data that a site has."""

    has_test_account: bool = False
    """Whether to tell client developers of the made-up prescriber for requesting patient reports. It is not in ``logins``."""
    logins: Mapping[str, str] = field(default_factory=dict)
    """The password of each sample user, by name."""
    needs_fills: bool = False
    """Whether the sample prescriptions must still be sent."""


async def up(settings: Settings, say: Say, *, no_samples: bool = False, quiet: bool = False) -> None:
    """Run all roles until SIGINT or SIGTERM. A broker that was started for them ends too. The next run finds its messages.

    With ``no_samples``, the site gets no made-up data, in this run and all later ones. With ``quiet``, the child
    process for bulk work logs only warnings and errors.

    Raises:
        Misconfigured: no broker can run here, a setting is wrong, or ``no_samples`` meets a site that has some.
    """
    is_private = not settings.amqp_url.get_secret_value()
    async with prepare_site(settings, say) as base_site, AsyncExitStack() as port_reservations:
        site = _complete_settings(base_site, is_private=is_private, port_reservations=port_reservations)
        programme = factory.build_programme(site)
        samples = await _prepare_samples(site, programme, say, is_private=is_private, no_samples=no_samples)
        if samples.logins:
            site = site.model_copy(update={"programme": allow_unregistered_pharmacies(site.programme)})
        async with _serve_beside_roles(site, programme, samples, say, is_private=is_private):
            await _run_roles(site, say, samples.logins, needs_fills=samples.needs_fills, quiet=quiet)
        say("Stopping after the messages in progress are finished.")


def _complete_settings(settings: Settings, *, is_private: bool, port_reservations: AsyncExitStack) -> Settings:
    """Return the settings with the addresses and defaults of a site that runs on one machine."""
    site = settings.model_copy(update={"entrance_listen": settings.entrance_listen or "127.0.0.1:8485"})
    site = with_sftp(site, is_private=is_private)
    site = with_portal(site, is_private=is_private, port_reservations=port_reservations)
    site = _with_automatic_merges(site)
    if is_private and site.transport == "folder":
        # Any sender's file gets a status report, even before a pharmacy is registered. It only goes to the mail folder.
        site = site.model_copy(update={"submitters": {"*": "pharmacy@example.org"} | site.submitters})
    return site


@asynccontextmanager
async def _serve_beside_roles(
    site: Settings, programme: Programme, samples: _Samples, say: Say, *, is_private: bool
) -> AsyncIterator[None]:
    """Say where everything is. While the block runs, serve the portal and SFTP, and keep a private site's file for clients."""
    sealing_key = programme.vault.sealing_key
    public_key = (sealing_key.key_id, base64.b64encode(sealing_key.public_key).decode())
    portal_amqp_url = await add_portal_user(site) if is_private and site.portal_listen else site.amqp_url
    client_file = write_site_file(
        site, public_key, portal_login=portal_amqp_url, logins=samples.logins, has_test_account=samples.has_test_account
    )
    with client_file if is_private else nullcontext() as file:
        await _print_addresses(site, public_key, file, say, has_test_account=samples.has_test_account)
        portal_settings = site.model_copy(update={"amqp_url": portal_amqp_url})
        portal_server = serving_portal(portal_settings) if site.portal_listen else nullcontext()
        async with portal_server, serve_sftp_if_configured(site, say):
            yield


def _with_automatic_merges(site: Settings) -> Settings:
    """Merge patients automatically, as a new site with ``deploy/pmp.toml`` does, unless the setting was given."""
    if "merge_same_patients" in site.programme.model_fields_set:
        return site
    return site.model_copy(update={"programme": site.programme.model_copy(update={"merge_same_patients": True})})


async def _prepare_samples(
    site: Settings, programme: Programme, say: Say, *, is_private: bool, no_samples: bool
) -> _Samples:
    """Add sample drugs and users to a local development site, unless samples are ruled out now or were in an earlier run."""
    async with factory.open_store(site) as store:
        if no_samples:
            await rule_out_samples(store, factory.build_operator(site), factory.now())
        if not is_private:
            return _Samples()
        if await is_without_samples(store):
            say(
                "Samples:      none. This site is for trial runs, and lacks the "
                "protections of a production installation."
            )
            return _Samples()

        today = site.programme.local_date(factory.now())
        samples_folder = LOCAL / "samples"
        write_sample_files(samples_folder, today)
        say(f"Samples:      {samples_folder} has files to edit and send")
        is_new_with_portal = bool(site.portal_listen) and await is_new_store(store)
        await start_with_examples(store, site.programme.ndc_digits, factory.now())
        await add_test_account(store, factory.now())
        if is_new_with_portal and _is_portal_loopback_only(site):
            await add_sample_users(store, programme, factory.now(), LOCAL / LOGINS_FILE)
            await send_reminders_now(store, programme, "password_expiry", today, factory.now())
        logins = dict(await load_sample_logins(store, LOCAL / LOGINS_FILE))
        if await has_only_examples(store):
            say("Drugs:        fictional examples. Before using real data, run `pmp drugs update`.")
        return _Samples(has_test_account=True, logins=logins, needs_fills=is_new_with_portal and bool(logins))


async def _print_addresses(
    site: Settings, public_key: tuple[str, str], file: Path | None, say: Say, *, has_test_account: bool
) -> None:
    """Tell the user where everything is, including a one-time sign-in link to the console."""
    for line in describe_site_addresses(site, public_key, file, has_test_account=has_test_account):
        say(line)
    say(f"HTTP:         http://{site.entrance_listen}")
    if site.console_listen:
        async with factory.open_store(site) as store:
            say(f"Console:      {await create_sign_in_link(store, site)} (one-time link)")


async def _run_roles(site: Settings, say: Say, logins: Mapping[str, str], *, needs_fills: bool, quiet: bool) -> None:
    """Run the roles. When they work, send the sample fills and say where the portal is."""
    roles_ready = asyncio.Event()

    async def greet() -> None:
        await roles_ready.wait()
        if needs_fills:
            await _add_sample_treatment(site, say)
        if site.portal_listen:
            say(f"Portal:       {site.portal_url}")
        for name, password in logins.items():
            say(f"              {sample_user_address(name):<26}{password}")
        if logins:
            say(f"              Sample patient: {SAMPLE_PATIENT}")
        say("Ready. Press Ctrl-C to stop.")

    bulk_command = (*BULK_COMMAND, QUIET_OPTION) if quiet else BULK_COMMAND
    greeting = asyncio.create_task(greet())
    try:
        await bootstrap.run(site, on_ready=roles_ready.set, bulk_command=bulk_command)
    finally:
        greeting.cancel()


async def _add_sample_treatment(site: Settings, say: Say) -> None:
    """Send the sample fills, and remind their prescriber of the review that they make due."""
    today = site.programme.local_date(factory.now())
    try:
        async with Publisher(site.amqp_url.get_secret_value(), app_id="pmp up") as gateway:
            await send_sample_fills(gateway, submitters=(gateway.user, PORTAL_USER), today=today)
        async with factory.open_store(site) as store:
            await send_reminders_when_due(store, factory.build_programme(site), "review_due", today, factory.now())
    except PmpError as error:
        say(f"warning: The site's sample data is incomplete. {error}")


def with_portal(settings: Settings, *, is_private: bool, port_reservations: AsyncExitStack | None = None) -> Settings:
    """Return the settings with free addresses, and with the portal that this site runs.

    A local development site runs one unless it names another. While only this machine can reach it, it needs no second factor.
    """
    explicit_settings = settings.model_fields_set
    if is_private and explicit_settings.isdisjoint({"portal_listen", "portal_url"}):
        settings = settings.model_copy(update={"portal_listen": "127.0.0.1:8480"})
    site = with_free_addresses(settings, port_reservations)
    if "portal_url" in explicit_settings:  # the URL names the port, so the portal cannot move to another one
        site = site.model_copy(update={"portal_listen": settings.portal_listen})
    elif site.portal_listen:
        scheme = "https" if site.portal_certificate else "http"
        site = site.model_copy(update={"portal_url": f"{scheme}://{site.portal_listen}"})
    if not (is_private and site.portal_listen):
        return site
    if _is_portal_loopback_only(site) and "second_factor_required" not in site.programme.model_fields_set:
        site = site.model_copy(
            update={"programme": site.programme.model_copy(update={"second_factor_required": False})}
        )
    # The portal's broker user may send the message types that its pages use. EHR launches need additional ones.
    return with_portal_user(site, sent_kinds(has_ehr=bool(site.portal_ehrs)))


def _is_portal_loopback_only(site: Settings) -> bool:
    return is_loopback(site.portal_listen) and is_loopback(urlsplit(site.portal_url).netloc)


async def with_own_keys(settings: Settings, local: Path = LOCAL) -> Settings:
    """Return the settings with the site's keys for audit trail and reports. A new local development site makes them now.

    A store that has an audit trail gets no new key, because other processes may use it with the keys that it had.
    """
    if not settings.amqp_url.get_secret_value():
        async with open_migrated_store(partial(factory.open_store, settings), settings.store_patience_seconds) as store:
            # The heads are the last entries of the audit trail's hash chains, so an empty trail has none.
            if not await store.read(audit.heads):
                create_store_keys(settings, local)
    return with_store_keys(settings, local)


def with_free_addresses(settings: Settings, port_reservations: AsyncExitStack | None = None) -> Settings:
    """Return the settings with other ports for the web pages if theirs are taken, so that two sites can run here.

    The stack ``port_reservations`` keeps the ports for this process. Otherwise a site that starts at the same time may choose
    them, too.
    """
    new_addresses = {}
    with ExitStack() as temporary_reservations:
        for name in ("console_listen", "entrance_listen", "portal_listen", "sftp_listen", "health_listen"):
            address: str = getattr(settings, name)
            if not address:
                continue
            reserved_address = (port_reservations or temporary_reservations).enter_context(reserve_address(address))
            if reserved_address != address:
                new_addresses[name] = reserved_address
    return settings.model_copy(update=new_addresses)


@asynccontextmanager
async def prepare_site(settings: Settings, say: Say, *, local: Path = LOCAL) -> AsyncIterator[Settings]:
    """Prepare a site and return its settings: broker, topology, migrated store and sealing key.

    If no broker is set, a private RabbitMQ runs while the block runs. The folder ``local`` keeps its data and the sealing key for
    the next run.
    """
    async with with_broker(settings, say, data_dir=local / "rabbitmq") as with_broker_settings:
        site = with_store_keys(with_broker_settings, local)
        await declare(site.amqp_url.get_secret_value(), factory.build_management_client(site), plan_topology())
        async with (
            open_migrated_store(partial(factory.open_store, site), site.store_patience_seconds) as store,
            aclosing(Ownership(store, site.amqp_url.get_secret_value())) as ownership,
        ):
            # Make sure that the broker's virtual host belongs to this database, before anything is stored or published.
            await ownership.claim()
            await refuse_lost_key_files(store, site, local, say)
        yield with_sealing_key(site, local / SEALING_KEY)


@asynccontextmanager
async def with_broker(settings: Settings, say: Say, *, data_dir: Path | None = None) -> AsyncIterator[Settings]:
    """Return the settings with a broker. If none is set, a private one runs while the block runs.

    The folder ``data_dir`` keeps the data of a private broker. If the broker cannot use it, ``say`` receives a warning.
    """
    if settings.amqp_url.get_secret_value():
        yield settings
        return
    with ExitStack() as stack:
        broker = await start_in_thread(stack, private_rabbitmq(say, kept=data_dir))
        updates: dict[str, object] = {
            "amqp_url": SecretStr(broker.amqp_url),
            "management_url": SecretStr(broker.management_url or ""),
        }
        if not settings.publishers:
            updates |= build_full_permissions(urlsplit(broker.amqp_url).username or "guest")
        site = settings.model_copy(update=updates)
        try:
            yield site
        finally:
            if data_dir is not None and not broker.keeps:
                await warn_of_lost_messages(site, say)


async def warn_of_lost_messages(site: Settings, say: Say) -> None:
    """Warn how many messages are lost with a broker that keeps nothing. The store keeps its data."""
    with suppress(PmpError):  # an error of the block is more important
        queues = await depths(site.amqp_url.get_secret_value(), factory.build_management_client(site))
        message_count = sum(queue.depth or 0 for queue in queues)
        if message_count:
            say(
                f"This broker does not persist messages. {message_count} queued messages "
                "will be lost. Publish them again."
            )


async def start_in_thread(stack: ExitStack, server: AbstractContextManager[Server]) -> Server:
    """Start a server in a thread. Wait for it even after a cancellation, so that the stack can stop the server."""
    starting = asyncio.ensure_future(asyncio.to_thread(stack.enter_context, server))
    try:
        return await asyncio.shield(starting)
    except asyncio.CancelledError:
        with suppress(PmpError, OSError):
            await starting
        raise


def with_sealing_key(settings: Settings, file: Path) -> Settings:
    """Return the settings with a sealing key (rule 38). If none is set, it comes from a file, which the first run makes."""
    if settings.sealing_keys:
        return settings
    make_key(file)
    return settings.model_copy(update={"sealing_keys": {KEY_ID: SecretStr(read_sealing_key(file))}})


def describe_site_addresses(
    site: Settings, public_key: tuple[str, str], file: Path | None, *, has_test_account: bool = True
) -> list[str]:
    """Return lines that say where everything is. Passwords are only in the file.

    The public key has an ID and a text for portals. Only a private broker has a ``file`` for clients.
    """
    mail = site.mail_folder if site.transport == "folder" else f"via {site.smtp_host}:{site.smtp_port}"
    keys = "password, public key and a test account" if has_test_account else "password and public key"
    return [
        f"RabbitMQ:     {mask_url(site.amqp_url.get_secret_value())}",
        *([f"For clients:  {file} contains the address, user, {keys}"] if file else []),
        f"Emails:       {mail}",
        f"Database:     {mask_url(site.store.get_secret_value())}",
        f"Sealing key:  {' '.join(public_key)} (public; for portals)",
        f"Commands:     {_command()} status, in another terminal",
    ]


def _command() -> str:
    """Return the path of ``pmp``, which is often not on the search path."""
    pmp = Path(sys.executable).with_name("pmp")
    return str(pmp.relative_to(Path.cwd()) if pmp.is_relative_to(Path.cwd()) else pmp)
