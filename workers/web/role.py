"""Open the addresses of a process: health and metrics for every role; the console and the HTTP entrance for the role ``web``."""

from __future__ import annotations

import asyncio
import secrets
from collections.abc import AsyncIterator, Callable, Collection, Coroutine, Mapping, Sequence
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import replace
from importlib.util import find_spec
from urllib.parse import urlsplit

from messages.errors import Misconfigured
from notifier.pages import pages
from store.contract import Store
from store.operations import sign_ins
from workers.broker.intake import CHECK_SECONDS
from workers.consuming.processor import Processor
from workers.factory import now, open_store
from workers.operating.rehearsal import Rehearsal, rehearse
from workers.runtime.service_loop import Failures, run_until_stopped
from workers.serving.exposure import why_unencrypted
from workers.serving.guard import is_loopback
from workers.serving.serve import bound, serve
from workers.settings import Settings
from workers.settings.verified_tls import refuse_unverified_address
from workers.settings.web import Right
from workers.web.console.app import console_app
from workers.web.console.sessions import RIGHTS, Sessions
from workers.web.console.visit import Site
from workers.web.entrance import Entrance
from workers.web.fhir.front import fhir
from workers.web.health import health_app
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
        Misconfigured: the console would be open to other machines, or it is all that this process does and cannot.
    """
    if "web" in roles:
        refuse_open_console(settings)
    refuse_open_entrance(settings)
    services = []
    # The console has its own connection, so that a page never waits for the workers of this process.
    async with AsyncExitStack() as stack:
        store = await stack.enter_async_context(open_store(settings))
        snapshots = Snapshots(store, settings.programme, now) if "web" in roles else None
        if (health := bound(settings.health_listen, "health")) is not None:
            services.append(serve(health_app(store, consuming, snapshots), health, stopping))
        if snapshots is not None:
            console = bound(settings.console_listen, "console")
            if console is not None:
                app = console_app(_site(settings, store, processor, snapshots))
                services.append(serve(app, console, stopping, certificate=settings.console_certificate))
            elif len(roles) == 1:
                raise Misconfigured(
                    f"The console cannot open {settings.console_listen or 'any address'} (PMP_CONSOLE_LISTEN)."
                )
            if (listening := bound(settings.entrance_listen, "entrance")) is not None:
                entrance = Entrance(settings.amqp_url.get_secret_value(), store, processor.programme, processor.limits)
                certificate = settings.entrance_certificate
                front = entrance.app(fhir(entrance, store, _portal_page(settings), settings.programme))
                failures = Failures(store, now, settings.machine)
                refusals = Refusals(failures)
                front.add_middleware(refusals.watching)
                services += [
                    serve(front, listening, stopping, certificate=certificate),
                    run_until_stopped(
                        "refusals", refusals.run_once, stopping=stopping, failures=failures, poll_seconds=CHECK_SECONDS
                    ),
                ]
                stack.push_async_callback(entrance.close)
        yield services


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
