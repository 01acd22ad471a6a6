"""Name everything that other programs, stored rows, a site's own templates or operators' scripts rely on, a line each.

A line ``OWNER needs NAME`` is a demand on the caller, such as a required flag. All other lines are offers.
"""

import ast
import csv
import inspect
import re
from collections.abc import Iterator
from importlib import import_module, resources
from pathlib import Path
from types import SimpleNamespace
from typing import Literal, get_args, get_origin

from prometheus_client.metrics import MetricWrapperBase
from pydantic import BaseModel
from starlette.routing import Mount

from frontends.cli.app import _app
from frontends.console.app import console_app
from frontends.http_api.app import HttpApi
from frontends.http_api.fhir_routes import mount_fhir_routes
from frontends.http_api.specifications import openapi
from frontends.portal.app import portal_app
from handlers.data_import.exports import TABLES
from handlers.digest import sections_by_key
from handlers.measures.study_rows import StudyRow
from handlers.operations.alert_help import HELP
from handlers.program.policy import Policy
from handlers.sweeps import sweeps
from messages.codec import Limits
from messages.errors import Permanent
from messages.events import events
from messages.message import kinds
from notifier.catalog import load_catalog
from store.statements import load_retired_writes, statements
from tests.helpers.console import site_of
from workers.broker.topology import plan_topology
from workers.infrastructure import metrics
from workers.monitoring import health
from workers.settings import Settings
from workers.settings.descriptions import format_value

ROOT = Path(__file__).parents[2]
CLIENT = (
    "client.pmp_client", "workers.client", "workers.history_client", "messages.answer_sealing",
    "messages.answer", "messages.codec", "messages.errors", "messages.history_report",
)  # fmt: skip
"""The modules that a portal in Python imports, besides those of the kinds."""


def public_surface():
    """Return the lines of today's code."""
    parts = (
        _commands("command pmp", _app()), _settings("PMP_", Settings), _settings("PMP_PROGRAMME__", Policy), _web(),
        _metrics(), _messages(), _notices(), _client(), _stored_names(), _in_handlers(), _sections(),
    )  # fmt: skip
    return {line for part in parts for line in part}


def _commands(path, app):
    for name in app:
        if not name.startswith("-"):
            yield from _commands(f"{path} {name}", app[name])
    if app.default_command is None:
        return
    yield path
    for argument in app.assemble_argument_collection():
        names = [name for name in argument.names if name.startswith("-")] or [f"argument {argument.index}"]
        yield from (f"{path} {name}" for name in names)
        yield from (f"{path} {names[0]} {choice}" for choice in argument.get_choices() or ())
        if argument.required:
            yield f"{path} needs {names[0]}"


def _settings(prefix, model):
    """Yield names, choices and defaults. A default that is computed, such as the machine's name, is left out."""
    for name, field in model.model_fields.items():
        setting = f"setting {prefix}{name.upper()}"
        yield setting
        if get_origin(field.annotation) is Literal:
            yield from (f"{setting} {choice}" for choice in get_args(field.annotation))
        if field.default_factory is None and not isinstance(field.default, BaseModel):
            yield f"{setting} = {format_value(name, field.default)}".rstrip()


def _web():
    """Yield the routes. The applications are only built, so they need neither store nor broker."""
    site = site_of(None, Settings.model_construct(oidc_issuer="https://id.example.org"))
    entrance = HttpApi("amqp://127.0.0.1/", None, site.programme, Limits())
    yield from _routes("entrance", "", entrance.app(mount_fhir_routes(entrance, None)))
    yield from _routes("console", "", console_app(site))
    yield from _routes("health", "", health.health_app(None, dict, None))
    ehrs = [SimpleNamespace(name="mercy", fhir_url="https://fhir.example.org")]
    portal = SimpleNamespace(settings=SimpleNamespace(url="https://pmp.example.org", forms_per_minute=1, ehrs=ehrs))
    yield from _routes("portal", "", portal_app(portal))


def _routes(server, above, app):
    for route in app.routes:
        path = above + re.sub(r"\{[^}]*\}", "*", route.path)
        if isinstance(route, Mount):
            yield from _routes(server, path, route)
        else:
            yield from (f"route {server} {method} {path}" for method in route.methods - {"HEAD"})


def _metrics():
    for metric in (*vars(metrics).values(), *vars(health).values()):
        if isinstance(metric, MetricWrapperBase):
            (family,) = metric.describe()
            yield f"metric {family.name} {family.type}"
            yield from (f"metric {family.name} label {label}" for label in metric._labelnames)
    yield from (f"need {name}" for name in HELP)


def _messages():
    """Yield kinds, events and the broker's names. ``schemas.json`` has the types and limits of the fields."""
    for kind, model in kinds().items():
        yield f"kind {kind}"
        yield from (f"kind {kind} {field.alias or name}" for name, field in model.model_fields.items())
    for event, fields in events().items():
        yield from (f"event {event}", *(f"event {event} {name}" for name in fields))
    yield from (f"route entrance POST {path}" for path in openapi()["paths"] if path.startswith("/messages/"))
    yield from (f"exchange {one.name}" for one in plan_topology().exchanges)
    yield from (f"queue {one.name}" for one in plan_topology().queues)
    with resources.files("messages.asap").joinpath("checks.csv").open(encoding="utf-8") as checks:
        yield from (f"check {row['id']}" for row in csv.DictReader(checks))


def _sections():
    for key, section in sections_by_key().items():
        yield f"section {key}"
        if section.follow_up:
            yield f"section {key} follow-up {section.follow_up}"


def _notices():
    for notice in load_catalog():
        yield from _facts(f"notice {notice.name}", notice.facts)


def _facts(owner, facts):
    """Yield the facts of a template. An email that waits in the outbox has only those of its release."""
    yield owner
    for fact in facts:
        yield from _facts(f"{owner} {fact.name}", fact.fields)
        yield f"{owner} {fact.name}: {fact.shape}"
        if not fact.optional:
            yield f"{owner} needs {fact.name}"


def _client():
    """Yield the names in ``__all__``, with their signatures."""
    for path in {*CLIENT, *(model.__module__ for model in kinds().values())}:
        module = import_module(path)
        for name in module.__all__:
            yield from _python(f"python {path}.{name}", getattr(module, name))


def _python(owner, one):
    yield owner
    if inspect.isfunction(one) or inspect.ismethod(one):
        yield from _parameters(owner, one)
    elif inspect.isclass(one):
        ours = [
            base
            for base in one.__mro__
            if base.__module__.startswith(("client", "frontends", "workers", "handlers", "messages"))
        ]
        is_model = issubclass(one, BaseModel)  # its fields are in schemas.json
        if not is_model and any("__init__" in vars(base) for base in ours):
            yield from _parameters(owner, one)
        for name in {name for base in ours[: 1 if is_model else None] for name in vars(base)}:
            member = getattr(one, name, None)
            if not name.startswith(("_", "model_")) and (callable(member) or isinstance(member, property)):
                yield from _python(f"{owner}.{name}", member)


def _parameters(owner, function):
    parameters = [one for one in inspect.signature(function).parameters.values() if one.name != "self"]
    if inspect.iscoroutinefunction(function):
        yield f"{owner} is async"
    for place, one in enumerate(parameters):
        is_positional = one.kind in (one.POSITIONAL_ONLY, one.POSITIONAL_OR_KEYWORD)
        yield f"{owner}({one.name}) at {place}" if is_positional else f"{owner}({one.name})"
        if one.default is one.empty and one.kind not in (one.VAR_POSITIONAL, one.VAR_KEYWORD):
            yield f"{owner} needs {one.name}"


def _stored_names():
    """Yield the names that the audit trail stores. Queries never enter it, and the size of a page is no field of a record."""
    yield from (f"sweep {name}" for name in sweeps())
    for one in (*statements("sqlite").values(), *statements("postgres").values(), *load_retired_writes().values()):
        if not one.is_query:
            yield f"write {one.name}"
            yield from (f"write {one.name} {name}" for name in one.parameters if name != "limit")


def _in_handlers() -> Iterator[str]:
    """Yield the codes of refused and deferred messages, and what each outbox key of an email is made of."""
    errors: list[type[Permanent]] = [Permanent, *Permanent.__subclasses__()]
    yield from (f"code {error.code}" for error in errors)
    for path in sorted((ROOT / "handlers").rglob("*.py")):
        tree = ast.parse(path.read_text("utf-8"))
        for node in ast.walk(tree):
            match node:
                case ast.Call(func=ast.Name(id="Refuse" | "Defer"), args=[ast.Constant(value=str(code)), *_]):
                    yield f"code {code}"
                case ast.Call(func=ast.Attribute(attr="notify"), args=[ast.Constant(value=str(notice)), *_]):
                    for keyword in node.keywords:
                        if keyword.arg == "dedup_key":
                            yield from (f"outbox key {notice}:{key}" for key in _keys(keyword.value, tree))


def _keys(dedup_key: ast.expr, tree: ast.Module) -> Iterator[str]:
    """Yield the expression without the names of its objects. Look up a variable or function in its module."""
    match dedup_key:
        case ast.Name(id=name):
            found = [
                one.value for one in ast.walk(tree) if isinstance(one, ast.Assign) and _name(one.targets[0]) == name
            ]
        case ast.Call(func=ast.Name(id=name)):
            (function,) = (one for one in tree.body if isinstance(one, ast.FunctionDef) and one.name == name)
            found = [one.value for one in ast.walk(function) if isinstance(one, ast.Return) and one.value]
        case _:
            found = [dedup_key]
    for one in found:
        yield re.sub(r"\b[a-z_]+\.", "", ast.unparse(one)).removeprefix("f").strip("'")


def _name(target: ast.expr) -> str:
    return target.id if isinstance(target, ast.Name) else ""


def export_headers() -> set[str]:
    """Return a line for each export, with its name and its columns."""
    headers = {name: table.header for name, table in TABLES.items()} | {"study": StudyRow._fields}
    return {f"{name} {','.join(header)}" for name, header in headers.items()}
