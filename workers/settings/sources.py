"""Find where settings come from: the environment, the file or the default. Also find variables that are not settings."""

import difflib
import json
import os
import re
from collections.abc import Collection, Iterable, Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Any, Literal, override

from pydantic.fields import FieldInfo
from pydantic_settings import EnvSettingsSource

from messages.errors import Malformed, Misconfigured
from messages.files import presence
from messages.files.documents import parse_pasted_toml

if TYPE_CHECKING:
    from pydantic_core import ErrorDetails

# This says where the value of a setting came from.
Origin = Literal["environment", "file", "default"]

PREFIX = "PMP_"
DEFAULT_FILE = "pmp.toml"
IMAGE_FOLDER_VARIABLE = "PMP_IMAGE_FOLDER"
"""The Containerfile sets this variable to the image's volume."""
OUR_NAMES = {"metrics_listen": "health_listen"}
"""The settings for likely guesses that are nearer to another setting's name."""
NON_SETTING_VARIABLES = frozenset(
    {"PMP_SETTINGS_FILE", IMAGE_FOLDER_VARIABLE, "PMP_TEST_POSTGRES_URL", "PMP_PRIVATE_RABBITMQ"}
)
"""Variables that are not settings, but that this package, the tests or deploy/private-rabbitmq read."""
_PLACE = re.compile(rf"^{PREFIX}(PROGRAM(ME)?_+)?")
_MISPLACED_SIMILARITY = 0.8


class Variables(EnvSettingsSource):
    """Reads the environment. A value with wrong JSON is kept, so that it is reported together with all other errors."""

    @override
    def decode_complex_value(self, field_name: str, field: FieldInfo, value: Any) -> Any:
        """Decode JSON. If that fails, return the text, which the field's validation then reports."""
        try:
            return super().decode_complex_value(field_name, field, value)
        except ValueError:
            return value


def settings_file() -> Path:
    """Return the settings file. It must exist only if PMP_SETTINGS_FILE names it.

    Raises:
        Misconfigured: the named file does not exist, or the file is not TOML.
    """
    configured_path = os.environ.get("PMP_SETTINGS_FILE")
    file = Path(configured_path or DEFAULT_FILE)
    read_file(file)  # This comes first, because it explains a folder that is closed to the user.
    if configured_path and not file.is_file():
        raise Misconfigured("PMP_SETTINGS_FILE points to a file that does not exist.")
    return file


def read_file(file: Path) -> Mapping[str, Any]:
    """Return the content of the file, or nothing if it does not exist.

    Raises:
        Misconfigured: the file cannot be read or is not TOML. The error says where the mistake is.
    """
    try:
        return parse_pasted_toml(file.read_bytes()) if presence.is_file(file) else {}
    except OSError as error:
        raise Misconfigured(f"The settings file {file} cannot be read: {error.strerror}.") from None
    except Malformed as error:
        raise Misconfigured(f"The settings file {file} cannot be read. {error.text}") from None


def find_origin(path: tuple[str, ...], file: Mapping[str, Any]) -> Origin:
    """Return where a setting comes from. A path is, for example, ``("programme", "password_days")``."""
    variables = {name.upper() for name in os.environ}
    variable = PREFIX + "__".join(path).upper()
    if variable in variables or any(name.startswith(f"{variable}__") for name in variables):
        return "environment"
    if len(path) > 1 and path[1] in map(str.lower, read_table_variable(path[0]) or {}):
        return "environment"
    table: object = file
    for key in path:
        if not isinstance(table, Mapping) or key not in table:
            return "default"
        table = table[key]
    return "file"


def read_table_variable(name: str) -> Mapping[str, Any] | None:
    """Return the table that a setting's variable has as JSON, or None. The validation reports any other value."""
    variables = {variable.upper(): text for variable, text in os.environ.items()}
    try:
        table = json.loads(variables.get(PREFIX + name.upper(), ""))
    except ValueError:
        return None
    return table if isinstance(table, dict) else None


def warn_of_unknown_variables(setting_names: Iterable[str]) -> list[str]:
    """Return a warning for each ``PMP_`` variable that is not among the given names. It may be mistyped."""
    names = set(setting_names) | NON_SETTING_VARIABLES
    warnings = []
    for variable in sorted(name for name in os.environ if name.upper().startswith(PREFIX)):
        upper = variable.upper()
        if upper in names or any(upper.startswith(f"{name}__") for name in names):
            continue
        name = upper.removeprefix(PREFIX).lower()
        suggestions = _find_nearest_variables(PREFIX + OUR_NAMES.get(name, name).upper(), names)
        warnings.append(f"{variable} is not a setting." + (f" Did you mean {suggestions[0]}?" if suggestions else ""))
    return warnings


def _find_nearest_variables(variable: str, names: Collection[str]) -> list[str]:
    """Return at most one name. The table is ignored at first, because its long name would outweigh the setting's own."""
    by_own_name = {_PLACE.sub("", name): name for name in sorted(names)}
    own_names = difflib.get_close_matches(_PLACE.sub("", variable), by_own_name, n=1, cutoff=_MISPLACED_SIMILARITY)
    return [by_own_name[name] for name in own_names] or difflib.get_close_matches(variable, names, n=1)


def describe_error(error: ErrorDetails) -> str:
    """Return what is wrong with a setting, without its value."""
    name = "PMP_" + "__".join(str(key) for key in error["loc"]).upper()
    match error["type"]:
        case "extra_forbidden":
            return f"{name}: is not a setting"
        case "tuple_type" | "list_type" | "frozen_set_type":
            return f'{name}: must be a list; in an environment variable, use JSON such as ["one", "two"]'
        case "dict_type" | "model_type":
            return f'{name}: must be a table; in an environment variable, use JSON such as {{"name": "value"}}'
        case _:
            return f"{name}: {error['msg'].removeprefix('Value error, ').replace('Input should', 'must')}"
