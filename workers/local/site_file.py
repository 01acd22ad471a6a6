"""Write and read the files that tell clients how to reach a running ``pmp up``: ``.local/env`` and ``.local/sealing-key``.

Values are neither quoted nor percent-decoded. They are generated for the private broker, and have no character that needs either.
"""

from __future__ import annotations

import os
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from urllib.parse import urlsplit

from pydantic import SecretStr

from handlers.program.publishers import build_full_permissions
from workers.local.keys import KEY_ID, SEALING_KEY, read_sealing_key, with_store_keys
from workers.local.portal_user import PORTAL_USER, with_portal_user
from workers.local.private import write_owner_only_file
from workers.settings import Settings

LOCAL = Path(".local")
SITE_FILE = "env"
TEST_ACCOUNT = "TEST-PRESCRIBER"
"""The account ID of the made-up prescriber that a local development site has."""
_COPY_PREFIX = "LOCAL_SITE_"
"""The file repeats each setting that the site chose under this prefix. That tells it from a user's own choice."""
_HEADER = """\
# Connection settings for `pmp up`. Only you can read this file, because it contains passwords.
# In a shell: set -a; . .local/env; set +a     In Node.js: node --env-file=.local/env client.js
"""


def with_running_site_settings(settings: Settings, local: Path = LOCAL, *, is_portal: bool = False) -> Settings:
    """Return the settings for a command that runs beside ``pmp up``. Missing values come from its files.

    With ``is_portal``, the command connects to RabbitMQ as the portal's own user.
    """
    updates: dict[str, object] = {}
    variables = _read_variables(local / SITE_FILE) if (local / SITE_FILE).is_file() else {}
    # A shell that has loaded the file has the site's URL, but not its permissions.
    if variables and settings.amqp_url.get_secret_value() in ("", variables.get("PMP_AMQP_URL")):
        updates = _broker_settings(settings, variables)
        if "PORTAL_KINDS" in variables:  # the site runs a portal
            if "portal_url" not in settings.model_fields_set:
                updates["portal_url"] = variables["PMP_PORTAL_URL"]
            if is_portal:
                updates["amqp_url"] = SecretStr(variables["PORTAL_AMQP_URL"])
            portal_kinds = tuple(variables["PORTAL_KINDS"].split(","))
            # The portal's permissions extend those in the updates, so these must be applied first, and not again below.
            settings = with_portal_user(settings.model_copy(update=updates), portal_kinds)
            updates = {}
    if not settings.sealing_keys and (local / SEALING_KEY).is_file():
        updates["sealing_keys"] = {KEY_ID: SecretStr(read_sealing_key(local / SEALING_KEY))}
    # ``with_store_keys`` adds the folder's audit and report keys.
    return with_store_keys(settings, local).model_copy(update=updates)


def forget_site_variables() -> None:
    """Remove the settings that this shell has loaded from a site's file. A new site must not inherit them."""
    for name, value in list(os.environ.items()):
        if os.environ.get(_COPY_PREFIX + name) == value:
            del os.environ[name]


def _broker_settings(settings: Settings, variables: Mapping[str, str]) -> dict[str, object]:
    """Return the site's addresses and, unless some are configured, the same permissions that its own processes have."""
    updates: dict[str, object] = {
        "amqp_url": SecretStr(variables.get("PMP_AMQP_URL", "")),
        "management_url": SecretStr(variables.get("PMP_MANAGEMENT_URL", "")),
        "console_listen": variables.get("PMP_CONSOLE_LISTEN", settings.console_listen),
    }
    if not settings.publishers:
        updates |= build_full_permissions(variables.get("RABBITMQ_USER", "guest"))
    return updates


@contextmanager
def write_site_file(
    site: Settings,
    public_key: tuple[str, str],
    local: Path = LOCAL,
    *,
    portal_login: SecretStr | None = None,
    logins: Mapping[str, str] | None = None,
    has_test_account: bool = True,
) -> Iterator[Path]:
    """Write the file while the site runs. Each line is ``NAME=value``, so that every shell and language can read it.

    ``public_key`` is the ID and the public half of the sealing key. ``portal_login`` is the portal's own AMQP URL, and
    ``logins`` has the password of each sample user.
    """
    url = site.amqp_url.get_secret_value()
    login = urlsplit(url)
    key_id, key_base64 = public_key
    values = {
        "PMP_AMQP_URL": url,
        "PMP_MANAGEMENT_URL": site.management_url.get_secret_value(),
        "PMP_CONSOLE_LISTEN": site.console_listen,
        "ENTRANCE_URL": f"http://{site.entrance_listen}",
        "RABBITMQ_USER": login.username or "",
        "RABBITMQ_PASSWORD": login.password or "",
        "SEALING_KEY_ID": key_id,
        "SEALING_PUBLIC_KEY": key_base64,
    }
    if has_test_account:
        values["TEST_ACCOUNT"] = TEST_ACCOUNT
    if site.sftp_listen:
        values["SFTP_URL"] = f"sftp://{site.sftp_listen}"
    if site.portal_listen and portal_login is not None:
        values["PMP_PORTAL_URL"] = site.portal_url
        values["PORTAL_AMQP_URL"] = portal_login.get_secret_value()
        values["PORTAL_KINDS"] = ",".join(site.publishers[PORTAL_USER])
    values |= {f"SAMPLE_{name.upper()}_PASSWORD": password for name, password in (logins or {}).items()}
    chosen_by_site = [name for name in values if name.startswith("PMP_") and os.environ.get(name) != values[name]]
    values |= {_COPY_PREFIX + name: values[name] for name in chosen_by_site}
    file = local / SITE_FILE
    file.unlink(missing_ok=True)
    write_owner_only_file(file, _HEADER + "".join(f"{name}={value}\n" for name, value in values.items()))
    try:
        yield file
    finally:
        file.unlink(missing_ok=True)


def _read_variables(file: Path) -> Mapping[str, str]:
    lines = (line.partition("=") for line in file.read_text().splitlines() if not line.startswith("#"))
    return {name: value for name, _, value in lines}
