"""A stand-in for Docker's engine on loopback, for the real client libraries. It follows the Docker Engine API, v1.47."""

import json
import re
import threading
from contextlib import ExitStack, contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qsl, unquote, urlsplit


class Engine:
    """Holds images, containers and volumes.

    ``program`` gets the create request of a container that starts, and returns a context manager that runs its server.
    ``fault`` is pull, pull_stream, create, start, exit, silence or remove.
    """

    def __init__(self, program):
        self.program = program
        self.fault = ""
        self.address = ""
        self.pulled, self.created = [], []
        self.containers, self.running = {}, {}
        self.volumes = set()

    def answer(self, method, path, query, body):
        """Return the status and the body of the answer."""
        match method, *path.strip("/").split("/"):
            case "GET", "_ping":
                return 200, "OK"
            case "GET", "version":
                return 200, {"ApiVersion": "1.47", "MinAPIVersion": "1.24", "Version": "27.5.1"}
            case _, "images", *rest:
                return self._image(rest, query)
            case "POST", "containers", "create":
                return self._create(query["name"], body)
            case _, "containers", name, *action:
                return self._container(method, name, action) if name in self.containers else _no("container")
            case "GET", "volumes":
                return 200, {"Volumes": [{"Name": name} for name in self.volumes], "Warnings": None}
            case "DELETE", "volumes", name if name in self.volumes:
                self.volumes.remove(name)
                return 204, None
        return _no("page")

    def _image(self, rest, query):
        if rest != ["create"]:
            return (200, {"Id": "sha256:1"}) if "/".join(rest[:-1]) in self.pulled else _no("image")
        if self.fault == "pull":
            return 500, {"message": "toomanyrequests: You have reached your pull rate limit.\nTry later."}
        if self.fault == "pull_stream":
            return 200, {"error": "unexpected EOF"}
        self.pulled.append(f"{query['fromImage']}:{query['tag']}")
        return 200, {"status": "Downloaded newer image"}

    def _create(self, name, body):
        if self.fault == "create":
            return 500, {"message": "no space left on device"}
        if name in self.containers:
            return 409, {"message": "Conflict. The container name is already in use"}
        self.created.append(body)
        self.containers[name] = body
        self.volumes |= {bind.partition(":")[0] for bind in body["HostConfig"].get("Binds") or ()}
        return 201, {"Id": name, "Warnings": []}

    def _container(self, method, name, action):
        if action == ["json"]:
            status = "running" if name in self.running else "exited"
            return 200, {"Id": name, "Name": f"/{name}", "State": {"Status": status}}
        if action == ["start"]:
            if self.fault == "start":
                return 500, {"message": "port is already allocated"}
            if self.fault != "exit":
                self.running[name] = ExitStack()
            if self.fault not in {"exit", "silence"}:
                self.running[name].enter_context(self.program(self.containers[name]))
            return 204, None
        self.running.pop(name, ExitStack()).close()
        if method == "DELETE":
            if self.fault == "remove":
                return 500, {"message": "device or resource busy"}
            del self.containers[name]
        return (200, {"StatusCode": 137}) if action == ["wait"] else (204, None)


def _no(what):
    return 404, {"message": f"No such {what}"}


def host_port(request, inside):
    """Return the port on this machine that a create request asks for."""
    return int(request["HostConfig"]["PortBindings"][f"{inside}/tcp"][0]["HostPort"])


@contextmanager
def serving(server):
    """Run a server of ``socketserver`` in a thread while the block runs."""
    with server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        try:
            yield server
        finally:
            server.shutdown()


@contextmanager
def docker_engine(program):
    """Provide an engine while the block runs. Its ``address`` is the value for DOCKER_HOST."""
    engine = Engine(program)

    class Handler(BaseHTTPRequestHandler):
        def answer(self):
            url, sent = urlsplit(self.path), self.rfile.read(int(self.headers.get("Content-Length", 0)))
            path = re.sub(r"^/v[\d.]+", "", unquote(url.path))
            status, body = engine.answer(self.command, path, dict(parse_qsl(url.query)), json.loads(sent or "null"))
            self.send_response(status)
            self.end_headers()
            if body is not None:
                self.wfile.write(json.dumps(body).encode())

        do_GET = do_POST = do_DELETE = answer  # noqa: N815 - names of the base class

        def log_message(self, *_):
            pass

    with serving(ThreadingHTTPServer(("127.0.0.1", 0), Handler)) as server:
        engine.address = f"tcp://127.0.0.1:{server.server_port}"
        try:
            yield engine
        finally:
            for running in engine.running.values():
                running.close()
