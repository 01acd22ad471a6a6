"""Describe the subcommands and options of `pmp`, from the same definitions as its help."""

import inspect
from collections.abc import Callable, Iterator
from types import CodeType, FunctionType

from cyclopts import App, Argument

from frontends.cli.app import _app, _shown_default, store_to_change

_COMMON_OPTION_COMMANDS = 5
"""How many commands make an option common. With fewer, repeating its description is easier on the reader than a link."""


def commands(app: App | None = None, name: str = "pmp") -> Iterator[tuple[str, App]]:
    """Yield each command and subcommand that does something, with its full name."""
    app = _app() if app is None else app
    if app.default_command:
        yield name, app
    for word in app:
        if not word.startswith("-"):
            yield from commands(app[word], f"{name} {word}")


def description(command: App) -> str:
    """Return the help text of a command, with each paragraph on one line."""
    paragraphs = (inspect.getdoc(command.default_command) or "").replace("``", "`").split("\n\n")
    return "\n\n".join(" ".join(paragraph.split()) for paragraph in paragraphs)


def options(command: App) -> list[tuple[str, str, str]]:
    """Return the spelling, default and meaning of each argument."""
    return [
        (_spelling(argument), _default(argument), _meaning(argument))
        for argument in command.assemble_argument_collection()
        if argument.show
    ]


def find_common_options() -> dict[tuple[str, str], list[str]]:
    """Return the spelling and meaning of each option that many commands share, with the names of those commands."""
    names_by_option: dict[tuple[str, str], list[str]] = {}
    for name, command in commands():
        for spelling, _, meaning in options(command):
            if spelling.startswith("`--"):
                names_by_option.setdefault((spelling, meaning), []).append(name)
    return {option: names for option, names in names_by_option.items() if len(names) >= _COMMON_OPTION_COMMANDS}


def publishes_change_record(command: App) -> bool:
    """Return whether a command opens the store with `store_to_change`, itself or through other functions of the CLI."""
    assert command.default_command is not None
    return store_to_change in _used_by(command.default_command, set())


def _used_by(function: Callable[..., object], found: set[object]) -> set[object]:
    body = inspect.unwrap(function)
    for name in _names_in(body.__code__):
        used = body.__globals__.get(name)
        if isinstance(used, FunctionType) and used.__module__.startswith("frontends.cli") and used not in found:
            found.add(used)
            _used_by(used, found)
    return found


def _names_in(code: CodeType) -> Iterator[str]:
    yield from code.co_names
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield from _names_in(constant)


def _spelling(argument: Argument) -> str:
    if argument.is_var_positional():
        return f"`{argument.name.upper()}…`"
    if argument.is_positional_only():
        return f"`{argument.name.upper().rstrip('_')}`"
    return ", ".join(f"`{name}`" for name in argument.names)


def _default(argument: Argument) -> str:
    if argument.required:
        return "required"
    default = argument.field_info.default
    return "" if default is inspect.Parameter.empty or _shown_default(default) is None else f"`{default}`"


def _meaning(argument: Argument) -> str:
    choices = ", ".join(f"`{choice}`" for choice in argument.get_choices() or () if choice)
    return f"{argument.parameter.help or ''} {f'One of {choices}.' if choices else ''}".strip()
