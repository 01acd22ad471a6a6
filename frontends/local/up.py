"""Implement ``pmp up``, which starts everything with one command: broker, queues, database and all worker roles.

A site is "private" if no broker is configured: a local development site that starts its own RabbitMQ and gets sample
data.
"""

import asyncio
import base64
import sys
from collections.abc import AsyncIterator
from contextlib import (
    AsyncExitStack,
    aclosing,
    asynccontextmanager,
    nullcontext,
)
from functools import partial
from pathlib import Path

from pydantic import SecretStr

from frontends.local._samples import Samples, add_sample_treatment, prepare_samples
from frontends.local.keys import KEY_ID, SEALING_KEY, create_store_keys, make_key, read_sealing_key, with_store_keys
from frontends.local.lost_keys import refuse_lost_key_files
from frontends.local.portal_user import add_portal_user
from frontends.local.private import Say
from frontends.local.sample_site import (
    SAMPLE_PATIENT,
    allow_unregistered_pharmacies,
    sample_user_address,
)
from frontends.local.sftp import serve_sftp_if_configured
from frontends.local.site_broker import running_broker
from frontends.local.site_file import LOCAL, build_api_url, temporary_site_file
from frontends.local.site_settings import complete_settings, is_private_site
from frontends.servers.portal import serving_portal
from frontends.servers.web import create_sign_in_link, web_services
from handlers.context import ProgramSettings
from store.operations import audit
from workers import bootstrap, factory
from workers.broker.declare import declare
from workers.broker.topology import plan_topology
from workers.infrastructure.process import open_migrated_store
from workers.recovery.ownership import Ownership
from workers.settings import Settings
from workers.settings.descriptions import mask_url
from workers.startup.bulk_process import BULK_COMMAND, QUIET_OPTION


async def up(settings: Settings, say: Say, *, no_samples: bool = False, quiet: bool = False) -> None:
    """Run all roles until SIGINT or SIGTERM. A broker that was started for them ends too. The next run finds its messages.

    With ``no_samples``, the site gets no made-up data, in this run and all later ones. With ``quiet``, the child
    process for bulk work logs only warnings and errors.

    Raises:
        Misconfigured: no broker can run here, a setting is wrong, or ``no_samples`` meets a site that has some.
    """
    is_private = is_private_site(settings)
    async with prepare_site(settings, say) as base_site, AsyncExitStack() as port_reservations:
        site = complete_settings(base_site, is_private=is_private, port_reservations=port_reservations)
        programme = factory.build_programme(site)
        samples = await prepare_samples(site, programme, say, is_private=is_private, no_samples=no_samples)
        if samples.logins:
            site = site.model_copy(update={"programme": allow_unregistered_pharmacies(site.programme)})
        async with _serve_beside_roles(site, programme, samples, say, is_private=is_private):
            await _run_roles(site, samples, say, quiet=quiet)
        say("Stopping after the messages in progress are finished.")


@asynccontextmanager
async def prepare_site(settings: Settings, say: Say, *, local: Path = LOCAL) -> AsyncIterator[Settings]:
    """Prepare a site and return its settings: broker, topology, migrated store and sealing key.

    If no broker is set, a private RabbitMQ runs while the block runs. The folder ``local`` keeps its data and the sealing key for
    the next run.
    """
    async with running_broker(settings, say, data_dir=local / "rabbitmq") as connected:
        site = with_store_keys(connected, local)
        await declare(site.amqp_url.get_secret_value(), factory.build_management_client(site), plan_topology())
        async with (
            open_migrated_store(partial(factory.open_store, site), site.store_patience_seconds) as store,
            aclosing(Ownership(store, site.amqp_url.get_secret_value())) as ownership,
        ):
            # Make sure that the broker's virtual host belongs to this database, before anything is stored or published.
            await ownership.claim()
            await refuse_lost_key_files(store, site, local, say)
        yield prepare_sealing_key(site, local / SEALING_KEY)


def prepare_sealing_key(settings: Settings, file: Path) -> Settings:
    """Return the settings with a sealing key (rule 38). If none is set, it comes from a file, which the first run makes."""
    if settings.sealing_keys:
        return settings
    make_key(file)
    return settings.model_copy(update={"sealing_keys": {KEY_ID: SecretStr(read_sealing_key(file))}})


async def prepare_store_keys(settings: Settings, local: Path = LOCAL) -> Settings:
    """Return the settings with the site's keys for audit trail and reports. A new local development site makes them now.

    A store that has an audit trail gets no new key, because other processes may use it with the keys that it had.
    """
    if is_private_site(settings):
        async with open_migrated_store(partial(factory.open_store, settings), settings.store_patience_seconds) as store:
            has_audit_entries = bool(await store.read(audit.heads))
            if not has_audit_entries:
                create_store_keys(settings, local)
    return with_store_keys(settings, local)


@asynccontextmanager
async def _serve_beside_roles(
    site: Settings, programme: ProgramSettings, samples: Samples, say: Say, *, is_private: bool
) -> AsyncIterator[None]:
    """Say where everything is. While the block runs, serve the portal and SFTP, and keep a private site's file for clients."""
    sealing_key = programme.vault.sealing_key
    public_key = (sealing_key.key_id, base64.b64encode(sealing_key.public_key).decode())
    portal_amqp_url = await add_portal_user(site) if is_private and site.portal_listen else site.amqp_url
    client_file = temporary_site_file(
        site, public_key, portal_login=portal_amqp_url, logins=samples.logins, has_test_account=samples.has_test_account
    )
    with client_file if is_private else nullcontext() as file:
        await _print_addresses(site, public_key, file, say, has_test_account=samples.has_test_account)
        portal_settings = site.model_copy(update={"amqp_url": portal_amqp_url})
        portal_server = serving_portal(portal_settings) if site.portal_listen else nullcontext()
        async with portal_server, serve_sftp_if_configured(site, say):
            yield


async def _print_addresses(
    site: Settings, public_key: tuple[str, str], file: Path | None, say: Say, *, has_test_account: bool
) -> None:
    """Tell the user where everything is, including a one-time sign-in link to the console."""
    for line in describe_site_addresses(site, public_key, file, has_test_account=has_test_account):
        say(line)
    say(f"HTTP:         {build_api_url(site)}")
    if site.console_listen:
        async with factory.open_store(site) as store:
            say(f"Console:      {await create_sign_in_link(store, site)} (one-time link)")


async def _run_roles(site: Settings, samples: Samples, say: Say, *, quiet: bool) -> None:
    """Run the roles. When they work, send the sample fills and say where the portal is."""
    roles_ready = asyncio.Event()

    async def greet() -> None:
        await roles_ready.wait()
        if samples.needs_fills:
            await add_sample_treatment(site, say)
        if site.portal_listen:
            say(f"Portal:       {site.portal_url}")
        for name, password in samples.logins.items():
            say(f"              {sample_user_address(name):<26}{password}")
        if samples.logins:
            say(f"              Sample patient: {SAMPLE_PATIENT}")
        say("Ready. Press Ctrl-C to stop.")

    bulk_command = (*BULK_COMMAND, QUIET_OPTION) if quiet else BULK_COMMAND
    greeting = asyncio.create_task(greet())
    try:
        await bootstrap.run(site, web_services=web_services, on_ready=roles_ready.set, bulk_command=bulk_command)
    finally:
        greeting.cancel()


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
        f"Commands:     {_find_pmp_command()} status, in another terminal",
    ]


def _find_pmp_command() -> str:
    """Return the path of ``pmp``, which is often not on the search path."""
    pmp = Path(sys.executable).with_name("pmp")
    return str(pmp.relative_to(Path.cwd()) if pmp.is_relative_to(Path.cwd()) else pmp)
