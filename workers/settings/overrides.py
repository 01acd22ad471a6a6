"""Warn about values of the settings file that are not in use. The warnings name no value, because it may be a secret."""

from collections.abc import Iterator, Mapping
from operator import attrgetter
from typing import Any

from handlers.program.policy import Policy
from messages.errors import Misconfigured
from workers.settings.image import find_fallback_mail_folder, find_unmoved_database
from workers.settings.model import Settings, load_settings
from workers.settings.sources import PREFIX, find_origin, read_file, read_table_variable, settings_file

_KEY_TABLES = ("sealing_keys", "report_keys", "audit_keys")
"""The first entry of each is the current key."""


def list_overridden_settings() -> list[str]:
    """Return a sentence for each value of the settings file that a variable or the image's volume overrides."""
    file_values = read_file(settings_file())
    paths: list[tuple[str, ...]] = [(name,) for name in file_values if name != "programme"]
    paths += [("programme", name) for name in Policy.model_fields]
    variable_warnings = [_describe_override(path) for path in paths if _is_overridden(path, file_values)]
    return [
        *_list_unmoved_database_warnings(file_values),
        *list_mail_folder_warnings(),
        *warn_of_merged_tables(),
        *variable_warnings,
    ]


def warn_of_merged_tables() -> Iterator[str]:
    """Yield a warning for each table of the file that still has an effect, although a variable seems to replace it."""
    for name, file_table in read_file(settings_file()).items():
        variable_table = read_table_variable(name)
        if name == "programme" or variable_table is None or not isinstance(file_table, Mapping):
            continue
        if file_table.keys() - variable_table.keys():
            effect = "so the entries that only the file has stay in use"
        elif name in _KEY_TABLES and file_table and next(iter(file_table)) != next(iter(variable_table)):
            effect = "so the file's first key stays the current one"
        else:
            continue
        yield (
            f"The variable {PREFIX}{name.upper()} is merged with {name} in the settings file, {effect}. "
            "Keep all entries in one place."
        )


def list_database_warnings() -> list[str]:
    """Return a sentence if the database in use is not the one in the settings file.

    This deserves a warning at every start. Other variables, such as a port for each process, are often intended.
    """
    file_values = read_file(settings_file())
    if _is_overridden(("store",), file_values):
        return [_describe_override(("store",))]
    return _list_unmoved_database_warnings(file_values)


def list_mail_folder_warnings() -> list[str]:
    """Return a sentence if emails are written to the image's volume, although the settings file names another folder."""
    fallback = find_fallback_mail_folder(read_file(settings_file()))
    if fallback is None or load_settings().transport != "folder":
        return []
    return [
        f"The mail_folder in the settings file is not writable, so {fallback} stays in use. Remove or correct that line."
    ]


def _is_overridden(path: tuple[str, ...], file_values: Mapping[str, Any]) -> bool:
    """Return whether a variable changes the file's value. Values are compared after validation, so "25" equals 25."""
    if path[0] not in Settings.model_fields or find_origin(path, file_values) != "environment":
        return False
    file_value = _select_path(file_values, path)
    if not file_value:
        return False
    try:
        with_file_value = load_settings(**file_value)
    except Misconfigured:  # The variable's value is valid, so it must be a different one.
        return True
    read_setting = attrgetter(".".join(path))
    return bool(read_setting(with_file_value) != read_setting(load_settings()))


def _select_path(values: object, path: tuple[str, ...]) -> dict[str, Any]:
    """Return only the value at the path, still nested, as in ``{"programme": {"state": "CT"}}``. It is empty without one."""
    key = path[0]
    if not isinstance(values, Mapping) or key not in values:
        return {}
    if len(path) == 1:
        return {key: values[key]}
    nested = _select_path(values[key], path[1:])
    return {key: nested} if nested else {}


def _describe_override(path: tuple[str, ...]) -> str:
    variable = PREFIX + "__".join(path).upper()
    return f"The variable {variable} overrides a different value of {'.'.join(path)} in the settings file. Remove one of them."


def _list_unmoved_database_warnings(file_values: Mapping[str, Any]) -> list[str]:
    database = find_unmoved_database(file_values)
    if not database:
        return []
    return [
        f"The settings file names another database, but {database} has this site's data and stays in use. Remove store "
        f"from the file, or stop all containers and move {database}* to the path that it names."
    ]
