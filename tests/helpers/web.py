"""Ask a web application without a network."""

from dataclasses import dataclass, field
from urllib.parse import urlencode, urlsplit

from starlette.types import ASGIApp, Message


@dataclass
class Answer:
    """What the application answered."""

    status: int = 0
    headers: dict[str, str] = field(default_factory=dict)
    text: str = ""


@dataclass
class Browser:
    """Keeps the cookie, and says by default that its forms belong to the site."""

    app: ASGIApp
    host: str = "127.0.0.1:8484"
    cookie: str = ""

    async def get(self, path: str, **headers: str) -> Answer:
        return await self._ask("GET", path, b"", headers)

    async def post(self, path: str, form: dict[str, str] | None = None, **headers: str) -> Answer:
        sent = {"sec_fetch_site": "same-origin"} | headers
        return await self._ask("POST", path, urlencode(form or {}).encode(), sent)

    async def _ask(self, method: str, path: str, body: bytes, headers: dict[str, str]) -> Answer:
        answer, parts = Answer(), urlsplit(path)
        given = {"host": self.host, "cookie": self.cookie, "content-length": str(len(body))} | {
            name.replace("_", "-"): value for name, value in headers.items()
        }

        async def receive() -> Message:
            return {"type": "http.request", "body": body}

        async def send(message: Message) -> None:
            if message["type"] == "http.response.start":
                answer.status = message["status"]
                answer.headers = {name.decode(): value.decode() for name, value in message["headers"]}
            else:
                answer.text += message.get("body", b"").decode()

        scope = {
            "type": "http", "method": method, "path": parts.path, "query_string": parts.query.encode(), "root_path": "",
            "headers": [(name.encode(), value.encode()) for name, value in given.items() if value], "scheme": "http",
            "http_version": "1.1", "server": ("127.0.0.1", 8484), "client": ("127.0.0.1", 1),
        }  # fmt: skip
        await self.app(scope, receive, send)
        if "set-cookie" in answer.headers:
            self.cookie = answer.headers["set-cookie"].partition(";")[0]
        return answer
