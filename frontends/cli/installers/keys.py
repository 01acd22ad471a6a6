"""`pmp keys`: create, list and retire the keys that protect passwords and stored reports.

Portals encrypt passwords to the public half of a sealing key. Report keys encrypt the stored copies of patient reports, and a
site without any derives them from its sealing keys. Each setting maps key IDs to keys, with the current key first. The key
commands only print new values for these settings, which the operator must then apply.
"""

import base64
import json as jsonlib
import re
from collections.abc import Container, Mapping, Sequence
from dataclasses import asdict
from itertools import chain, count
from typing import Annotated

from cyclopts import App, Parameter
from pydantic import SecretStr

from frontends.cli.app import (
    EXIT_FAILURE,
    EXIT_OK,
    AsJson,
    WrongUse,
    load_site_settings,
    open_existing_store,
)
from frontends.cli.output import print_json, print_line, print_list, print_result
from frontends.command_support.terminal import print_stderr
from handlers.secrets import Vault, new_private_key
from messages.errors import Misconfigured, PmpError
from workers.factory import now
from workers.operator_tools import key_uses
from workers.settings import Settings
from workers.settings.web import SEALING_KEY_ID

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
    else:
        _print_new_sealing_key(key_id, json=json)


def _print_new_sealing_key(key_id: str, *, json: bool) -> None:
    if key_id and not SEALING_KEY_ID.fullmatch(key_id):
        raise WrongUse("The --key-id of a sealing key can contain only up to 32 lowercase letters, digits and hyphens.")
    existing_keys = _reveal_keys(load_site_settings().sealing_keys)
    key_id = _choose_key_id(key_id, "k", existing_keys)
    private_key = new_private_key()
    encoded_key = base64.b64encode(private_key).decode()
    public_key = _derive_public_keys({key_id: private_key})[key_id]
    if json:
        print_json({"key_id": key_id, "private_key": encoded_key, "public_key": public_key})
        return
    print_line(f"{key_uses.SEALING_SETTING}={jsonlib.dumps({key_id: encoded_key} | existing_keys)}")
    print_stderr(f"For portals: {key_id} {public_key}")
    if existing_keys:
        print_stderr("Apply this setting to every worker first. Then give the new public key to the portals.")
        print_stderr(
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
    print_stderr(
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
        print_stderr(f"Unable to determine which data depends on the keys. {error}")
    public_keys = _derive_public_keys(site.private_keys())
    if json:
        print_json(_build_keys_json(keys, public_keys, include_all=all_))
    else:
        _print_keys(keys, public_keys)


def _select_sealing_keys(keys: Sequence[key_uses.KeyUse]) -> list[key_uses.KeyUse]:
    """Return the sealing keys that are set. Only the first one encrypts new data."""
    return [key for key in keys if key.setting == key_uses.SEALING_SETTING and key.is_set]


def _build_keys_json(
    keys: Sequence[key_uses.KeyUse], public_keys: Mapping[str, str], *, include_all: bool
) -> list[dict[str, object]]:
    sealing_keys = _select_sealing_keys(keys)
    documents = []
    for key in keys if include_all else sealing_keys:
        document = asdict(key)
        if key in sealing_keys:
            document |= {"public_key": public_keys[key.key_id], "seals": key is sealing_keys[0]}
        documents.append(document)
    return documents


def _print_keys(keys: Sequence[key_uses.KeyUse], public_keys: Mapping[str, str]) -> None:
    sealing_keys = _select_sealing_keys(keys)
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
            print_stderr(f"warning: {key.fault}")


def _format_key_id(use: key_uses.KeyUse) -> str:
    if use.is_lost:
        return f"{use.key_id} (LOST)"
    if use.fault:
        return f"{use.key_id} ({'WRONG' if use.is_set else 'MISSING'})"
    return use.key_id


@app.command
async def retire(key_id: Annotated[str, Parameter(help="The ID of an older sealing key.")], /) -> int:
    """Print the settings with an old sealing key removed. This command does not change anything.

    First wait until portals have used the newer key for 7 days, because the command cannot see whether messages in
    RabbitMQ's queues or journal need the old key. If stored patient reports or documents need it, the output also
    sets PMP_REPORT_KEYS to keep them readable.

    Exit code 1: dead letters, deferred messages, unsent emails or MFA secrets still depend on the key.
    """
    site = load_site_settings()
    sealing_keys = _reveal_keys(site.sealing_keys)
    older_ids = list(sealing_keys)[1:]
    if key_id not in older_ids:
        raise WrongUse(
            f"{key_id} is not one of the older keys in {key_uses.SEALING_SETTING}. Run `pmp keys list` to see them."
        )
    all_uses = await _load_key_uses(site)
    use = next(use for use in all_uses if use.setting == key_uses.SEALING_SETTING and use.key_id == key_id)
    if obstacles := _explain_why_needed(use):
        for sentence in obstacles:
            print_stderr(sentence)
        return EXIT_FAILURE
    if use.needed_by:  # Only stored reports and documents remain.
        print_line(f"{key_uses.REPORT_SETTING}={jsonlib.dumps(_keep_derived_report_key(site, key_id))}")
    del sealing_keys[key_id]
    print_line(f"{key_uses.SEALING_SETTING}={jsonlib.dumps(sealing_keys)}")
    print_stderr(
        "Apply these settings on every machine, restart the processes, and run `pmp prove`. "
        "Keep a copy of the old key for your backups."
    )
    return EXIT_OK


def _explain_why_needed(use: key_uses.KeyUse) -> list[str]:
    """Return why a sealing key cannot be retired yet. Stored reports and documents do not prevent that."""
    if use.does_not_open and use.fault:  # The report key that is derived from it would be wrong too.
        return [use.fault]
    data_kinds = set(use.needed_by or ()) - key_uses.REPORT_KEY_DATA.keys()
    if not data_kinds:
        return []
    sentences = [
        f"The key {use.key_id} is still needed by {use.needs}. Process or discard the messages and emails first."
    ]
    if key_uses.FACTORS in data_kinds:
        sentences.append("The nightly scheduled job `factor_seeds` re-encrypts MFA secrets with the newest key.")
    return sentences


def _keep_derived_report_key(site: Settings, sealing_key_id: str) -> dict[str, str]:
    """Return the report keys, including the one derived from this sealing key. New reports must use another one."""
    report_keys = _reveal_keys(site.report_keys) or {f"r{now():%Y%m%d}": _generate_key()}
    derived_id = key_uses.DERIVED_KEY_PREFIX + sealing_key_id
    return report_keys | {derived_id: base64.b64encode(site.keys_of_reports()[derived_id]).decode()}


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
