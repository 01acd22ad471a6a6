"""Show developers each kind of message and each code. They can try a message in the browser.

The pages contain only what is in the program. So they need no login.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import cache, partial
from itertools import groupby

from pydantic_core import to_json
from starlette.requests import Request
from starlette.responses import HTMLResponse, Response
from starlette.routing import BaseRoute, Mount, Route
from starlette.staticfiles import StaticFiles

from messages.envelope import ASAP, JSON
from messages.errors import Permanent, UnknownKind
from messages.message import Message, kinds
from messages.problems import problems, refusals_of
from messages.samples import sample_of
from notifier.styles import PROGRAMME_NAME
from workers.server_common.guard import HEADERS
from workers.server_common.styles import stylesheet_route
from workers.server_common.templates import load_templates
from workers.web import specifications
from workers.web.guide.fields import fields_of

_TEMPLATES = load_templates("workers.web.guide")
_Page = Callable[..., Response]


def guide_routes(programme_name: str = PROGRAMME_NAME) -> Sequence[BaseRoute]:
    """Return the addresses of the pages."""
    page = partial(_page, programme_name)
    return [
        Route("/", partial(_all_kinds, page)),
        Route("/kinds/{kind}", partial(_kind, page)),
        Route("/problems", partial(_all_problems, page)),
        Route("/problems/{code}", partial(_problem, page)),
        Route("/openapi.json", partial(_specification, "openapi")),
        Route("/asyncapi.json", partial(_specification, "asyncapi")),
        stylesheet_route("workers.web.console", "static/pmp.css"),
        Mount("/static", StaticFiles(packages=[("workers.web.console", "static"), ("workers.web.guide", "static")])),
    ]


async def _all_kinds(page: _Page, _: Request) -> Response:
    families = [(name, list(group)) for name, group in groupby(kinds().values(), lambda model: model.family)]
    return page("kinds.html", families=families, meaning=meaning_of)


async def _kind(page: _Page, request: Request) -> Response:
    model = kinds().get(request.path_params["kind"])
    if model is None:
        raise UnknownKind("There is no kind of message with this name.", field="kind")
    return page(
        "kind.html", kind=model.kind, meaning=meaning_of(model), waits_for=model.builds_on, content_type=model.content_type,
        is_file=model.content_type == ASAP, sample=sample_of(model), refusals=refusals_of(model.kind),
        fields=fields_of(model) if model.content_type == JSON else (), address=request.base_url,
    )  # fmt: skip


async def _all_problems(page: _Page, _: Request) -> Response:
    topics = [(topic, list(group)) for topic, group in groupby(problems().values(), lambda one: one.topic)]
    return page("problems.html", topics=topics)


async def _problem(page: _Page, request: Request) -> Response:
    problem = problems().get(request.path_params["code"])
    if problem is None:
        raise Permanent("There is no code with this name.", code="unknown_address")
    seen_in = [kind for kind in kinds() if problem in refusals_of(kind)]
    return page("problem.html", problem=problem, seen_in=seen_in)


async def _specification(name: str, _: Request) -> Response:
    return Response(_described(name), media_type="application/json")


@cache
def _described(name: str) -> bytes:
    """Return a description as JSON. Making it takes 0.1 s, and anybody may ask for it."""
    return to_json(getattr(specifications, name)())


def _page(programme_name: str, template: str, **values: object) -> Response:
    values |= {"programme_name": programme_name, "is_about_problems": template.startswith("problem")}
    return HTMLResponse(_TEMPLATES.get_template(template).render(values), headers=HEADERS)


def meaning_of(model: type[Message]) -> str:
    """Return what a kind means, as one paragraph."""
    return " ".join((model.__doc__ or "").split("\n\n")[0].replace("``", "").split())
