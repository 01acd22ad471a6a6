"""Start the web servers of a process: health and metrics for every role, and the console and HTTP API for the role ``web``.

Settings call the HTTP API the "entrance".
"""

import asyncio
import secrets
import socket
from collections.abc import AsyncIterator, Awaitable, Callable, Collection, Coroutine, Mapping, Sequence
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass, replace
from functools import partial
from importlib.util import find_spec
from pathlib import Path
from urllib.parse import urlsplit

from starlette.applications import Starlette

from frontends.console.app import console_app
from frontends.console.request_context import ConsoleState
from frontends.console.sessions import RIGHTS, Sessions
from frontends.http_api.app import HttpApi
from frontends.http_api.fhir_routes import mount_fhir_routes
from frontends.http_api.refusals import UnavailableResponseCounter
from frontends.server_common.certificates import Certificate, load_certificate
from frontends.server_common.exposure import explain_missing_tls
from frontends.server_common.guard import is_loopback
from frontends.server_common.serve import open_listener, serve
from frontends.server_common.watching import Work, supervise
from handlers.program.roles import load_roles
from messages.errors import Misconfigured
from notifier.pages import page_url_builder
from store.contract import Store
from store.operations import sign_ins
from store.operations.failures import SERVER_ENDED
from workers.broker.intake import CHECK_SECONDS
from workers.broker.queue_depths import depths
from workers.broker.subscribers import list_subscribers
from workers.consumer.processor import Processor
from workers.factory import build_management_client, now, open_store
from workers.infrastructure.pool_sizes import count_server_connections
from workers.infrastructure.service_loop import FailureTracker, run_until_stopped
from workers.monitoring.health import health_app
from workers.monitoring.snapshot import CountQueues, SnapshotCache
from workers.operator_tools.rehearsal import Rehearsal, rehearse
from workers.settings import Settings
from workers.settings.verified_tls import refuse_unverified_address
from workers.settings.web import Right


@asynccontextmanager
async def web_services(
    settings: Settings,
    roles: Collection[str],
    processor: Processor,
    consuming: Callable[[], Mapping[str, bool]],
    stopping: asyncio.Event,
    find_obstacle: Callable[[], str | None] = lambda: None,
) -> AsyncIterator[list[Coroutine[None, None, None]]]:
    """Open this process's ports, and yield the coroutines that serve them. Other roles keep working if a port is in use.

    ``consuming`` returns, for each queue of this process, whether RabbitMQ is delivering from it. ``find_obstacle``
    returns another reason why the process is not ready.

    Raises:
        Misconfigured: the console would be exposed insecurely, a certificate is unusable, or ``web`` is the only role and
            cannot open its ports.
    """
    is_web = "web" in roles
    if is_web:
        refuse_exposed_console(settings)
    refuse_exposed_api(settings)
    # ``Work`` is a coroutine that runs until the process stops.
    services: list[Work] = []
    # The console has its own database connection, so that a page never waits for the workers of this process.
    async with AsyncExitStack() as stack:
        store = await stack.enter_async_context(open_store(settings, connections=count_server_connections(roles)))
        # The tracker records failing components in the database, where they become operator alerts.
        failures = FailureTracker(store, now, settings.machine)  # ``machine`` is the name of this process, as HOST:PID.
        servers = _ServerTasks(failures, stopping)
        snapshots = None  # The system's status and alerts, for the console and the metrics.
        if is_web:
            snapshots = SnapshotCache(store, settings.programme, now, roles=load_roles(settings.roles_file))
            console = _open_address("console", settings.console_listen, settings.console_certificate, stack)
            api_address = _open_address("entrance", settings.entrance_listen, settings.entrance_certificate, stack)
            if len(roles) == 1:
                _require_open_ports(console, api_address)
            if console.listener is not None:
                console_state = _build_console_state(settings, store, processor, snapshots)
                services += servers.serve_and_check("The console", console, console_app(console_state))
            if api_address.configured:  # Without its port, the API is still checked, so that it raises an alert.
                api = HttpApi(settings.amqp_url.get_secret_value(), store, processor.programme, processor.limits)
                stack.push_async_callback(api.close)
                services += _build_api_services(api, api_address, settings, store, servers)
        health = _open_address("health", settings.health_listen, certificate_file=None, stack=stack)
        if health.listener is not None:
            count_queues = _build_queue_counter(settings) if is_web else None
            management = build_management_client(settings) if is_web else None
            count_subscribers = partial(list_subscribers, management) if management else None
            endpoints = health_app(store, consuming, snapshots, count_queues, find_obstacle, count_subscribers)
            services += servers.serve_and_check("The health endpoint", health, endpoints)
        yield services


def _build_api_services(
    api: HttpApi, address: _Address, settings: Settings, store: Store, servers: _ServerTasks
) -> list[Work]:
    """Return the coroutines of the HTTP API: its server, its check, and the watch on its 503 responses."""
    app = api.app(mount_fhir_routes(api, store, _portal_url_builder(settings), settings.programme))
    counter_of_503s = UnavailableResponseCounter(servers.failures)
    app.add_middleware(counter_of_503s.watching)
    return [
        *servers.serve_and_check("The HTTP API", address, app),
        servers.repeat_check("refusals", counter_of_503s.run_once),
    ]


def _build_queue_counter(settings: Settings) -> CountQueues | None:
    amqp_url = settings.amqp_url.get_secret_value()
    return partial(depths, amqp_url, build_management_client(settings)) if amqp_url else None


def _require_open_ports(console: _Address, api: _Address) -> None:
    """Refuse to start if the console has no port, or if the HTTP API is configured and has none."""
    if console.listener is None:
        raise Misconfigured(f"The console cannot listen on {console.configured or 'any address'} (PMP_CONSOLE_LISTEN).")
    if api.configured and api.listener is None:
        raise Misconfigured(f"The HTTP API cannot listen on {api.configured} (PMP_ENTRANCE_LISTEN).")


@dataclass(frozen=True, slots=True)
class _Address:
    """The address of one server."""

    name: str
    configured: str
    """The setting's ``host:port``."""
    listener: socket.socket | None
    """The bound socket, or None if the address is not configured or is in use."""
    certificate: Certificate | None

    def describe_failure(self) -> str | None:
        """Return what is wrong with the port or the certificate, or None."""
        if self.listener is None:
            return (
                f"{self.configured} (PMP_{self.name.upper()}_LISTEN) was already in use at startup, or is not an address of "
                "this machine"
            )
        return self.certificate.check() if self.certificate else None


def _open_address(name: str, listen: str, certificate_file: Path | None, stack: AsyncExitStack) -> _Address:
    certificate = load_certificate(certificate_file if listen else None, f"PMP_{name.upper()}_CERTIFICATE", now)
    if (listener := open_listener(listen, name)) is not None:
        stack.enter_context(listener)
    return _Address(name, listen, listener, certificate)


@dataclass(frozen=True, slots=True)
class _ServerTasks:
    """Creates the coroutines of servers. Each raises the operator alert ``server_fails`` if it cannot work.

    A console or a health endpoint without a port is not passed here, because a second process often has the same default ports.
    """

    failures: FailureTracker
    """Records component failures in the database."""
    stopping: asyncio.Event

    def serve_and_check(self, label: str, address: _Address, app: Starlette) -> list[Work]:
        """Return the coroutines of a server's periodic check and, if its port is open, of the server itself."""
        host = socket.gethostname()
        # The name has no process ID, so that a restart clears the alert.
        server_name = f"{address.name} {address.configured} on {host}"

        async def check() -> int:
            await self.failures.clear(f"{SERVER_ENDED} {server_name}")
            failure = address.describe_failure()
            await self.failures.report(f"server_fails {server_name}", failure and f"On {host}: {failure}")
            return 0  # No more work is pending.

        services = [self.repeat_check(f"check of the {address.name}", check)]
        if address.listener is not None:
            ssl_context = address.certificate.context if address.certificate else None
            serving = serve(app, address.listener, self.stopping, certificate=ssl_context)
            # A separate ``FailureTracker`` keeps a final run of the check from clearing this report.
            exit_failures = FailureTracker(self.failures.store, now, host)
            report_end = partial(exit_failures.report, f"{SERVER_ENDED} {server_name}")
            services.append(supervise(f"{label} on {host}", serving, self.stopping, report_end))
        return services

    def repeat_check(self, name: str, run_once: Callable[[], Awaitable[int]]) -> Work:
        """Return a coroutine that runs a check periodically."""
        return run_until_stopped(
            name, run_once, stopping=self.stopping, failures=self.failures, poll_seconds=CHECK_SECONDS
        )


def _portal_url_builder(settings: Settings) -> Callable[..., str] | None:
    """Return the function that builds portal URLs, or None without a portal. The default portal URL is only a placeholder."""
    return (
        page_url_builder(settings.portal_url, settings.portal_pages)
        if "portal_url" in settings.model_fields_set
        else None
    )


def refuse_exposed_console(settings: Settings) -> None:
    """Refuse to show the console to other machines without TLS and an identity provider.

    Raises:
        Misconfigured: names the setting that is missing or wrong.
    """
    if remedy := _find_console_mistake(settings):
        raise Misconfigured(
            f"The console cannot be made available to other machines with the current settings. {remedy}"
        )
    try:
        refuse_unverified_address(settings.oidc_issuer, settings.unverified_hosts)
    except ValueError as error:
        raise Misconfigured(f"PMP_OIDC_ISSUER: {error}.") from None


def _find_console_mistake(settings: Settings) -> str | None:
    """Return the first change that the console's settings need, or None."""
    url = settings.console_url
    has_remote_url = bool(url) and not is_loopback(urlsplit(url).netloc)
    listens_remotely = bool(settings.console_listen) and not is_loopback(settings.console_listen)
    if listens_remotely and not has_remote_url:
        return "Other machines can reach PMP_CONSOLE_LISTEN, so set PMP_CONSOLE_URL."
    if tls_remedy := explain_missing_tls("console", settings.console_listen, settings.console_certificate, url or None):
        return tls_remedy
    if not settings.oidc_issuer:
        return "Operators must sign in through an identity provider. Set PMP_OIDC_ISSUER." if has_remote_url else None
    if not (settings.oidc_client_id and settings.console_rights and url):
        return "With PMP_OIDC_ISSUER, also set PMP_OIDC_CLIENT_ID, PMP_CONSOLE_RIGHTS and PMP_CONSOLE_URL."
    if find_spec("authlib") is None:
        return "PMP_OIDC_ISSUER requires additional libraries. In a clone of this project, run: pip install '.[oidc]'."
    return None


def refuse_exposed_api(settings: Settings) -> None:
    """Refuse to take passwords from a network without encryption (rule 63).

    Raises:
        Misconfigured: other machines can reach the HTTP API, but it has no certificate, and its host is not exempt.
    """
    address = settings.entrance_listen
    if remedy := explain_missing_tls(
        "entrance", address, settings.entrance_certificate, unverified_hosts=settings.unverified_hosts
    ):
        host, _, _ = address.rpartition(":")
        raise Misconfigured(
            f"Other machines can reach {address} (PMP_ENTRANCE_LISTEN). {remedy} If only an ingress that ends TLS can "
            f"reach it, add {host} to PMP_UNVERIFIED_HOSTS."
        )


def _build_console_state(
    settings: Settings, store: Store, processor: Processor, snapshots: SnapshotCache
) -> ConsoleState:
    """Return the state that all pages of the console share."""

    async def dry_run_replay(dead_letter_numbers: Sequence[int]) -> Rehearsal:
        console_processor = replace(processor, store=store, wake=lambda: None)  # A dry run has nothing to send.
        return await rehearse(console_processor, dead_letter_numbers)

    return ConsoleState(
        store,
        settings,
        processor.programme,
        clock=now,
        snapshots=snapshots,
        sessions=Sessions(store, now),
        rehearse=dry_run_replay,
    )


async def create_sign_in_link(store: Store, settings: Settings, rights: Collection[Right] = RIGHTS) -> str:
    """Return a one-time sign-in link, valid for 10 minutes. It also works while the identity provider is unavailable."""
    secret = secrets.token_urlsafe(24)
    await store.write(lambda tx: sign_ins.add(tx, secret, settings.operator, rights, now()))
    base_url = settings.console_url or f"http://{settings.console_listen}"
    return f"{base_url}/sign-in/{secret}"
