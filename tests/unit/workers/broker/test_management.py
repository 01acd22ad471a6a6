"""The management API stumbles now and then; what it says then is not taken for its last word."""

import http.server
import json
import threading
from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from messages.errors import BrokerAway, Misconfigured, PmpError
from workers.broker import management
from workers.broker.management import Management


@contextmanager
def answering(*statuses: int, body: bytes = b"{}", missing_bytes: int = 0) -> Iterator[str]:
    """An API that answers each request with the next status, and the last one for ever."""
    left = list(statuses)

    class Api(http.server.BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            self.send_response(left.pop(0) if len(left) > 1 else left[0])
            self.send_header("Content-Length", str(len(body) + missing_bytes))
            self.end_headers()
            self.wfile.write(body)

        def log_message(self, *_: object) -> None:
            """Nothing is said."""

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Api) as server:
        thread = threading.Thread(target=server.serve_forever, kwargs={"poll_interval": 0.01})
        thread.start()
        yield f"http://guest:guest@127.0.0.1:{server.server_port}"
        server.shutdown()
        thread.join()


@pytest.fixture(autouse=True)
def _no_pauses(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(management, "FIRST_PAUSE_SECONDS", 0.0)


async def test_a_stumble_is_asked_again() -> None:
    """RabbitMQ 4 answers so for several seconds after its start."""
    with answering(500, 503, 500, 500, 500, 500, 200) as url:
        assert await Management(url, "/").ask("GET", "queues") == b"{}"


async def test_an_api_that_stays_broken_is_away() -> None:
    with answering(500) as url, pytest.raises(BrokerAway, match="500"):
        await Management(url, "/").ask("GET", "queues")


@pytest.mark.parametrize(
    ("status", "response", "expected"),
    [
        (400, {"error": "bad_request", "reason": "Validation failed\n"}, "Validation failed$"),
        (400, {"reason": ["invalid_regexp", "a" * 3000, "pattern_too_long"]}, "invalid_regexp.{,500}pattern_too_long"),
        (400, {"reason": {"unknown_key": "color"}}, "unknown_key.*color"),
        (400, {"error": "bad_request"}, "bad_request"),
        (400, "not an error response", "no reason given"),
        (401, {"reason": "Not administrator user"}, "Not administrator user"),
        (404, {"reason": "vhost_not_found"}, "vhost_not_found"),
        (500, {"reason": ["timeout"]}, "timeout"),
    ],
)
async def test_an_error_shows_the_reason_in_any_form(status, response, expected) -> None:
    with answering(status, body=json.dumps(response).encode()) as url, pytest.raises(PmpError, match=expected):
        await Management(url, "/").ask("GET", "queues")


async def test_a_response_that_is_cut_off_is_no_wrong_setting() -> None:
    with answering(200, body=b'{"rabbitmq_', missing_bytes=900) as url, pytest.raises(BrokerAway):
        await Management(url, "/").version()


async def test_a_complete_response_of_another_server_is_a_wrong_setting() -> None:
    with answering(200, body=b"<html></html>") as url, pytest.raises(Misconfigured, match="has another format"):
        await Management(url, "/").version()


@pytest.mark.parametrize("page", [b"<html>No server is available.</html>", b'{"message": "Unavailable"}', b""])
async def test_the_error_page_of_a_load_balancer_says_nothing_about_alarms(page) -> None:
    with answering(503, body=page) as url, pytest.raises(BrokerAway, match="503"):
        await Management(url, "/").alarms()


async def test_alarms_come_with_the_status_of_an_error() -> None:
    body = b'{"status":"failed","alarms":[{"node":"rabbit@mq","resource":"disk"}]}'
    with answering(503, body=body) as url:
        assert [alarm.resource for alarm in await Management(url, "/").alarms()] == ["disk"]
