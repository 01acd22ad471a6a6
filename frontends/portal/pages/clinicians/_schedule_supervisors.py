"""Ask a delegate on whose behalf the patients of a pasted schedule are searched."""

from collections.abc import Mapping
from hashlib import sha256

from frontends.portal.fields import Choice, Field
from frontends.portal.forms import Form
from frontends.portal.pasted_providers import UNNAMED_BELOW
from frontends.portal.saved_schedule import NOT_MY_SUPERVISOR, Schedule


def build_supervisor_fields(schedule: Schedule, supervisors: Mapping[str, str]) -> list[Field]:
    """Return a delegate's question about each provider of the list, or else about the whole list."""
    if not supervisors:
        return []
    errors = {"missing": "Select the supervisor you are searching on behalf of."}
    if providers := schedule.list_providers():
        options = {**supervisors, NOT_MY_SUPERVISOR: "Not my supervisor (skip these rows)"}
        return [
            Choice(
                _name_provider_field(provider),
                _label_provider_field(provider),
                options=options,
                errors=errors,
                is_sent=False,
            )
            for provider in providers
        ]
    hint = (
        "Every search counts as this supervisor's review. To check several supervisors' patients, paste a provider "
        "column too, or point it out with “Select other columns”."
    )
    hint = hint if len(supervisors) > 1 else ""
    return [Choice("supervisor", "Supervisor", hint=hint, options=supervisors, errors=errors, is_sent=False)]


def _label_provider_field(provider: str) -> str:
    if provider.startswith(UNNAMED_BELOW):
        return f"Supervisor for rows without a provider below {provider.removeprefix(UNNAMED_BELOW)}"
    return f"Supervisor for the patients of “{provider}”" if provider else "Supervisor for rows without a provider"


def _name_provider_field(provider: str) -> str:
    """Return a field name that is valid for any text, and stays the same when the list is edited."""
    return f"provider_{sha256(provider.encode()).hexdigest()[:16]}"


def get_earlier_choices(schedule: Schedule, supervisors: Mapping[str, str]) -> dict[str, str | None]:
    """Return the user's earlier choices. A provider's name never selects a supervisor, however similar it is."""
    only_supervisor = next(iter(supervisors)) if len(supervisors) == 1 else None
    chosen = {_name_provider_field(provider): choice for provider, choice in schedule.supervisors_by_provider.items()}
    return {"supervisor": schedule.supervisor or only_supervisor, **chosen}


def apply_supervisor_choices(schedule: Schedule, form: Form) -> None:
    """Give the schedule the supervisors that were selected in a form with these fields."""
    choices = {provider: form.values.get(_name_provider_field(provider)) for provider in schedule.list_providers()}
    by_provider = {provider: choice for provider, choice in choices.items() if choice}
    schedule.choose_supervisors(form.values.get("supervisor"), by_provider)
