"""Write and read the files that tell clients how to reach a running ``pmp up``: ``.local/env`` and ``.local/sealing-key``.

Values are neither quoted nor percent-decoded. They are generated for the private broker, and have no character that needs either.
"""

import os
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from urllib.parse import urlsplit

from pydantic import SecretStr

from frontends.local.keys import KEY_ID, SEALING_KEY, read_sealing_key, with_store_keys
from frontends.local.portal_user import PORTAL_USER, with_portal_user
from frontends.local.private import write_owner_only_file
from handlers.program.publishers import build_full_permissions
from messages.files import presence
from workers.settings import Settings
from workers.settings.required import with_local_transport

LOCAL = Path(".local")
SITE_FILE = "env"
TEST_ACCOUNT = "TEST-PRESCRIBER"
"""The account ID of the made-up prescriber that a local development site has."""
_COPY_PREFIX = "LOCAL_SITE_"
_HEADER = """\
# Connection settings for `pmp up`. Only you can read this file, because it contains passwords.
# In a shell: set -a; . .local/env; set +a     In Node.js: node --env-file=.local/env client.js
"""


def with_running_site_settings(settings: Settings, local: Path = LOCAL, *, is_portal: bool = False) -> Settings:
    """Return the settings for a command that runs beside ``pmp up``. Missing values come from its files.

    With ``is_portal``, the command connects to RabbitMQ as the portal's own user.
    """
    try:
        variables = _read_variables(local / SITE_FILE)
    except PermissionError:  # The folder is another user's, as when `sudo pmp` runs in a home folder.
        return settings
    if _uses_site_broker(settings, variables):
        settings = with_local_transport(_with_site_broker(settings, variables))
        if "PORTAL_KINDS" in variables:
            settings = _with_site_portal(settings, variables, is_portal=is_portal)
    return _with_site_keys(settings, local)


def _read_variables(file: Path) -> Mapping[str, str]:
    """Return the variables of the site file. There are none unless a site is running."""
    if not presence.is_file(file):
        return {}
    lines = (line.partition("=") for line in file.read_text().splitlines() if not line.startswith("#"))
    return {name: value for name, _, value in lines}


def _uses_site_broker(settings: Settings, variables: Mapping[str, str]) -> bool:
    """Return whether a site runs, and the settings name no other broker. A shell that has loaded the file names the site's."""
    return bool(variables) and settings.amqp_url.get_secret_value() in ("", variables.get("PMP_AMQP_URL"))


def _with_site_broker(settings: Settings, variables: Mapping[str, str]) -> Settings:
    """Add the site's addresses and, unless some are configured, the same permissions that its own processes have."""
    updates: dict[str, object] = {
        "amqp_url": SecretStr(variables.get("PMP_AMQP_URL", "")),
        "management_url": SecretStr(variables.get("PMP_MANAGEMENT_URL", "")),
        "console_listen": variables.get("PMP_CONSOLE_LISTEN", settings.console_listen),
    }
    if not settings.publishers:
        updates |= build_full_permissions(variables.get("RABBITMQ_USER", "guest"))
    return settings.model_copy(update=updates)


def _with_site_portal(settings: Settings, variables: Mapping[str, str], *, is_portal: bool) -> Settings:
    updates: dict[str, object] = {}
    if "portal_url" not in settings.model_fields_set:
        updates["portal_url"] = variables["PMP_PORTAL_URL"]
    if is_portal:
        updates["amqp_url"] = SecretStr(variables["PORTAL_AMQP_URL"])
    return with_portal_user(settings.model_copy(update=updates), tuple(variables["PORTAL_KINDS"].split(",")))


def _with_site_keys(settings: Settings, local: Path) -> Settings:
    """Add the folder's keys. The sealing key comes last, or ``with_store_keys`` would take it for a configured one."""
    if settings.sealing_keys or not presence.is_file(local / SEALING_KEY):
        return with_store_keys(settings, local)
    sealing_keys = {KEY_ID: SecretStr(read_sealing_key(local / SEALING_KEY))}
    return with_store_keys(settings, local).model_copy(update={"sealing_keys": sealing_keys})


@contextmanager
def temporary_site_file(
    site: Settings,
    public_key: tuple[str, str],
    local: Path = LOCAL,
    *,
    portal_login: SecretStr | None = None,
    logins: Mapping[str, str] | None = None,
    has_test_account: bool = True,
) -> Iterator[Path]:
    """Write the file, and delete it when the block ends. Each line is ``NAME=value``, which any language can read.

    ``public_key`` is the ID and the public half of the sealing key. ``portal_login`` is the portal's own AMQP URL, and
    ``logins`` has the password of each sample user.
    """
    variables = _build_connection_variables(site, public_key)
    if has_test_account:
        variables["TEST_ACCOUNT"] = TEST_ACCOUNT
    variables |= _build_server_variables(site, portal_login)
    variables |= {f"SAMPLE_{name.upper()}_PASSWORD": password for name, password in (logins or {}).items()}
    variables |= _copy_site_choices(variables)
    file = local / SITE_FILE
    file.unlink(missing_ok=True)
    write_owner_only_file(file, _HEADER + "".join(f"{name}={value}\n" for name, value in variables.items()))
    try:
        yield file
    finally:
        file.unlink(missing_ok=True)


def build_api_url(site: Settings) -> str:
    """Return the address of the HTTP API, which uses TLS if it has a certificate."""
    scheme = "https" if site.entrance_certificate else "http"
    return f"{scheme}://{site.entrance_listen}"


def _build_connection_variables(site: Settings, public_key: tuple[str, str]) -> dict[str, str]:
    url = site.amqp_url.get_secret_value()
    login = urlsplit(url)
    key_id, key_base64 = public_key
    return {
        "PMP_AMQP_URL": url,
        "PMP_MANAGEMENT_URL": site.management_url.get_secret_value(),
        "PMP_CONSOLE_LISTEN": site.console_listen,
        "ENTRANCE_URL": build_api_url(site),
        "RABBITMQ_USER": login.username or "",
        "RABBITMQ_PASSWORD": login.password or "",
        "SEALING_KEY_ID": key_id,
        "SEALING_PUBLIC_KEY": key_base64,
    }


def _build_server_variables(site: Settings, portal_login: SecretStr | None) -> dict[str, str]:
    variables = {}
    if site.sftp_listen:
        variables["SFTP_URL"] = f"sftp://{site.sftp_listen}"
    if site.portal_listen and portal_login is not None:
        variables["PMP_PORTAL_URL"] = site.portal_url
        variables["PORTAL_AMQP_URL"] = portal_login.get_secret_value()
        variables["PORTAL_KINDS"] = ",".join(site.publishers[PORTAL_USER])
    return variables


def _copy_site_choices(variables: Mapping[str, str]) -> dict[str, str]:
    """Return a prefixed copy of each setting that the site chose, so that ``forget_site_variables`` can tell it from a user's."""
    return {
        _COPY_PREFIX + name: value
        for name, value in variables.items()
        if name.startswith("PMP_") and os.environ.get(name) != value
    }


def forget_site_variables() -> None:
    """Remove the settings that this shell has loaded from a site's file. A new site must not inherit them."""
    for name, value in list(os.environ.items()):
        if os.environ.get(_COPY_PREFIX + name) == value:
            del os.environ[name]
