"""`pmp settings` and `pmp roles`: show how this site is set up."""

from collections.abc import Callable

from frontends.cli.app import (
    AsJson,
    load_environment_settings,
    load_site_settings,
    warn_about_settings,
)
from frontends.cli.output import print_json, print_list
from frontends.local.site_file import with_running_site_settings
from handlers.program import roles as site_roles
from handlers.program.roles import Role
from workers.settings.descriptions import describe_settings


def settings(*, json: AsJson = False) -> None:
    """List every setting with its value, source and description. To change one, set its variable and restart the site.

    Secrets are hidden.

    Exit code 78: a setting is invalid.
    """
    loaded_settings = load_environment_settings()
    columns = {"variable": "name", "source": "source", "value": "value", "description": "meaning"}
    print_list("Settings", describe_settings(loaded_settings), columns, json=json)
    warn_about_settings(with_running_site_settings(loaded_settings))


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
