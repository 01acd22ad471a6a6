"""Show developers each kind of message and each code. They can try a message in the browser.

The pages contain only what is in the program. So they need no login.
"""

from __future__ import annotations

from collections.abc import Sequence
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
from workers.serving.guard import HEADERS
from workers.serving.templates import load_templates
from workers.web import specifications
from workers.web.guide.fields import fields_of

_TEMPLATES = load_templates("workers.web.guide")


def guide_routes() -> Sequence[BaseRoute]:
    """Return the addresses of the pages."""
    return [
        Route("/", _all_kinds),
        Route("/kinds/{kind}", _kind),
        Route("/problems", _all_problems),
        Route("/problems/{code}", _problem),
        Route("/openapi.json", partial(_specification, "openapi")),
        Route("/asyncapi.json", partial(_specification, "asyncapi")),
        Mount("/static", StaticFiles(packages=[("workers.web.console", "static"), ("workers.web.guide", "static")])),
    ]


async def _all_kinds(_: Request) -> Response:
    families = [(name, list(group)) for name, group in groupby(kinds().values(), lambda model: model.family)]
    return _page("kinds.html", families=families, meaning=meaning_of)


async def _kind(request: Request) -> Response:
    model = kinds().get(request.path_params["kind"])
    if model is None:
        raise UnknownKind("There is no kind of message with this name.", field="kind")
    return _page(
        "kind.html", kind=model.kind, meaning=meaning_of(model), waits_for=model.builds_on, content_type=model.content_type,
        is_file=model.content_type == ASAP, sample=sample_of(model), refusals=refusals_of(model.kind),
        fields=fields_of(model) if model.content_type == JSON else (), address=request.base_url,
    )  # fmt: skip


async def _all_problems(_: Request) -> Response:
    topics = [(topic, list(group)) for topic, group in groupby(problems().values(), lambda one: one.topic)]
    return _page("problems.html", topics=topics)


async def _problem(request: Request) -> Response:
    problem = problems().get(request.path_params["code"])
    if problem is None:
        raise Permanent("There is no code with this name.", code="unknown_address")
    seen_in = [kind for kind in kinds() if problem in refusals_of(kind)]
    return _page("problem.html", problem=problem, seen_in=seen_in)


async def _specification(name: str, _: Request) -> Response:
    return Response(_described(name), media_type="application/json")


@cache
def _described(name: str) -> bytes:
    """Return a description as JSON. Making it takes 0.1 s, and anybody may ask for it."""
    return to_json(getattr(specifications, name)())


def _page(template: str, **values: object) -> Response:
    return HTMLResponse(_TEMPLATES.get_template(template).render(values), headers=HEADERS)


def meaning_of(model: type[Message]) -> str:
    """Return what a kind means, as one paragraph."""
    return " ".join((model.__doc__ or "").split("\n\n")[0].replace("``", "").split())
