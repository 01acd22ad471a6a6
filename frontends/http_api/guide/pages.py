"""Serve the developers' guide: a page for each kind (message type) and each problem (error code).

Developers can try a message in the browser. The pages show only what is in the source code, so they need no login.
"""

import inspect
from collections.abc import Callable, Sequence
from functools import cache, partial
from itertools import groupby
from uuid import uuid4

from pydantic_core import to_json
from starlette.requests import Request
from starlette.responses import HTMLResponse, Response
from starlette.routing import BaseRoute, Mount, Route
from starlette.staticfiles import StaticFiles

from frontends.http_api import specifications
from frontends.http_api.guide.descriptions import describe_errors, describe_result
from frontends.http_api.guide.fields import describe_fields
from frontends.server_common.guard import HEADERS
from frontends.server_common.styles import stylesheet_route
from frontends.server_common.templates import load_templates
from messages.dispensation import DispensationFileSubmitted, DispensationRecordsSubmitted
from messages.envelope import ASAP, JSON
from messages.errors import Permanent, UnknownKind
from messages.message import Message, has_encrypted_reply, kinds, sealed_fields
from messages.problems import Problem, list_refusal_codes, problems
from messages.samples import load_plain_sample
from notifier.styles import PROGRAMME_NAME

_TEMPLATES = load_templates("frontends.http_api.guide")
type _Render = Callable[..., Response]


def guide_routes(programme_name: str = PROGRAMME_NAME) -> Sequence[BaseRoute]:
    """Return the routes of the guide."""
    render = partial(_render_page, programme_name)
    return [
        Route("/", partial(_list_kinds, render)),
        Route("/kinds/{kind}", partial(_show_kind, render)),
        Route("/problems", partial(_list_problems, render)),
        Route("/problems/{code}", partial(_show_problem, render)),
        Route("/openapi.json", partial(_serve_specification, "openapi")),
        Route("/asyncapi.json", partial(_serve_specification, "asyncapi")),
        stylesheet_route("frontends.console", "static/pmp.css"),
        Mount(
            "/static", StaticFiles(packages=[("frontends.console", "static"), ("frontends.http_api.guide", "static")])
        ),
    ]


async def _list_kinds(render: _Render, _: Request) -> Response:
    # A family is the first part of a message type, such as "account".
    families = [(name, list(group)) for name, group in groupby(kinds().values(), lambda model: model.family)]
    return render("kinds.html", families=families, meaning=summarize_kind)


async def _show_kind(render: _Render, request: Request) -> Response:
    model = kinds().get(request.path_params["kind"])
    if model is None:
        raise UnknownKind("There is no message type with this name.", field="kind")
    return render(
        "kind.html",
        kind=model.kind,
        meaning=summarize_kind(model),
        usage_notes=list_usage_notes(model),
        has_secrets=bool(sealed_fields(model)),
        has_encrypted_reply=has_encrypted_reply(model.kind),
        waits_for=model.builds_on,  # The field that names a prerequisite, such as an account.
        content_type=model.content_type,
        is_file=model.content_type == ASAP,  # The pharmacy industry's file format for dispensation records.
        sample=load_plain_sample(model),
        result=describe_result(model),
        refusals=describe_errors(model),  # The problems with which this kind can be rejected.
        fields=describe_fields(model) if model.content_type == JSON else (),
        address=request.base_url,
        message_id=uuid4(),
    )


async def _list_problems(render: _Render, _: Request) -> Response:
    topics = [(topic, list(group)) for topic, group in groupby(problems().values(), lambda problem: problem.topic)]
    return render("problems.html", topics=topics)


async def _show_problem(render: _Render, request: Request) -> Response:
    problem = problems().get(request.path_params["code"])
    if problem is None:
        raise Permanent("There is no error code with this name.", code="unknown_address")
    return render("problem.html", problem=problem, seen_in=[kind for kind in kinds() if _can_return(kind, problem)])


def _can_return(kind: str, problem: Problem) -> bool:
    """Return whether a reply can have this code, either as its own or in the ``faults`` of a file status report."""
    if problem.topic == "check" and kind == DispensationFileSubmitted.kind:
        return True
    if problem.topic == "check" and kind == DispensationRecordsSubmitted.kind:
        return problem.code.startswith("R")  # The other checks concern the structure of a file.
    return problem in list_refusal_codes(kind)


async def _serve_specification(name: str, _: Request) -> Response:
    return Response(_generate_specification(name), media_type="application/json")


@cache
def _generate_specification(name: str) -> bytes:
    """Return ``openapi`` or ``asyncapi`` as JSON. It is cached, because it takes 0.1 s and anybody may request it."""
    return to_json(getattr(specifications, name)())


def _render_page(programme_name: str, template: str, **values: object) -> Response:
    values |= {"programme_name": programme_name, "is_about_problems": template.startswith("problem")}
    return HTMLResponse(_TEMPLATES.get_template(template).render(values), headers=HEADERS)


def list_usage_notes(model: type[Message]) -> Sequence[str]:
    """Return the paragraphs of a message model's docstring after the first, with code in single backticks."""
    paragraphs = inspect.cleandoc(model.__doc__ or "").split("\n\n")[1:]
    return [" ".join(paragraph.replace("``", "`").split()) for paragraph in paragraphs]


def summarize_kind(model: type[Message]) -> str:
    """Return the first paragraph of a message model's docstring, as plain text on one line."""
    first_paragraph = (model.__doc__ or "").split("\n\n")[0]
    return " ".join(first_paragraph.replace("``", "").split())
