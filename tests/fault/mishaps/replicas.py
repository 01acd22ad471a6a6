"""A node joins the cluster, and nobody gives it replicas. One broker runs, so a proxy adds the node to what its API says."""

import asyncio
import json
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import urlsplit

import httpx2

from tests.fault.mishaps.stage import Alert, Mishap, running
from tests.helpers.journal import declare_journal
from tests.helpers.servers import wait_until
from workers.broker.management import parse_vhost

_NEW_NODE = "rabbit@new"


def _as_in_the_cluster(path, answer, kept):
    if path == "/api/nodes" and kept.get("has_joined"):
        answer.append(answer[0] | {"name": _NEW_NODE})
    if path.startswith("/api/queues/") and kept.get("has_replicas"):
        for queue in answer if isinstance(answer, list) else answer.get("items", [answer]):
            queue["members"] = [*queue.get("members", ()), _NEW_NODE]
    return answer


async def _with_a_journal_and_the_api(stage):
    await declare_journal(stage.site)
    api = stage.stack.enter_context(httpx2.Client(base_url=stage.broker.management_url, timeout=60))

    class Proxy(BaseHTTPRequestHandler):
        def do_GET(self):
            real = api.get(self.path)
            body = json.dumps(_as_in_the_cluster(urlsplit(self.path).path, real.json(), stage.kept)).encode()
            self.send_response(real.status_code)
            self.send_header("Content-Type", "application/json")
            self.end_headers()
            self.wfile.write(body)

        def log_message(self, *_):
            pass

    def is_listed():
        queues = api.get(f"/api/queues/{parse_vhost(stage.site.amqp_url)}").json()
        return all(queue.get("members") and "messages" in queue for queue in queues if queue["durable"])

    await asyncio.to_thread(wait_until, is_listed, "the API knows the queues", seconds=60)
    server = stage.stack.enter_context(ThreadingHTTPServer(("127.0.0.1", 0), Proxy))
    threading.Thread(target=server.serve_forever, daemon=True).start()
    stage.stack.callback(server.shutdown)
    login = urlsplit(stage.broker.management_url).netloc.rpartition("@")[0]
    stage.site.more["PMP_MANAGEMENT_URL"] = f"http://{login}@127.0.0.1:{server.server_port}"
    await running(stage)


def _now(fact):
    async def act(stage):
        stage.kept[fact] = True

    return act


MISHAPS = (
    Mishap(
        "a node joins, and gets no replicas",
        _now("has_joined"),
        Alert("replicas_missing", "cluster of 2 nodes.*pmp.journal"),
        repair=_now("has_replicas"),
        before=_with_a_journal_and_the_api,
    ),
)
