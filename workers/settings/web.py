"""The settings of the servers: the operators' console, the HTTP API (``entrance``), the portal, SFTP and monitoring."""

import re
from pathlib import Path
from typing import Literal
from urllib.parse import urlsplit

from pydantic import BaseModel, ConfigDict, Field, SecretStr, field_validator
from pydantic_settings import BaseSettings

from workers.settings.ehrs import Ehrs

Right = Literal["look", "act", "reveal"]
"""A console permission: to view pages, to change something, or to see the content of a failed message."""
SEALING_KEY_ID = re.compile(r"[a-z0-9-]{1,32}")
"""The key IDs that the type ``Sealed`` allows. A message that is sealed with a key of any other ID is invalid."""
PORT_MAX = 65535


class SftpClient(BaseModel):
    """A sender that logs in to SFTP by key. Such a login has no password, so its RabbitMQ user and password are set here."""

    model_config = ConfigDict(frozen=True, extra="forbid", hide_input_in_errors=True)

    user: str = Field(min_length=1)
    password: SecretStr = Field(min_length=1)
    keys: tuple[str, ...] = Field(min_length=1)


class WebSettings(BaseSettings):
    """The settings of the servers. The class ``Settings`` adds all others."""

    console_listen: str = Field(
        "127.0.0.1:8484",
        description="The address on which the operator console listens. If empty, `pmp run` has no console, and `pmp web` "
        "refuses to start.",
    )
    console_url: str = Field(
        "",
        description="The URL of the console in browsers, such as https://pmp-operators.example.org. If empty, only this "
        "machine can open it.",
    )
    console_certificate: Path | None = Field(
        None,
        description="A PEM file with the certificate and its key. Without one, the console needs a TLS proxy on the "
        "same machine.",
    )
    console_rights: dict[str, tuple[Right, ...]] = Field(
        default_factory=dict,
        description='The console permissions of each group of the identity provider, such as {"ops": ["look", "act"], '
        '"privacy": ["look", "reveal"]}.',
    )
    oidc_issuer: str = Field(
        "", description="The URL of the identity provider (OpenID Connect) that signs operators in."
    )
    oidc_client_id: str = Field("", description="The console's client ID at the identity provider.")
    oidc_client_secret: SecretStr = Field(
        SecretStr(""), description="The console's client secret at the identity provider."
    )
    oidc_scopes: str = Field(
        "openid profile",
        description="The scopes to request. Some providers send groups only if `groups` is among them.",
    )
    oidc_groups: str = Field("groups", description="The name of the claim that contains an operator's groups.")
    entrance_listen: str = Field(
        "",
        description="The address on which the HTTP API for senders listens, such as 0.0.0.0:8443. If empty, the API is disabled.",
    )
    entrance_certificate: Path | None = Field(
        None,
        description="A PEM file with the certificate and its key. Without one, only this machine can use the HTTP API, "
        "unless PMP_UNVERIFIED_HOSTS has the host on which it listens.",
    )
    portal_listen: str = Field(
        "",
        description="The address on which `pmp portal` listens, such as 127.0.0.1:8480. If empty, the portal is disabled.",
    )
    portal_certificate: Path | None = Field(
        None,
        description="A PEM file with the certificate and its key. Without one, the portal needs a TLS proxy on the same "
        "machine.",
    )
    portal_sealing_key: str = Field(
        "",
        pattern=r"^([A-Za-z0-9_-]{1,64} [A-Za-z0-9+/]{43}=)?$",
        description="The ID of the public sealing key, a space, and the key in base64, as `pmp keys public` prints "
        "them. With this setting, the portal needs no private key.",
    )
    portal_documents: Path = Field(
        Path(".local/documents"),
        description="The folder for temporary files, which all portal processes share. Documents in it that are named by "
        "their SHA-256 are copied to the database.",
    )
    portal_forms_per_minute: int = Field(
        30,
        ge=1,
        description="How many public forms, such as failed sign-ins, one IP address may send to each portal process per "
        "minute. The limit for failed steps of EHR launches is ten times as high.",
    )
    portal_announcement: str = Field(
        "",
        max_length=300,  # more would push each page off a phone's screen
        description="Plain text above every portal page, such as a planned downtime. At most 300 characters.",
    )
    portal_logo: Path | None = Field(
        None,
        description="A PNG or JPEG file of up to 100 KB, such as the state's seal, which the portal shows beside the "
        "program's name.",
    )
    portal_ehrs: Ehrs = Field(
        default_factory=dict,
        description="The EHRs that may open a patient report from a chart, by name. Each has fhir_url, issuer, "
        "client_id, and optionally client_secret and frame_origins. If empty, EHR launch is disabled.",
    )
    sftp_listen: str = Field(
        "",
        description="The address on which `pmp sftp` listens, such as 0.0.0.0:22. If empty, SFTP is disabled.",
    )
    sftp_host_key: Path = Field(
        Path(".local/sftp-host-key"),
        description="The file with the SFTP server's private keys. It is created at the first start. Clients refuse to "
        "connect if it changes.",
    )
    sftp_spool: Path = Field(
        Path(".local/sftp-spool"),
        description="The folder in which uploads wait until RabbitMQ has them. It contains patient data. Each process "
        "needs its own.",
    )
    sftp_spool_bytes_max: int = Field(
        4 * 1024**3,
        ge=1,
        description="The maximum size of the SFTP spool in bytes. One broker user can use up to half of it.",
    )
    sftp_clients: dict[str, SftpClient] = Field(
        default_factory=dict,
        description='SFTP logins that use a key, each with its broker user, such as {"elm": {"user": "elm", "password": "…", '
        '"keys": ["ssh-rsa AAAA…"]}}.',
    )
    health_listen: str = Field(
        "127.0.0.1:9464",
        description="The address for monitoring: /live, /ready and /metrics. Each process on a machine needs its own. If "
        "empty, monitoring is disabled.",
    )

    @field_validator("console_listen", "entrance_listen", "portal_listen", "sftp_listen", "health_listen")
    @classmethod
    def _validate_host_and_port(cls, address: str) -> str:
        if not address:
            return address
        parts = re.fullmatch(r"(\[[0-9a-fA-F:]+\]|[A-Za-z0-9.-]+):(?P<port>\d{1,5})", address)
        if parts is None:
            raise ValueError("must be a host and a port, such as 127.0.0.1:8484")
        if int(parts["port"]) > PORT_MAX:
            raise ValueError(f"the port must be at most {PORT_MAX}")
        return address

    @field_validator("portal_sealing_key")
    @classmethod
    def _validate_public_key_id(cls, key: str) -> str:
        key_id, _, _ = key.partition(" ")
        if key and not SEALING_KEY_ID.fullmatch(key_id):
            raise ValueError("the key ID can contain only up to 32 lowercase letters, digits and hyphens")
        return key

    @field_validator("console_url", "oidc_issuer")
    @classmethod
    def _validate_web_url(cls, url: str) -> str:
        parts = urlsplit(url)
        if url and (parts.scheme not in ("http", "https") or not parts.hostname):
            raise ValueError("must be a URL that begins with https://")
        if parts.query:
            raise ValueError("must be a URL without a query; remove the ? and what follows it")
        return url.rstrip("/")
