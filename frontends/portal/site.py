"""Define the settings and connections that all requests of one portal process share."""

from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import datetime, tzinfo
from pathlib import Path

from messages.sealing_key import SealingKey
from workers.client import Publisher


@dataclass(frozen=True, slots=True)
class Ehr:
    """An electronic health record system (EHR) that may launch the portal from a patient's chart."""

    name: str
    fhir_url: str
    issuer: str
    client_id: str
    client_secret: str = field(repr=False)
    frame_origins: tuple[str, ...]
    """The origins that may show the portal in an iframe."""


@dataclass(frozen=True, slots=True)
class PortalSettings:
    """The few settings that the portal gets. None of them gives access to the database or decrypts a secret."""

    url: str
    sealing_key: SealingKey
    """The back end's public key, with which passwords are encrypted in messages."""
    documents: Path
    """The folder for the session cache, and for documents that are to be copied to the database."""
    zone: tzinfo
    programme_name: str
    contact_email: str
    contact_phone: str
    forms_per_minute: int
    """The rate limit for public forms, per IP address."""
    file_bytes_max: int
    """The size limit of a file that a pharmacy uploads."""
    announcement: str = ""
    ehrs: tuple[Ehr, ...] = ()
    logo: bytes = b""
    """The image beside the program's name, if there is one."""

    @property
    def is_encrypted(self) -> bool:
        """Return whether browsers reach the portal over TLS."""
        return self.url.startswith("https:")


@dataclass(frozen=True, slots=True)
class Site:
    """The settings, the connection to RabbitMQ and the clock."""

    settings: PortalSettings
    publisher: Publisher
    clock: Callable[[], datetime]
