"""On a new `make up` site, the quickstart, the Python client's page and the sample messages work as they are written."""

import base64
import json
import os
import re
import shutil
import signal
import subprocess
import sys
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from unittest.mock import patch

import pytest

from client.pmp_client import Rejected, SyncPublisher
from frontends.local.site_file import forget_site_variables
from messages.envelope import JSON
from messages.list import ListedTicket
from messages.sealing_key import SealingKey
from notifier.folder import read_folder
from tests.helpers.clock import find_zone_at_noon
from tests.helpers.repository import ROOT
from tests.helpers.servers import wait_until
from tests.helpers.site import example_ticket
from tests.integration.local_site import END_SECONDS, environment, running
from workers.client import Publisher
from workers.factory import now

REGISTRATION_PAGE = ROOT / "docs/publishing/registration.md"
STORY = (
    "registration.submitted",
    "registration.email_verified",
    "registration.document_received",
    "approval.document_judged",
    "approval.administrator_decided",
    "account.login_attempted",
)


@dataclass(frozen=True, slots=True)
class LocalSite:
    folder: Path
    variables: Mapping[str, str]
    time_zone: str

    def wait_for_mail(self, template: str, address: str) -> str:
        """Return the text of an email, once it is in the mail folder."""

        def find_texts() -> list[str]:
            mails = read_folder(self.folder / ".local/mail")
            return [mail.text for mail in mails if (mail.notice, mail.to) == (template, address)]

        wait_until(lambda: bool(find_texts()), f"{template} is sent to {address}")
        return find_texts()[0]


@pytest.fixture(scope="module")
def local_site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LocalSite]:
    folder = tmp_path_factory.mktemp("quickstart")
    (folder / ".venv").symlink_to(sys.prefix)
    for name in ("client", "examples", "messages"):
        (folder / name).symlink_to(ROOT / name)
    time_zone = find_zone_at_noon()  # The pages' dates would be off after midnight.
    no_docker = f"unix://{folder}/none"  # Docker would leave a volume.
    with running(folder, DOCKER_HOST=no_docker, PMP_PROGRAMME__TIME_ZONE=time_zone) as (process, variables):
        yield LocalSite(folder, variables, time_zone)
        process.send_signal(signal.SIGINT)
        process.wait(END_SECONDS)


def find_blocks(page: Path, language: str) -> list[str]:
    return re.findall(rf"^```{language}\n(.*?)^```", page.read_text("utf-8"), re.DOTALL | re.MULTILINE)


def run_page(page: Path, site: LocalSite) -> None:
    """Run all ``sh`` blocks in one shell, and find each line of the ``text`` blocks in the output. … stands for anything."""
    done = subprocess.run(
        ["sh", "-ec", "".join(find_blocks(page, "sh"))],
        capture_output=True,
        text=True,
        check=False,
        cwd=site.folder,
        env=environment(site.folder, PMP_PROGRAMME__TIME_ZONE=site.time_zone),
    )
    assert done.returncode == 0, done.stdout + done.stderr
    shown_lines = "".join(find_blocks(page, "text")).splitlines()
    assert shown_lines
    for line in shown_lines:
        assert re.search(".*".join(map(re.escape, line.split("…"))), done.stdout), (line, done.stdout)


def read_sample(message_type: str) -> dict[str, object]:
    return json.loads((ROOT / f"messages/samples/{message_type}.json").read_text("utf-8"))


@pytest.mark.server
def test_the_quickstart_runs(local_site: LocalSite) -> None:
    local_site.wait_for_mail("account.password_expiring", "pharmacist@example.org")
    local_site.wait_for_mail("review.due_digest", "prescriber@example.org")
    run_page(ROOT / "docs/quickstart.md", local_site)
    local_site.wait_for_mail("submission.status_report", "pharmacist@example.org")


@pytest.mark.server
def test_the_readme_shows_a_real_reply_and_email(local_site: LocalSite, tmp_path: Path) -> None:
    """Only the ticket's number and the date depend on the run."""
    section = (ROOT / "README.md").read_text("utf-8").partition("## A message, its reply")[2].partition("\n## ")[0]
    page = tmp_path / "page.md"
    page.write_text(section.replace("T2027-000001", "T…"), "utf-8")
    run_page(page, local_site)
    (shown_text,) = re.findall(r"^> (Thank you.* respond by)", section, re.MULTILINE)
    assert shown_text in " ".join(local_site.wait_for_mail("ticket.opened", "bo@example.org").split())


@pytest.mark.server
def test_the_python_clients_page_runs_twice(local_site: LocalSite) -> None:
    run_page(ROOT / "docs/publishing/python.md", local_site)
    run_page(ROOT / "docs/publishing/python.md", local_site)


@pytest.mark.server
def test_a_portal_reads_an_encrypted_list_page_by_page(local_site: LocalSite) -> None:
    with SyncPublisher(local_site.variables["PMP_AMQP_URL"], app_id="portal") as pmp:
        numbers = {pmp.call(example_ticket(f"paged-{number}")).number for number in range(3)}
        rows = pmp.rows(ListedTicket, "open_tickets", administrator="administrators@example.org", limit=2)
        assert numbers <= {row.number for row in rows}
        with pytest.raises(Rejected) as raised:
            pmp.call(example_ticket("paged-0"))
    assert raised.value.code == "ticket_exists"


@pytest.mark.server
async def test_the_samples_register_and_approve_a_pharmacist(local_site: LocalSite) -> None:
    """Only the sealed values are replaced. The two samples about a document are repeated for the second document."""
    variables = local_site.variables
    key = SealingKey(variables["SEALING_KEY_ID"], base64.b64decode(variables["SEALING_PUBLIC_KEY"]))
    password = {"password": "Plain-Secret-99!"}
    sent_types: list[str] = []

    async with Publisher(variables["PMP_AMQP_URL"], app_id="portal") as publisher:

        async def send(message_type: str, secrets: Mapping[str, str] | None = None, **changes: str) -> None:
            message_id = f"sample-{len(sent_types)}"
            body = read_sample(message_type) | changes
            for name, secret in (secrets or {}).items():
                body[name] = key.seal(
                    secret, sender=publisher.user, kind=message_type, message_id=message_id, sealed_at=now()
                )
            encoded = json.dumps(body).encode()
            reply = await publisher.ask_body(message_type, encoded, content_type=JSON, message_id=message_id)
            assert reply.status == "accepted", reply
            sent_types.append(message_type)

        await send("registration.submitted", password)
        mail_text = local_site.wait_for_mail("registration.received", "robin@example.org")
        (token,) = set(re.findall(r"/verify/REG-2026-000123#([\w-]+)", mail_text))
        await send("registration.email_verified", {"token": token})
        await send("registration.document_received")
        await send("registration.document_received", document_id="DOC-2", document="identity_form")
        await send("approval.document_judged")
        await send("approval.document_judged", document_id="DOC-2")
        await send("approval.administrator_decided")
        await send("account.login_attempted", password)

    local_site.wait_for_mail("registration.approved", "robin@example.org")


@pytest.mark.release
@pytest.mark.server
def test_the_example_for_a_portals_ci_runs_beside_another_site_and_in_its_shell(local_site, tmp_path):
    shutil.copy(ROOT / "examples/test_portal.py", tmp_path)
    variables = environment(tmp_path, **local_site.variables) | {"PATH": f"{sys.prefix}/bin:{os.environ['PATH']}"}
    command = [sys.executable, "-m", "pytest", "--disable-plugin-autoload", "--basetemp", "run"]
    done = subprocess.run(command, cwd=tmp_path, env=variables, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout
    assert (tmp_path / "run/pmp0/.local/pmp.db").exists()
    assert not (tmp_path / "run/pmp0/.local/env").exists(), "a site deletes this file when it stops"


@pytest.mark.release
@pytest.mark.server
@pytest.mark.parametrize("own_choice", [{}, {"PMP_AMQP_URL": "amqp://127.0.0.1/mine", "PMP_STORE": "mine.db"}])
def test_a_new_site_inherits_only_the_users_own_settings(local_site, own_choice):
    with patch.dict(os.environ, {**local_site.variables, **own_choice}, clear=True):
        forget_site_variables()
        assert {name: value for name, value in os.environ.items() if name.startswith("PMP_")} == own_choice


def test_the_registration_page_shows_the_samples() -> None:
    """The page abbreviates sealed values as "SEALED"."""
    samples = [read_sample(message_type) for message_type in STORY]
    abbreviated = [sample | dict.fromkeys(sample.keys() & {"password", "token"}, "SEALED") for sample in samples]
    assert [json.loads(block) for block in find_blocks(REGISTRATION_PAGE, "json")] == abbreviated
