"""`pmp settings`, `pmp keys` and `pmp roles`: show how this site is set up.

Portals encrypt passwords to the public half of a sealing key. Report keys encrypt the stored copies of patient reports, and a
site without any derives them from its sealing keys. Each setting maps key IDs to keys, with the current key first. The key
commands only print new values for these settings, which the operator must then apply.
"""

from __future__ import annotations

import base64
import json as jsonlib
import re
from collections.abc import Callable, Container, Mapping
from dataclasses import asdict
from itertools import chain, count
from typing import Annotated

from cyclopts import App, Parameter
from pydantic import SecretStr

from handlers.program import roles as site_roles
from handlers.program.roles import Role
from handlers.secrets import Vault, new_private_key
from messages.errors import Misconfigured, PmpError
from workers.cli.app import (
    EXIT_FAILURE,
    EXIT_OK,
    AsJson,
    WrongUse,
    load_environment_settings,
    load_site_settings,
    open_existing_store,
    warn_about_settings,
)
from workers.cli.output import print_json, print_line, print_list, print_result
from workers.command_support.terminal import print_notice
from workers.factory import now
from workers.local.site_file import with_running_site_settings
from workers.operator_tools import key_uses
from workers.settings import Settings
from workers.settings.descriptions import describe_settings
from workers.settings.web import SEALING_KEY_ID


def settings(*, json: AsJson = False) -> None:
    """List every setting with its value, source and description. To change one, set its variable and restart the site.

    Secrets are hidden.

    Exit code 78: a setting is invalid.
    """
    loaded_settings = load_environment_settings()
    columns = {"variable": "name", "source": "source", "value": "value", "description": "meaning"}
    print_list("Settings", describe_settings(loaded_settings), columns, json=json)
    warn_about_settings(with_running_site_settings(loaded_settings))


app = App(name="keys", help="Create, list and retire the keys that protect passwords and stored reports.")


@app.command
def new(
    *,
    key_id: Annotated[str, Parameter(help="The key ID. Default: based on today's date.")] = "",
    reports: Annotated[bool, Parameter(help="Create a key for stored reports instead of a sealing key.")] = False,
    json: AsJson = False,
) -> None:
    """Generate a key, and print the new value of its setting, including the older keys. The key is not saved anywhere."""
    if reports:
        _print_new_report_key(key_id, json=json)
        return
    if key_id and not SEALING_KEY_ID.fullmatch(key_id):
        raise WrongUse("The --key-id of a sealing key can contain only up to 32 lowercase letters, digits and hyphens.")
    existing_keys = load_site_settings().sealing_keys
    key_id = _choose_key_id(key_id, "k", existing_keys)
    private_key = new_private_key()
    encoded_key = base64.b64encode(private_key).decode()
    public_key = _derive_public_keys({key_id: private_key})[key_id]
    if json:
        print_json({"key_id": key_id, "private_key": encoded_key, "public_key": public_key})
        return
    entries = {key_id: encoded_key} | {older_id: key.get_secret_value() for older_id, key in existing_keys.items()}
    print_line(f"PMP_SEALING_KEYS={jsonlib.dumps(entries)}")
    print_notice(f"For portals: {key_id} {public_key}")
    if existing_keys:
        print_notice("Apply this setting to every worker first. Then give the new public key to the portals.")
        print_notice(
            f"Keep the older keys ({', '.join(existing_keys)}) until `pmp keys retire` allows you to remove them."
        )


def _print_new_report_key(key_id: str, *, json: bool) -> None:
    existing_keys = _reveal_keys(load_site_settings().report_keys)
    key_id = _choose_key_id(key_id, "r", existing_keys)
    if key_id.startswith(key_uses.DERIVED_KEY_PREFIX):
        raise WrongUse(
            f"IDs that start with {key_uses.DERIVED_KEY_PREFIX} are reserved for report keys derived from sealing keys."
        )
    if json:
        print_json({"key_id": key_id, "private_key": _generate_key()})
        return
    print_line(f"{key_uses.REPORT_SETTING}={jsonlib.dumps({key_id: _generate_key()} | existing_keys)}")
    print_notice(
        "Apply this setting on every machine, and keep a copy in a safe place. Stored "
        "reports still need the older keys."
    )


def _choose_key_id(requested_id: str, prefix: str, existing_ids: Container[str]) -> str:
    if requested_id and not re.fullmatch("[A-Za-z0-9_-]{1,64}", requested_id):
        raise WrongUse("--key-id can only contain letters, digits, hyphens and underscores.")
    if requested_id in existing_ids:
        raise WrongUse(f"A key with the ID {requested_id} already exists.")
    return requested_id or _make_id_unique(f"{prefix}{now():%Y%m%d}", existing_ids)


def _generate_key() -> str:
    return base64.b64encode(new_private_key()).decode()


def _reveal_keys(keys: Mapping[str, SecretStr]) -> dict[str, str]:
    return {key_id: key.get_secret_value() for key_id, key in keys.items()}


@app.command(name="list")
async def list_(
    *,
    all_: Annotated[
        bool, Parameter(name="--all", help="With --json, also include report keys, audit keys and missing keys.")
    ] = False,
    json: AsJson = False,
) -> None:
    """List the keys, the stored data that depends on each key, and whether the key can decrypt that data.

    The first key in each setting is used for new data.
    """
    site = load_site_settings()
    try:
        keys = await _load_key_uses(site)
    except PmpError as error:
        keys = key_uses.list_configured_keys(site)
        print_notice(f"Unable to determine which data depends on the keys. {error}")
    public_keys = _derive_public_keys(site.private_keys())
    sealing_keys = [key for key in keys if key.setting == key_uses.SEALING_SETTING and key.is_set]
    if json:
        documents = []
        for key in keys if all_ else sealing_keys:
            document = asdict(key)
            if key in sealing_keys:
                # Only the first key seals (encrypts) new data.
                document |= {"public_key": public_keys[key.key_id], "seals": key is sealing_keys[0]}
            documents.append(document)
        print_json(documents)
        return
    print_list(
        "Keys",
        keys,
        {"setting": "setting", "key": _format_key_id, "needed by": "needs"},
        json=False,
        empty="none. Run `pmp keys new` to create a key. `pmp up` creates its own in .local/sealing-key.",
    )
    for key_id, public_key in public_keys.items():
        purpose = "for new" if key_id == sealing_keys[0].key_id else "only for older"
        print_line(f"Public key of {key_id}, {purpose} messages: {public_key}")
    for key in keys:
        if key.fault:  # The key is missing, or does not decrypt its data.
            print_notice(f"warning: {key.fault}")


def _format_key_id(use: key_uses.KeyUse) -> str:
    if use.is_lost:
        return f"{use.key_id} (LOST)"
    if use.fault:
        return f"{use.key_id} ({'WRONG' if use.is_set else 'MISSING'})"
    return use.key_id


@app.command
async def retire(key_id: Annotated[str, Parameter(help="The ID of an older sealing key.")], /) -> int:
    """Print the settings with an old sealing key removed. This command does not change anything.

    If stored reports depend on the key, a report key is added for them. Wait until portals have been using the newer
    key for 7 days, because this command does not check the queues or the journal in RabbitMQ.

    Exit code 1: dead letters, deferred messages, unsent emails or MFA secrets still depend on the key.
    """
    site = load_site_settings()
    sealing_keys = _reveal_keys(site.sealing_keys)
    report_keys = _reveal_keys(site.report_keys)
    older_ids = list(sealing_keys)[1:]
    if key_id not in older_ids:
        raise WrongUse(
            f"{key_id} is not one of the older keys in {key_uses.SEALING_SETTING}. Run `pmp keys list` to see them."
        )
    all_uses = await _load_key_uses(site)
    use = next(use for use in all_uses if use.setting == key_uses.SEALING_SETTING and use.key_id == key_id)
    needed_by = set(use.needed_by or ())  # the kinds of stored data that are encrypted with this key
    if use.does_not_open and use.fault:  # the report key that is derived from it would be wrong, too
        print_notice(use.fault)
        return EXIT_FAILURE
    if needed_by - {key_uses.REPORTS}:
        print_notice(
            f"The key {key_id} is still needed by {use.needs}. Process or discard the messages and emails first."
        )
        if key_uses.FACTORS in needed_by:
            print_notice("The nightly scheduled job `factor_seeds` re-encrypts MFA secrets with the newest key.")
        return EXIT_FAILURE
    if needed_by:  # Only stored reports remain. Keep their derived key as an ordinary report key.
        derived_id = key_uses.DERIVED_KEY_PREFIX + key_id
        report_keys = report_keys or {f"r{now():%Y%m%d}": _generate_key()}  # new reports must not use the old key
        # ``keys_of_reports`` returns both the configured report keys and the derived ones.
        report_keys[derived_id] = base64.b64encode(site.keys_of_reports()[derived_id]).decode()
        print_line(f"{key_uses.REPORT_SETTING}={jsonlib.dumps(report_keys)}")
    del sealing_keys[key_id]
    print_line(f"{key_uses.SEALING_SETTING}={jsonlib.dumps(sealing_keys)}")
    print_notice(
        "Apply these settings on every machine, restart the processes, and run `pmp prove`. "
        "Keep a copy of the old key for your backups."
    )
    return EXIT_OK


async def _load_key_uses(site: Settings) -> list[key_uses.KeyUse]:
    async with open_existing_store(site) as store:
        return await store.read(lambda tx: key_uses.load_key_uses(tx, site))


@app.command
def public(*, json: AsJson = False) -> None:
    """Print the ID and public key of the current sealing key, which portals must use.

    To encrypt a secret, a portal puts this JSON object into a libsodium sealed box:

    {"sender": "its broker user", "kind": "account.login_attempted", "message_id": "…", "sealed_at": 1781533200, "secret": "…"}

    The value of the message field is then "KEY_ID.BOX", with the box encoded as base64url. The message must be sent by
    the same user, with the same kind and message_id. "sealed_at" is a Unix timestamp in seconds. A sign-in message must
    arrive within PMP_PROGRAMME__LOGIN_SEALED_MINUTES.

    Exit code 78: no key is set.
    """
    for key_id, key in _derive_public_keys(load_site_settings().private_keys()).items():
        print_result({"key_id": key_id, "public_key": key}, f"{key_id} {key}", json=json)
        return
    raise Misconfigured("No sealing key is set (PMP_SEALING_KEYS). Run `pmp keys new` to create a key.")


def _derive_public_keys(private_keys: dict[str, bytes]) -> dict[str, str]:
    return {
        key_id: base64.b64encode(Vault({key_id: key}).sealing_key.public_key).decode()
        for key_id, key in private_keys.items()
    }


def _make_id_unique(key_id: str, existing_ids: Container[str]) -> str:
    """Return the ID, with a number appended if another key of the same day already has it."""
    numbered_ids = (f"{key_id}-{number}" for number in count(2))
    return next(candidate for candidate in chain([key_id], numbered_ids) if candidate not in existing_ids)


def roles(*, json: AsJson = False) -> None:
    """List every user role with its permissions, required fields and approval requirements (rules 3–10 and 100)."""
    all_roles = list(site_roles.load_roles(load_site_settings().roles_file))
    if json:
        print_json([role.model_dump(mode="json") | {"credentials": sorted(role.credentials)} for role in all_roles])
        return
    columns: dict[str, Callable[[Role], object]] = {
        "role": lambda role: role.name,
        "group": lambda role: role.group,
        "patients": _describe_patient_access,
        "delegates": lambda role: "yes" if role.delegates else "no",
        "credentials": lambda role: ", ".join(sorted(role.credentials)),
        "required for approval": _describe_requirements,
        "required fields": lambda role: ", ".join(role.fields),
    }
    print_list("Roles", all_roles, columns, json=False)


def _describe_patient_access(role: Role) -> str:
    if role.history == "administrator":  # Rule 100 applies regardless of ``queries``.
        return "with reason"
    if role.queries == "no" or (role.queries == "registry" and role.history == "none"):
        return "no"
    scope = role.queries.replace("_", " ")
    lacks_reports = role.queries != "registry" and role.history in ("cards", "none")
    return f"{scope} (no reports)" if lacks_reports else scope


def _describe_requirements(role: Role) -> str:
    requirements = {
        "documents": role.documents,
        "supervisor": role.supervisor,
        "agency list": role.agency_list,
        "authorization": role.authorised,
    }
    required = [name for name, is_required in requirements.items() if is_required]
    if role.training:
        required.append("(training before full access)")
    return ", ".join(required)
