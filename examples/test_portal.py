"""Test a portal against a real site in its own CI. Copy this file, put `pmp` on the PATH, and run it with pytest.

It uses only the `pmp` command and the HTTP API. Replace the calls of ``site.send`` with those of your portal.
"""

import base64
import hashlib
import json
import os
import re
import shutil
import subprocess
import time
import uuid
from collections.abc import Iterator
from datetime import UTC, date, datetime, timedelta
from pathlib import Path
from typing import Any
from urllib.error import HTTPError
from urllib.request import ProxyHandler, Request, build_opener

import pytest

PMP = shutil.which("pmp") or "pmp"
# The shell's settings could name a real database or broker. The empty variable skips Docker, which would keep a volume.
ENVIRONMENT = {name: value for name, value in os.environ.items() if not name.startswith("PMP_")}
ENVIRONMENT["PMP_PRIVATE_RABBITMQ"] = os.environ.get("PMP_PRIVATE_RABBITMQ", "")
ENVIRONMENT["PMP_PROGRAMME__TICKET_EMAIL_SECONDS"] = "1"  # A server collects a ticket's updates for ten minutes.
HTTP = build_opener(ProxyHandler({}))  # A proxy could not reach the site.
TIMEOUT_SECONDS = 60


class Site:
    """A running local development site."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        lines = (folder / ".local/env").read_text().splitlines()
        self.variables = dict(line.split("=", 1) for line in lines if not line.startswith("#"))

    def send(self, message_type: str, **fields: Any) -> dict[str, Any]:
        """Post a message, and return the reply, which must accept it."""
        login = f"{self.variables['RABBITMQ_USER']}:{self.variables['RABBITMQ_PASSWORD']}"
        headers = {
            "Authorization": f"Basic {base64.b64encode(login.encode()).decode()}",
            "Content-Type": "application/json",
            "Idempotency-Key": str(uuid.uuid4()),
            "Prefer": f"wait={TIMEOUT_SECONDS}",
        }
        url = f"{self.variables['ENTRANCE_URL']}/messages/{message_type}"
        try:
            with HTTP.open(Request(url, json.dumps(fields).encode(), headers)) as response:
                reply = json.load(response)
        except HTTPError as error:
            pytest.fail(error.read().decode())
        assert reply["status"] == "accepted", reply
        return reply

    def run(self, *arguments: str) -> Any:
        """Run a `pmp` command, and return its JSON output."""
        return json.loads(subprocess.check_output([PMP, *arguments, "--json"], cwd=self.folder, env=ENVIRONMENT))  # noqa: S603

    def wait_for_email(self, template: str, address: str) -> str:
        """Return the text of an email, once the site has written it."""
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while time.monotonic() < deadline:
            if emails := self.run("mail", "list", "--template", template, "--to", address):
                return self.run("mail", "show", emails[-1]["id"])["text"]
        raise TimeoutError(f"{address} did not get the email {template}.")


@pytest.fixture(scope="session")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    """Run a site in a temporary folder. It finds free ports, so several can run at once."""
    folder = tmp_path_factory.mktemp("pmp")
    command = [PMP, "up", "--no-samples"]
    with subprocess.Popen(command, cwd=folder, env=ENVIRONMENT, stdout=subprocess.PIPE, text=True) as process:  # noqa: S603
        try:
            assert any(line.startswith("Ready.") for line in process.stdout), "The site did not start."
            yield Site(folder)
        finally:
            process.terminate()
            process.communicate(timeout=TIMEOUT_SECONDS)


def test_an_approved_applicant_is_reminded_of_the_password(site: Site) -> None:
    """Follow the steps in docs/publishing/registration.md, and then look ahead to the password's last days."""
    address, password = "robin@example.org", "Plain-Secret-99!"
    now = datetime.now(UTC).isoformat()
    applicant = {
        "first_name": "Robin",
        "last_name": "Example",
        "date_of_birth": "1980-01-31",
        "phone": "860-555-0123",
        "employer_name": "Elm Street Pharmacy",
        "employer_address": "12 Elm Street, Hartford",
        "license_number": "PCT.0012345",
    }
    form = {"email": address, "password": password, "role": "Pharmacist", "applicant": applicant}
    consent = {"terms_version": "2026-01", "agreed_at": now}
    site.send("registration.submitted", registration_id="REG-1", consent=consent, **form)
    link = re.search(r"/verify/REG-1#([\w-]+)", site.wait_for_email("registration.received", address))
    site.send("registration.email_verified", registration_id="REG-1", token=link[1])

    administrator = "administrators@example.org"
    for document in ("photo_id", "identity_form"):
        ids = {"registration_id": "REG-1", "document_id": document}
        scan = {"media_type": "image/jpeg", "size_bytes": 1000, "sha256": "0" * 64, "location": f"{document}.jpg"}
        site.send("registration.document_received", document=document, received_at=now, **ids, **scan)
        site.send("approval.document_judged", administrator=administrator, verdict="accepted", **ids)
    site.send(
        "approval.administrator_decided", registration_id="REG-1", administrator=administrator, decision="approve"
    )
    assert "Robin" in site.wait_for_email("registration.approved", address)

    session = hashlib.sha256(os.urandom(32)).hexdigest()
    account = site.send("account.login_attempted", address=address, password=password, session=session)["result"]
    day = date.fromisoformat(account["password_expires_on"]) - timedelta(days=3)
    preview = site.run("sweep", "password_expiry", "--dry-run", "--show", "--on", day.isoformat(), "--to", address)
    (reminder,) = preview["emails"]
    assert reminder["notice"] == "account.password_expiring"
    assert "Robin" in reminder["text"]


def test_a_requester_is_told_of_a_response(site: Site) -> None:
    """Wait for each update's email before the next update, or they may be combined into the email ``ticket.steps``."""
    address = "kim@example.org"
    request = {"requester_name": "Kim Park", "subject": "Cannot sign in", "description": "The page stays empty."}
    ticket = site.send("ticket.opened", ticket_id="T-1", category="low", requester_email=address, **request)["result"]
    site.send("ticket.answered", ticket_id="T-1", actor="administrators@example.org", answer="Please try again.")
    assert ticket["number"] in site.wait_for_email("ticket.answered", address)
