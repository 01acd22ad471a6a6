"""Open the addresses of a process: health and metrics for every role; the console and the HTTP entrance for the role ``web``."""

from __future__ import annotations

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

from messages.errors import Misconfigured
from notifier.pages import pages
from store.contract import Store
from store.operations import sign_ins
from store.operations.failures import SERVER_ENDED
from workers.broker.intake import CHECK_SECONDS
from workers.consumer.processor import Processor
from workers.factory import now, open_store
from workers.infrastructure.service_loop import Failures, run_until_stopped
from workers.operator_tools.rehearsal import Rehearsal, rehearse
from workers.server_common.certificates import Certificate, load_certificate
from workers.server_common.exposure import why_unencrypted
from workers.server_common.guard import is_loopback
from workers.server_common.serve import bound, serve
from workers.server_common.watching import Work, watched
from workers.settings import Settings
from workers.settings.verified_tls import refuse_unverified_address
from workers.settings.web import Right
from workers.web.console.app import console_app
from workers.web.console.request_context import Site
from workers.web.console.sessions import RIGHTS, Sessions
from workers.web.fhir_routes import fhir
from workers.web.health import health_app
from workers.web.http_api import Entrance
from workers.web.refusals import Refusals
from workers.web.snapshot import Snapshots


@asynccontextmanager
async def web_services(
    settings: Settings,
    roles: Collection[str],
    processor: Processor,
    consuming: Callable[[], Mapping[str, bool]],
    stopping: asyncio.Event,
) -> AsyncIterator[list[Coroutine[None, None, None]]]:
    """Yield what serves the addresses of this process. Other work goes on if an address is taken.

    Raises:
        Misconfigured: the console would be open to other machines, a certificate cannot be used, or serving is all that this
            process does and it cannot.
    """
    if "web" in roles:
        refuse_open_console(settings)
    refuse_open_entrance(settings)
    services: list[Work] = []
    # The console has its own connection, so that a page never waits for the workers of this process.
    async with AsyncExitStack() as stack:
        store = await stack.enter_async_context(open_store(settings))
        failures = Failures(store, now, settings.machine)
        servers = _Servers(failures, stopping)
        snapshots = Snapshots(store, settings.programme, now) if "web" in roles else None
        if snapshots is not None:
            console = _opened("console", settings.console_listen, settings.console_certificate, stack)
            front = _opened("entrance", settings.entrance_listen, settings.entrance_certificate, stack)
            if len(roles) == 1 and console.listening is None:
                raise Misconfigured(
                    f"The console cannot open {settings.console_listen or 'any address'} (PMP_CONSOLE_LISTEN)."
                )
            if len(roles) == 1 and front.listen and front.listening is None:
                raise Misconfigured(f"The HTTP API cannot open {front.listen} (PMP_ENTRANCE_LISTEN).")
            if console.listening is not None:
                services += servers.of(
                    "The console", console, console_app(_site(settings, store, processor, snapshots))
                )
            if settings.entrance_listen:
                entrance = Entrance(settings.amqp_url.get_secret_value(), store, processor.programme, processor.limits)
                stack.push_async_callback(entrance.close)
                app = entrance.app(fhir(entrance, store, _portal_page(settings), settings.programme))
                refusals = Refusals(failures)
                app.add_middleware(refusals.watching)
                services += [*servers.of("The HTTP API", front, app), servers.check("refusals", refusals.run_once)]
        if (health := _opened("health", settings.health_listen, None, stack)).listening is not None:
            services += servers.of("The health endpoint", health, health_app(store, consuming, snapshots))
        yield services


@dataclass(frozen=True, slots=True)
class _Address:
    """``listening`` is None if the address is empty or taken."""

    name: str
    listen: str
    listening: socket.socket | None
    certificate: Certificate | None

    def fault(self) -> str | None:
        if self.listening is None:
            return f"{self.listen} (PMP_{self.name.upper()}_LISTEN) was taken at the start, or is not on this machine"
        return self.certificate.check() if self.certificate else None


def _opened(name: str, listen: str, certificate_file: Path | None, stack: AsyncExitStack) -> _Address:
    certificate = load_certificate(certificate_file if listen else None, f"PMP_{name.upper()}_CERTIFICATE", now)
    if (listening := bound(listen, name)) is not None:
        stack.enter_context(listening)
    return _Address(name, listen, listening, certificate)


@dataclass(frozen=True, slots=True)
class _Servers:
    """Makes the services of addresses. Each raises ``server_fails`` if it cannot serve."""

    failures: Failures
    stopping: asyncio.Event

    def of(self, what: str, address: _Address, app: Starlette) -> list[Work]:
        """Return the server and its regular check."""
        host = socket.gethostname()
        place = f"{address.name} {address.listen} on {host}"  # without the process id, so that a restart ends the alert

        async def check() -> int:
            await self.failures.clear(f"{SERVER_ENDED} {place}")
            fault = address.fault()
            await self.failures.report(f"server_fails {place}", fault and f"On {host}: {fault}")
            return 0

        services = [self.check(f"check of the {address.name}", check)]
        if address.listening is not None:
            context = address.certificate.context if address.certificate else None
            serving = serve(app, address.listening, self.stopping, certificate=context)
            # Its own ``Failures``, so that a last turn of the check does not take the report back.
            report_end = partial(Failures(self.failures.store, now, host).report, f"{SERVER_ENDED} {place}")
            services.append(watched(f"{what} on {host}", serving, self.stopping, report_end))
        return services

    def check(self, name: str, run_once: Callable[[], Awaitable[int]]) -> Work:
        """Return the loop of a regular check."""
        return run_until_stopped(
            name, run_once, stopping=self.stopping, failures=self.failures, poll_seconds=CHECK_SECONDS
        )


def _portal_page(settings: Settings) -> Callable[..., str] | None:
    """Return what makes the address of a page, if the site has a portal. The default address is only an example."""
    return pages(settings.portal_url, settings.portal_pages) if "portal_url" in settings.model_fields_set else None


def refuse_open_console(settings: Settings) -> None:
    """Refuse to show the console to other machines without TLS and an identity provider.

    Raises:
        Misconfigured: names the setting that is missing or wrong.
    """
    url, issuer = settings.console_url, settings.oidc_issuer
    is_elsewhere = bool(url) and not is_loopback(urlsplit(url).netloc)
    listens_elsewhere = bool(settings.console_listen) and not is_loopback(settings.console_listen)
    unencrypted = why_unencrypted("console", settings.console_listen, settings.console_certificate, url or None)
    faults = [
        (listens_elsewhere and not is_elsewhere, "Other machines can reach PMP_CONSOLE_LISTEN, so set PMP_CONSOLE_URL."),
        (bool(unencrypted), unencrypted),
        (is_elsewhere and not issuer, "Operators sign in through an identity provider: set PMP_OIDC_ISSUER."),
        (bool(issuer) and not (settings.oidc_client_id and settings.console_rights and url),
         "With PMP_OIDC_ISSUER, also set PMP_OIDC_CLIENT_ID, PMP_CONSOLE_RIGHTS and PMP_CONSOLE_URL."),
        (bool(issuer) and find_spec("authlib") is None, "PMP_OIDC_ISSUER needs more libraries. In a clone of "
         "this project, run: pip install '.[oidc]'."),
    ]  # fmt: skip
    if why := [text for is_wrong, text in faults if is_wrong]:
        raise Misconfigured(f"The console cannot be opened to other machines like this. {why[0]}")
    try:
        refuse_unverified_address(issuer, settings.unverified_hosts)
    except ValueError as error:
        raise Misconfigured(f"PMP_OIDC_ISSUER: {error}.") from None


def refuse_open_entrance(settings: Settings) -> None:
    """Refuse to take passwords from a network without encryption (rule 63).

    Raises:
        Misconfigured: other machines can reach the entrance, but it has no certificate.
    """
    address = settings.entrance_listen
    if why := why_unencrypted("entrance", address, settings.entrance_certificate):
        raise Misconfigured(f"Other machines can reach {address} (PMP_ENTRANCE_LISTEN). {why}")


def _site(settings: Settings, store: Store, processor: Processor, snapshots: Snapshots) -> Site:
    async def rehearse_here(numbers: Sequence[int]) -> Rehearsal:
        return await rehearse(replace(processor, store=store, wake=lambda: None), numbers)

    return Site(store, settings, processor.programme, now, snapshots, Sessions(store, now), rehearse_here)


async def new_link(store: Store, settings: Settings, rights: Collection[Right] = RIGHTS) -> str:
    """Return a link that signs an operator in once, within 10 minutes. It also helps when the identity provider is away."""
    secret = secrets.token_urlsafe(24)
    await store.write(lambda tx: sign_ins.add(tx, secret, settings.operator, rights, now()))
    return f"{settings.console_url or f'http://{settings.console_listen}'}/sign-in/{secret}"
