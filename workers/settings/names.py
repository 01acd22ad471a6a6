"""Explain misspelled and misplaced names in the settings file.

A line belongs to the last ``[table]`` heading above it, so a setting that is added at the wrong place changes its meaning.
"""

from collections.abc import Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, Any, Final, TypeGuard, get_args, get_origin

from pydantic import BaseModel

from handlers.program.policy import Policy
from handlers.program.spelling import suggest_name
from workers.settings.sources import OUR_NAMES, describe_error

if TYPE_CHECKING:
    from pydantic_core import ErrorDetails

_UNCHECKED_TABLES: Final = ("publishers", "submitters", "portal_pages", "audit_keys")
"""The tables whose keys a site chooses, and whose values are plain enough to swallow a misplaced setting."""
_PLAUSIBLE_KEYS: Final = frozenset({"operator", "state", "store"})
"""Settings whose names a site may also give to a broker user."""


def explain_error(error: ErrorDetails, settings_model: type[BaseModel]) -> str:
    """Return what is wrong with a setting, with the nearest right name or its right place."""
    path = [str(key) for key in error["loc"]]
    if error["type"] == "extra_forbidden":
        advice = _advise(path, settings_model)
    elif len(path) > 1 and _find_table_model(path[:1], settings_model) is None:
        advice = _name_right_place(path[1], settings_model)
    else:
        advice = ""
    return describe_error(error) + (f".{advice}" if advice else "")


def warn_of_ignored_names(file: Mapping[str, Any], settings_model: type[BaseModel]) -> Iterator[str]:
    """Yield a warning for each name in a valid settings file that does not have the intended effect."""
    for name in _list_keys(file, "programme"):
        if name not in Policy.model_fields:
            advice = _advise(["programme", name], settings_model)
            yield f"programme.{name} in the settings file is not a setting, so it is ignored.{advice}"
    for table in _UNCHECKED_TABLES:
        for name in _list_keys(file, table):
            advice = _name_right_place(name, settings_model)
            if advice and name not in _PLAUSIBLE_KEYS:
                yield f"{name} in the settings file is read as an entry of [{table}].{advice}"


def _list_keys(file: Mapping[str, Any], table: str) -> list[str]:
    values = file.get(table)
    return list(values) if isinstance(values, Mapping) else []


def _advise(path: Sequence[str], settings_model: type[BaseModel]) -> str:
    """Return the right place of an unknown name, or else the nearest name in its own table, or else in another one."""
    *table, name = path
    table_model = _find_table_model(table, settings_model) or _find_entry_model(table, settings_model)
    return (
        _name_right_place(name, settings_model)
        or suggest_name(OUR_NAMES.get(name, name), table_model.model_fields if table_model else ())
        or suggest_name(name, [*settings_model.model_fields, *Policy.model_fields])
    )


def _name_right_place(name: str, settings_model: type[BaseModel]) -> str:
    """Return a sentence to append that says where a setting belongs, or nothing if there is no such setting."""
    if name == "programme":
        return ' Write the setting under the heading [programme], without "programme." before its name.'
    if name in Policy.model_fields:
        return f" Move {name} under the heading [programme]."
    if name in settings_model.model_fields:
        return f" Move {name} above the first [table] heading."
    return ""


def _find_table_model(path: Sequence[str], model: type[BaseModel]) -> type[BaseModel] | None:
    """Return the model of a table with fixed names, such as ``programme.ticket_response``."""
    for key in path:
        annotation = model.model_fields[key].annotation if key in model.model_fields else None
        if not _is_model(annotation):
            return None
        model = annotation
    return model


def _find_entry_model(path: Sequence[str], settings_model: type[BaseModel]) -> type[BaseModel] | None:
    """Return the model of an entry that a site has named, such as ``sftp_clients.elm``."""
    field = settings_model.model_fields.get(path[0])
    return next(filter(_is_model, get_args(field.annotation)), None) if field else None


def _is_model(annotation: object) -> TypeGuard[type[BaseModel]]:
    return get_origin(annotation) is None and isinstance(annotation, type) and issubclass(annotation, BaseModel)
