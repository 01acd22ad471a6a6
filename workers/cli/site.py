"""`pmp settings`, `pmp keys` and `pmp roles`: how this site is set up."""

from __future__ import annotations

import base64
import json as jsonlib
import re
from collections.abc import Callable, Container
from itertools import chain, count
from typing import Annotated

from cyclopts import App, Parameter

from handlers import roles as site_roles
from handlers.roles import Role
from handlers.secrets import Vault, new_private_key
from messages.errors import Misconfigured
from workers.cli.app import AsJson, WrongUse, own_settings, site_settings, warn
from workers.cli.output import hint, print_json, print_list, say
from workers.factory import now
from workers.local.site_file import running_site
from workers.settings.descriptions import described


def settings(*, json: AsJson = False) -> None:
    """List every setting with its value, its source and its meaning. Secrets are hidden.

    Exit code 78: a setting is wrong.
    """
    found = own_settings()
    columns = {"variable": "name", "from": "source", "value": "value", "meaning": "meaning"}
    print_list("Settings", described(found), columns, json=json)
    warn(running_site(found))


app = App(name="keys", help="Create, list and replace the keys that protect passwords on their way from the portal.")


@app.command
def new(
    *,
    key_id: Annotated[str, Parameter(help="The id of the key. Default: today's date.")] = "",
    json: AsJson = False,
) -> None:
    """Create a key and print the setting for it, with the older keys. The key is not stored anywhere."""
    older = site_settings().sealing_keys
    if key_id and not re.fullmatch("[A-Za-z0-9_-]{1,64}", key_id):
        raise WrongUse("--key-id allows letters, digits, - and _.")
    if key_id in older:
        raise WrongUse(f"There is already a key {key_id}.")
    key_id = key_id or _free_id(f"k{now():%Y%m%d}", older)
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
        hint(f"Keep the older keys ({', '.join(older)}) as long as messages or dead letters of their time are open.")


@app.command(name="list")
def list_(*, json: AsJson = False) -> None:
    """List the keys that are set. Portals use the first one. The others only open older messages."""
    public = _public(site_settings().private_keys())
    print_list(
        "Sealing keys",
        [
            {"key_id": key_id, "public_key": key, "seals": not place}
            for place, (key_id, key) in enumerate(public.items())
        ],
        {
            "key": "key_id",
            "public key": "public_key",
            "use": lambda key: "for new messages" if key["seals"] else "only for older messages",
        },
        json=json,
        empty="none. `pmp keys new` creates one. `pmp up` creates its own in .local/sealing-key.",
    )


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
        if json:
            print_json({"key_id": key_id, "public_key": key})
        else:
            say(f"{key_id} {key}")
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
