"""`make audit` passes only after it has seen advisories. The real pip-audit asks a local mock of OSV's service."""

import json
import re
import shlex
import subprocess
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer

import pytest

from tests.helpers.repository import ROOT, committed

pytestmark = pytest.mark.long

KNOWN = "jinja2==2.10"
LOCKED = {pin for lock in committed("*.lock") for pin in re.findall(r"^\w\S*", lock.read_text(), re.MULTILINE)}
WINDOWS_ONLY = next(pin for pin in LOCKED if pin.startswith("pywin32=="))


def audit(*, vulnerable=(), unavailable=()):
    """Run the command of `make audit`. Return its result, and the versions that it asked about."""
    asked = set()

    class Advisories(BaseHTTPRequestHandler):
        def do_POST(self):
            query = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
            asked.add(pin := f"{query['package']['name']}=={query['version']}")
            affected = {"package": query["package"], "ranges": [{"type": "ECOSYSTEM", "events": [{"fixed": "999"}]}]}
            body = {"vulns": [{"id": "MADE-UP-1", "affected": [affected]}]} if pin in vulnerable else {}
            self.send_response(503 if pin in unavailable else 200)
            self.end_headers()
            self.wfile.write(json.dumps(body).encode())

    with HTTPServer(("127.0.0.1", 0), Advisories) as server:
        options = f"ARGS=--vulnerability-service osv --osv-url http://127.0.0.1:{server.server_port}"
        plan = subprocess.check_output(["make", "--dry-run", "audit", options], cwd=ROOT, text=True)
        [command] = [line for line in plan.splitlines() if "audit.py" in line]
        threading.Thread(target=server.serve_forever).start()
        try:
            return subprocess.run(shlex.split(command), cwd=ROOT, capture_output=True, text=True, check=False), asked
        finally:
            server.shutdown()


def test_it_passes_after_asking_about_every_locked_version():
    result, asked = audit(vulnerable=[KNOWN])
    assert result.returncode == 0, result.stderr
    assert asked == LOCKED | {KNOWN}


def test_it_names_an_advisory_and_its_fix_even_for_another_platform():
    result, _ = audit(vulnerable=[KNOWN, WINDOWS_ONLY])
    assert result.returncode == 1
    assert f"{WINDOWS_ONLY.replace('==', ' ')}: MADE-UP-1, fixed in 999" in result.stdout


@pytest.mark.parametrize(
    ("service", "cause"),
    [
        pytest.param({}, "known to be vulnerable", id="no advisories"),
        pytest.param({"unavailable": [KNOWN]}, "got no data", id="unavailable"),
        pytest.param({"vulnerable": [KNOWN], "unavailable": [WINDOWS_ONLY]}, "got no data", id="interrupted"),
    ],
)
def test_it_fails_without_data(service, cause):
    result, _ = audit(**service)
    assert (result.returncode, result.stdout) == (2, "")
    assert cause in result.stderr
