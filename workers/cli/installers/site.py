"""`pmp settings`, `pmp keys` and `pmp roles`: how this site is set up."""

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
from workers.cli.app import AT_FAULT, GOOD, AsJson, WrongUse, existing_store, own_settings, site_settings, warn
from workers.cli.output import hint, print_json, print_list, print_result, say
from workers.factory import now
from workers.local.site_file import running_site
from workers.operator_tools import key_uses
from workers.settings import Settings
from workers.settings.descriptions import described


def settings(*, json: AsJson = False) -> None:
    """List every setting with its value, its source and its meaning. Secrets are hidden.

    Exit code 78: a setting is wrong.
    """
    found = own_settings()
    columns = {"variable": "name", "from": "source", "value": "value", "meaning": "meaning"}
    print_list("Settings", described(found), columns, json=json)
    warn(running_site(found))


app = App(name="keys", help="Create, list and retire the keys that protect passwords and stored reports.")


@app.command
def new(
    *,
    key_id: Annotated[str, Parameter(help="The id of the key. Default: today's date.")] = "",
    reports: Annotated[bool, Parameter(help="Create a key for stored reports instead of a sealing key.")] = False,
    json: AsJson = False,
) -> None:
    """Create a key and print the setting for it, with the older keys. The key is not stored anywhere."""
    if reports:
        _new_report_key(key_id, json=json)
        return
    older = site_settings().sealing_keys
    key_id = _new_id(key_id, "k", older)
    private = new_private_key()
    secret = base64.b64encode(private).decode()
    public = _public({key_id: private})[key_id]
    if json:
        print_json({"key_id": key_id, "private_key": secret, "public_key": public})
        return
    entries = {key_id: secret} | {older_id: key.get_secret_value() for older_id, key in older.items()}
    say(f"PMP_SEALING_KEYS={jsonlib.dumps(entries)}")
    hint(f"For portals: {key_id} {public}")
    if older:
        hint("Set this for every worker first. Then give the new public key to the portals.")
        hint(f"Keep the older keys ({', '.join(older)}) until `pmp keys retire` allows you to remove them.")


def _new_report_key(key_id: str, *, json: bool) -> None:
    older = _texts(site_settings().report_keys)
    key_id = _new_id(key_id, "r", older)
    if key_id.startswith(key_uses.DERIVED):
        raise WrongUse(f"Ids that begin with {key_uses.DERIVED} belong to the report keys of sealing keys.")
    if json:
        print_json({"key_id": key_id, "private_key": _random_key()})
        return
    say(f"{key_uses.REPORT}={jsonlib.dumps({key_id: _random_key()} | older)}")
    hint("Set this on every machine, and keep a copy in a safe place. Stored reports still need the older keys.")


def _new_id(wanted: str, letter: str, taken: Container[str]) -> str:
    if wanted and not re.fullmatch("[A-Za-z0-9_-]{1,64}", wanted):
        raise WrongUse("--key-id allows letters, digits, - and _.")
    if wanted in taken:
        raise WrongUse(f"There is already a key {wanted}.")
    return wanted or _free_id(f"{letter}{now():%Y%m%d}", taken)


def _random_key() -> str:
    return base64.b64encode(new_private_key()).decode()


def _texts(keys: Mapping[str, SecretStr]) -> dict[str, str]:
    return {key_id: key.get_secret_value() for key_id, key in keys.items()}


@app.command(name="list")
async def list_(
    *,
    all_: Annotated[bool, Parameter(name="--all", help="With --json: also report, audit and missing keys.")] = False,
    json: AsJson = False,
) -> None:
    """List the keys, what in the database still needs each, and whether it opens that. A setting's first key is for new data."""
    site = site_settings()
    try:
        found = await _uses(site)
    except PmpError as error:
        found = key_uses.configured(site)
        hint(f"What needs the keys is unknown. {error}")
    public = _public(site.private_keys())
    sealing = [one for one in found if one.setting == key_uses.SEALING and one.is_set]
    if json:
        rows = [
            asdict(one) | {"public_key": public[one.key_id], "seals": one is sealing[0]}
            if one in sealing
            else asdict(one)
            for one in (found if all_ else sealing)
        ]
        print_json(rows)
        return
    print_list(
        "Keys",
        found,
        {
            "setting": "setting",
            "key": _with_state,
            "needed by": "needs",
        },
        json=False,
        empty="none. `pmp keys new` creates one. `pmp up` creates its own in .local/sealing-key.",
    )
    for key_id, key in public.items():
        say(f"Public key of {key_id}, {'for new' if key_id == sealing[0].key_id else 'only for older'} messages: {key}")
    for fault in filter(None, (use.fault for use in found)):
        hint(f"warning: {fault}")


def _with_state(use: key_uses.KeyUse) -> str:
    if use.is_lost:
        return f"{use.key_id} (LOST)"
    if use.fault:
        return f"{use.key_id} ({'WRONG' if use.is_set else 'MISSING'})"
    return use.key_id


@app.command
async def retire(key_id: Annotated[str, Parameter(help="An older sealing key.")], /) -> int:
    """Print the settings without an old sealing key. Stored reports that need it get a report key instead. Nothing is changed.

    Wait until portals have used the newer key for 7 days: this command does not see RabbitMQ's queues and journal.

    Exit code 1: dead letters, waiting messages, unsent e-mails or second factors still need the key.
    """
    site = site_settings()
    sealing, reports = _texts(site.sealing_keys), _texts(site.report_keys)
    if key_id not in list(sealing)[1:]:
        raise WrongUse(f"{key_id} is not one of the older keys in {key_uses.SEALING}. `pmp keys list` shows them.")
    use = next(one for one in await _uses(site) if (one.setting, one.key_id) == (key_uses.SEALING, key_id))
    needed_by = set(use.needed_by or ())
    if use.does_not_open and use.fault:  # the report key that is derived from it would be wrong, too
        hint(use.fault)
        return AT_FAULT
    if needed_by - {key_uses.REPORTS}:
        hint(f"The key {key_id} is still needed by {use.needs}. Finish or discard the messages and e-mails first.")
        if key_uses.FACTORS in needed_by:
            hint("The nightly sweep `factor_seeds` moves second factors to the newest key.")
        return AT_FAULT
    if needed_by:
        derived = key_uses.DERIVED + key_id
        reports = reports or {f"r{now():%Y%m%d}": _random_key()}  # new reports must not use the old key
        reports[derived] = base64.b64encode(site.keys_of_reports()[derived]).decode()
        say(f"{key_uses.REPORT}={jsonlib.dumps(reports)}")
    del sealing[key_id]
    say(f"{key_uses.SEALING}={jsonlib.dumps(sealing)}")
    hint("Set all of this on every machine, restart, and run `pmp prove`. Keep a copy of the old key for your backups.")
    return GOOD


async def _uses(site: Settings) -> list[key_uses.KeyUse]:
    async with existing_store(site) as store:
        return await store.read(lambda tx: key_uses.uses(tx, site))


@app.command
def public(*, json: AsJson = False) -> None:
    """Print the id and the public key that portals must use now.

    To protect a secret, a portal puts this JSON object into a libsodium sealed box:

    {"sender": "its broker user", "kind": "account.login_attempted",
    "message_id": "…", "sealed_at": 1781533200, "secret": "…"}

    The field of the message is then "KEY_ID.BOX", with the box in base64url.
    The same user must send it, with this kind and this message_id.
    "sealed_at" is in seconds since 1970 (UTC). A login must arrive within
    PMP_PROGRAMME__LOGIN_SEALED_MINUTES.

    Exit code 78: no key is set.
    """
    for key_id, key in _public(site_settings().private_keys()).items():
        print_result({"key_id": key_id, "public_key": key}, f"{key_id} {key}", json=json)
        return
    raise Misconfigured("No sealing key is set (PMP_SEALING_KEYS). `pmp keys new` creates one.")


def _public(private_keys: dict[str, bytes]) -> dict[str, str]:
    return {
        key_id: base64.b64encode(Vault({key_id: key}).sealing_key.public_key).decode()
        for key_id, key in private_keys.items()
    }


def _free_id(wanted: str, taken: Container[str]) -> str:
    """Return the id, with a number if it is taken: two keys of one day."""
    numbered = (f"{wanted}-{number}" for number in count(2))
    return next(one for one in chain([wanted], numbered) if one not in taken)


def roles(*, json: AsJson = False) -> None:
    """List every role: what an applicant needs before the approval, and what the role may do (rules 3–10)."""
    found = list(site_roles.load_roles(site_settings().roles_file))
    if json:
        print_json([role.model_dump(mode="json") | {"credentials": sorted(role.credentials)} for role in found])
        return
    columns: dict[str, Callable[[Role], object]] = {
        "role": lambda role: role.name,
        "group": lambda role: role.group,
        "patients": lambda role: role.queries.replace("_", " "),
        "delegates": lambda role: "yes" if role.delegates else "no",
        "credentials": lambda role: ", ".join(sorted(role.credentials)),
        "fields": lambda role: len(role.fields),
        "needed before approval": _before_approval,
    }
    print_list("Roles", found, columns, json=False, next_steps=["`pmp roles --json` names the required fields"])


def _before_approval(role: Role) -> str:
    before = {
        "documents": role.documents,
        "supervisor": role.supervisor,
        "agency list": role.agency_list,
        "authorisation": role.authorised,
    }
    wanted = [name for name, is_wanted in before.items() if is_wanted]
    if role.training:
        wanted.append("(training before full access)")
    return ", ".join(wanted)
