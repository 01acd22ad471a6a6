"""Serve the style sheet of a web site in one piece: the theme, the parts that all sites share, and its own rules."""

from importlib.resources import files

from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from notifier.styles import theme


def stylesheet_route(package: str, path: str) -> Route:
    """Return the route of a file such as ``static/portal.css``. It must come before the mount of that folder."""
    stylesheets = (files(__name__) / "site.css", files(package) / path)
    rules = theme() + "".join(stylesheet.read_text(encoding="utf-8") for stylesheet in stylesheets)

    async def send_stylesheet(_: Request) -> Response:
        return Response(rules, media_type="text/css")

    return Route(f"/{path}", send_stylesheet)
