"""Describe the settings for `pmp settings` and the docs: their values, sources and meanings, without secrets."""

import json
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import reduce
from pathlib import Path
from typing import Any

from pydantic import SecretStr
from pydantic.fields import FieldInfo
from pydantic_core import to_jsonable_python

from handlers.program.policy import Policy
from store.contract import is_postgres
from workers.settings.image import find_fallback_mail_folder, find_unmoved_database
from workers.settings.model import Settings
from workers.settings.sources import PREFIX, Origin, find_origin, read_file, settings_file
from workers.settings.web import WebSettings

_URLS = ("amqp_url", "management_url", "store")
_SECRETS = (
    *_URLS,
    "smtp_password",
    "smtp_oauth_client_secret",
    "oidc_client_secret",
    "portal_ehrs",
    "sftp_clients",
    "sealing_keys",
    "report_keys",
    "audit_key",
    "audit_keys",
)


@dataclass(frozen=True, slots=True)
class SettingDescription:
    """One setting as it is displayed. A secret shows only that it is set."""

    name: str
    value: str
    source: Origin
    meaning: str


def fields() -> Mapping[str, FieldInfo]:
    """Return the settings in display order, with those of the web servers last."""
    all_fields = Settings.model_fields
    names = sorted(all_fields, key=lambda name: name in WebSettings.model_fields)
    return {name: all_fields[name] for name in names}


def describe_settings(settings: Settings) -> Sequence[SettingDescription]:
    """Return all settings. The setting ``programme``, which has the program's policy, is expanded into its fields."""
    file_values = _read_file_values_in_use()
    general = [
        _describe(settings, (name,), info, file_values) for name, info in fields().items() if name != "programme"
    ]
    policy = [_describe(settings, ("programme", name), info, file_values) for name, info in Policy.model_fields.items()]
    return general + policy


def _read_file_values_in_use() -> Mapping[str, Any]:
    """Return the settings file without the paths that a container ignores in favor of its volume. They are not the source."""
    file_values = dict(read_file(settings_file()))
    if find_unmoved_database(file_values):
        del file_values["store"]
    if find_fallback_mail_folder(file_values):
        del file_values["mail_folder"]
    return file_values


def _describe(
    settings: Settings, path: tuple[str, ...], info: FieldInfo, file_values: Mapping[str, Any]
) -> SettingDescription:
    return SettingDescription(
        name=PREFIX + "__".join(path).upper(),
        value=format_value(path[-1], reduce(getattr, path, settings)),
        source=find_origin(path, file_values),
        meaning=info.description or "",
    )


def format_value(name: str, value: object) -> str:
    """Format a value as it would be written in an environment variable: lists and tables are JSON. Secrets are hidden."""
    if name in _SECRETS:
        return _describe_secret(name, value.get_secret_value() if isinstance(value, SecretStr) else value)
    json_value = to_jsonable_python(sorted(value) if isinstance(value, frozenset) else value)
    if json_value is None or isinstance(json_value, str):
        return json_value or ""
    return json.dumps(json_value, ensure_ascii=False)


def _describe_secret(name: str, secret: object) -> str:
    """Return what is not secret: the host of an address, the ids of keys, or that something is set."""
    if not secret:
        return "not set"
    if isinstance(secret, dict):
        return f"set, not shown: {', '.join(secret)}"
    return mask_url(str(secret)) if name in _URLS else "set, not shown"


def describe_database(settings: Settings) -> str:
    """Return the absolute path of the SQLite file, or the PostgreSQL URL without its secrets."""
    location = settings.store.get_secret_value()
    return mask_url(location) if is_postgres(location) else str(Path(location).absolute())


def mask_url(url: str) -> str:
    """Return the address without its password, query and fragment, even if it is malformed."""
    scheme, slashes, rest = url.partition("://")
    if not slashes:
        return _mask_query(_mask_password(url))
    # A password with an unencoded "/", "?" or "#" ends the host early, so any part of such an address may be the password.
    if re.search(r"[/?#].*@", rest, re.DOTALL):
        return f"{scheme}://***/***"
    return f"{scheme}://{_mask_password(_mask_query(rest))}"


def _mask_query(address: str) -> str:
    """Hide the query and the fragment. Both have a part of the password in ``?password=pa#ss``."""
    return re.sub(r"([?#]).+", r"\1***", address, flags=re.DOTALL)


def _mask_password(address: str) -> str:
    return re.sub(r":.*@", ":***@", address, flags=re.DOTALL)
