"""Start the web portal from the site's settings.

The portal gets only the few settings that it needs. It has no database access, so it reports its health problems to the workers
as messages, which become operator alerts.
"""

import asyncio
import socket
from collections.abc import AsyncIterator, Callable
from contextlib import AsyncExitStack, asynccontextmanager
from importlib.util import find_spec
from pathlib import Path
from urllib.parse import urlsplit

from frontends.portal import documents, session_cache
from frontends.portal.app import portal_app
from frontends.portal.document_transfer import FolderCopier
from frontends.portal.site import Ehr, PortalSettings, Site
from frontends.server_common.certificates import Certificate, load_certificate
from frontends.server_common.exposure import explain_missing_tls
from frontends.server_common.guard import is_loopback
from frontends.server_common.reports import HealthReporter, warn_of_missing_permission
from frontends.server_common.serve import open_listener, serve, stay_ready
from frontends.server_common.watching import run_until, supervise_all
from handlers.secrets import Vault
from messages.errors import Misconfigured
from messages.sealing_key import SealingKey
from workers.broker.connection import refuse_wrong_login
from workers.broker.intake import CHECK_SECONDS
from workers.client import Publisher
from workers.factory import now
from workers.infrastructure.service_loop import wait_for_any
from workers.infrastructure.signals import stop_signals
from workers.settings import Settings

_PUBLISH_ATTEMPTS = 2
"""A person waits for the page. The second attempt replaces a connection that was lost."""
_LOGO_BYTES_MAX = 100_000
"""Browsers may not cache anything from the portal, so they load the logo with every page."""


async def run_portal(settings: Settings, on_ready: Callable[[], None]) -> None:
    """Serve the portal until SIGTERM or SIGINT.

    Raises:
        Misconfigured: a setting is missing or unsafe, a file or folder cannot be used, or the address is taken.
    """
    with stop_signals(asyncio.Event()) as stopping:
        async with serving_portal(settings):
            await refuse_wrong_login(settings.amqp_url.get_secret_value())
            # This logs a warning if RabbitMQ would refuse the portal's health reports.
            await warn_of_missing_permission(settings.amqp_url.get_secret_value())
            # This tells systemd and the caller that the portal is ready, and returns when the process stops.
            await stay_ready(stopping, on_ready)


@asynccontextmanager
async def serving_portal(settings: Settings) -> AsyncIterator[None]:
    """Serve the portal while the block runs. If the server ends, the process stops. Raises as ``run_portal``."""
    refuse_unsafe_portal(settings)
    own_settings = portal_settings(settings)
    url = settings.amqp_url.get_secret_value()
    certificate = load_certificate(settings.portal_certificate, "PMP_PORTAL_CERTIFICATE", now)
    # A full disk only raises an alert. Any other problem with the portal's folder prevents the start.
    folder_problem = documents.check_folder(own_settings.documents).other_fault
    if folder_problem:
        raise Misconfigured(folder_problem)
    publisher = Publisher(url, app_id="portal", attempts_max=_PUBLISH_ATTEMPTS, sealing_key=own_settings.sealing_key)
    app = portal_app(Site(settings=own_settings, publisher=publisher, clock=now))
    listening_socket = open_listener(settings.portal_listen, "portal")
    if listening_socket is None:
        raise Misconfigured(f"The portal cannot listen on {settings.portal_listen} (PMP_PORTAL_LISTEN).")
    # RabbitMQ closes the channel if it refuses a health report, so the pages must not share that connection.
    reporter = Publisher(url, app_id="portal", attempts_max=_PUBLISH_ATTEMPTS)
    reports = _build_health_reports(reporter, own_settings.documents, port=listening_socket.getsockname()[1])
    copier = FolderCopier(own_settings.documents, Publisher(url, app_id="portal", attempts_max=_PUBLISH_ATTEMPTS))
    async with AsyncExitStack() as stack:
        stack.push_async_callback(publisher.close)
        stack.push_async_callback(reporter.close)
        stack.push_async_callback(copier.publisher.close)
        stopping = asyncio.Event()
        tasks = {
            "The portal": serve(
                app, listening_socket, stopping, certificate=certificate.context if certificate else None
            ),
            "The portal's health check": run_until(stopping, _monitor_health(copier, certificate, reports, stopping)),
            "The portal's copying of documents": run_until(stopping, _copy_documents(copier, stopping)),
        }
        # If a task ends early, its cause is reported to the workers under the task's name, and the process stops.
        async with supervise_all(tasks, stopping, lambda cause: reports.note(end_cause=cause)):
            yield


def _build_health_reports(reporter: Publisher, folder: Path, *, port: int) -> HealthReporter:
    """Return the sender of health reports. A marker file remembers an open alert, so that it is resolved after a restart."""
    suffix = f"-portal-{port}"
    marker = folder / f".reported-{socket.gethostname()}{suffix}"

    def note_reported(is_reported: bool) -> None:
        if is_reported:
            marker.touch()
        else:
            marker.unlink(missing_ok=True)

    return HealthReporter(reporter, now, suffix=suffix, is_reported=marker.exists(), note_reported=note_reported)


async def _monitor_health(
    copier: FolderCopier, certificate: Certificate | None, reports: HealthReporter, stopping: asyncio.Event
) -> None:
    """Periodically delete expired session files, and report problems with the disk, the folder and the TLS certificate."""
    folder = copier.folder
    while not stopping.is_set():
        await asyncio.to_thread(session_cache.sweep, folder, now())
        condition = await asyncio.to_thread(documents.check_folder, folder)
        certificate_problem = certificate.check() if certificate else None
        server_problems = " ".join(filter(None, (condition.other_fault or copier.fault, certificate_problem)))
        await reports.note(disk_fault=condition.disk_fault, server_fault=server_problems or None)
        await wait_for_any(stopping, seconds=CHECK_SECONDS)


async def _copy_documents(copier: FolderCopier, stopping: asyncio.Event) -> None:
    while not stopping.is_set():
        await copier.run_once()
        await wait_for_any(stopping, seconds=CHECK_SECONDS)


def portal_settings(settings: Settings) -> PortalSettings:
    """Return the settings that the portal may see. The sealing key is the public key with which it encrypts passwords.

    Raises:
        Misconfigured: there is no sealing key, or the logo cannot be used.
    """
    if settings.portal_sealing_key:
        key = SealingKey(*settings.portal_sealing_key.split())
    elif settings.sealing_keys:
        key = Vault(settings.private_keys()).sealing_key
    else:
        raise Misconfigured(
            "Set PMP_PORTAL_SEALING_KEY. To get its value, run `pmp keys public` on a server that runs the workers."
        )
    # These electronic health record systems (EHRs) may launch the portal from a patient's chart.
    ehrs = tuple(
        Ehr(
            name=name,
            fhir_url=ehr.fhir_url,
            issuer=ehr.issuer,
            client_id=ehr.client_id,
            client_secret=ehr.client_secret.get_secret_value(),
            frame_origins=ehr.frame_origins,
        )
        for name, ehr in settings.portal_ehrs.items()
    )
    return PortalSettings(
        url=settings.portal_url.rstrip("/"),
        sealing_key=key,
        documents=settings.portal_documents,
        # This is the time zone of the state's monitoring program.
        zone=settings.programme.zone,
        programme_name=settings.programme_name,
        contact_email=settings.contact_email,
        contact_phone=settings.contact_phone,
        forms_per_minute=settings.portal_forms_per_minute,
        file_bytes_max=settings.file_bytes_max,
        announcement=settings.portal_announcement.strip(),
        ehrs=ehrs,
        logo=_read_logo(settings.portal_logo) if settings.portal_logo else b"",
    )


def _read_logo(path: Path) -> bytes:
    try:
        with path.open("rb") as file:
            logo = file.read(_LOGO_BYTES_MAX + 1)
    except OSError as error:
        raise Misconfigured(f"PMP_PORTAL_LOGO: {path} cannot be read ({error.strerror}).") from None
    if len(logo) > _LOGO_BYTES_MAX or documents.detect_media_type(logo) not in ("image/png", "image/jpeg"):
        raise Misconfigured(f"PMP_PORTAL_LOGO: {path} must be a PNG or JPEG file of up to 100 KB.")
    return logo


def refuse_unsafe_portal(settings: Settings) -> None:
    """Refuse unsafe settings, such as a portal that other machines can reach without TLS and multi-factor authentication.

    Raises:
        Misconfigured: names the setting that is missing or wrong.
    """
    if not settings.portal_listen:
        raise Misconfigured("The portal is disabled because PMP_PORTAL_LISTEN is empty.")
    problem = _find_settings_problem(settings)
    if problem:
        raise Misconfigured(f"The portal cannot start with the current settings. {problem}")


def _find_settings_problem(settings: Settings) -> str | None:
    """Return the first problem with the portal's settings, or None."""
    url = urlsplit(settings.portal_url)
    if "portal_url" not in settings.model_fields_set:
        return "Set PMP_PORTAL_URL to the URL that users open in their browsers."
    if url.path.strip("/"):
        return "PMP_PORTAL_URL must not include a path. The portal requires its own host name."
    encryption_problem = explain_missing_tls(
        "portal", settings.portal_listen, settings.portal_certificate, url.geturl(), settings.unverified_hosts
    )
    if encryption_problem:
        return encryption_problem
    is_local_only = is_loopback(settings.portal_listen) and is_loopback(url.netloc)
    if not is_local_only and not settings.programme.second_factor_required:
        return "The portal is reachable from other machines, so PMP_PROGRAMME__SECOND_FACTOR_REQUIRED must be true."
    if settings.portal_ehrs and not find_spec("authlib"):
        return "PMP_PORTAL_EHRS requires additional libraries. In a clone of this project, run: pip install '.[oidc]'."
    return None
