"""Find the routes that change a record, by following the names that each page's function uses."""

import dataclasses
import inspect
from types import CodeType, FunctionType, ModuleType

from frontends.console.app import ROUTES
from frontends.portal.routing import all_pages
from messages.message import Message, is_worth_waiting_for


def find_changing_routes():
    """Return the portal's paths that can send a message with a lasting effect, and the console's paths for actions."""
    portal = {page.path for page in all_pages() if any(map(_is_change, _reach(page.handler, {}).values()))}
    return portal | {f"console {path}" for _, path, right, _ in ROUTES if right == "act"}


def _is_change(value):
    return isinstance(value, type) and issubclass(value, Message) and is_worth_waiting_for(getattr(value, "kind", ""))


def _reach(value, reached):
    if id(value) not in reached:
        reached[id(value)] = value
        for used in _list_used(value):
            _reach(used, reached)
    return reached


def _list_used(value):
    if isinstance(value, dict):
        return list(value.values())
    if isinstance(value, tuple | list):
        return value
    if not getattr(value, "__module__", "").startswith(("frontends.portal.pages", "frontends.portal.steps")):
        return ()
    if isinstance(value, type):
        return list(vars(value).values())
    if dataclasses.is_dataclass(value):
        return [getattr(value, field.name) for field in dataclasses.fields(value)]
    if isinstance(function := inspect.unwrap(value), FunctionType):
        names = _list_names(function.__code__)
        used = [function.__globals__.get(name) for name in names]
        return used + [
            getattr(module, name, None) for module in used if isinstance(module, ModuleType) for name in names
        ]
    return ()


def _list_names(code):
    nested = (name for constant in code.co_consts if isinstance(constant, CodeType) for name in _list_names(constant))
    return {*code.co_names, *nested}
