"""The units of work that ``bench.memory`` repeats. Each has new IDs, names or addresses, and fails unless it has its effect."""

import ssl
from collections.abc import AsyncIterator, Iterator, Mapping
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from datetime import date
from itertools import count
from pathlib import Path
from typing import Final

import asyncssh
import httpx2

from bench import state
from bench.histories import DOCTORS
from bench.installation import GATEWAYS, PASSWORD, SESSIONS, Installation
from bench.load import RECORD_KIND, file_body, record_body
from messages.envelope import JSON
from store.engines.postgres import PostgresStore
from tests.helpers.databases import rows
from tests.helpers.mail_sink import MailSink
from tests.helpers.site import example_ticket, until
from tests.helpers.tcp_proxy import TcpProxy
from tests.portal.reader import Reader
from workers.client import Publisher
from workers.factory import now

PEOPLE: Final = 100
_GATEWAY: Final = GATEWAYS[0]
"""A broker user whose password is its name."""
_FILE_RECORDS = 20
_ANSWER_SECONDS = 120
_TLS_CONTEXT = ssl.create_default_context()
"""Each client would otherwise load the certificates again."""


@dataclass(slots=True)
class Work:
    """The clients of a running site. ``line`` carries the processes' connections to RabbitMQ."""

    site: Installation
    publisher: Publisher
    line: TcpProxy
    mail_server: MailSink
    ports: Mapping[str, int]
    host_key: Path
    _numbers: Iterator[int] = field(default_factory=count)

    async def send_record(self) -> None:
        """Send a record over HTTP, and wait for the reply. Every tenth one is malformed."""
        number = next(self._numbers)
        is_valid = number % 10 != 0
        async with self._connect("entrance") as client:
            response = await client.post(
                f"/messages/{RECORD_KIND}",
                content=record_body(number, now().date()) if is_valid else b"{}",
                headers={"Content-Type": JSON, "Idempotency-Key": f"record-{number}"},
                auth=(_GATEWAY, _GATEWAY),
            )
        assert response.is_success if is_valid else response.is_client_error, response.text

    async def cause_email(self) -> None:
        """Open a ticket from a new address, and wait until the mail server has the confirmation."""
        number = next(self._numbers)
        address = f"requester-{number}@example.org"
        await self.publisher.publish(example_ticket(f"T{number}").model_copy(update={"requester_email": address}))
        await until(lambda: any(mail.recipient == address for mail in self.mail_server.mails), "the email arrives")
        self.mail_server.mails.clear()

    async def sign_in_and_out(self) -> None:
        """Sign in to the portal, and sign out."""
        async with self._signed_in() as browser:
            await browser.press("Sign out")

    async def abandon_session(self) -> None:
        """Sign in, read a patient report, and close the browser."""
        patient = state.person(next(self._numbers) % PEOPLE)
        search = {
            "First name": patient.first_name,
            "Last name": patient.last_name,
            "Date of birth": date.fromisoformat(patient.born_on),
            "This is a current patient": True,
        }
        async with self._signed_in() as browser:
            await browser.open("/search")
            await browser.press("Search", search)
            assert "National Drug Code" in browser.text, browser.text  # Only a report explains this term.

    async def upload_file(self) -> None:
        """Upload a file in a new SFTP session, and wait until the workers have stored it."""
        number = next(self._numbers)
        host_keys = [
            key.convert_to_public()
            for key in asyncssh.read_private_key_list(self.host_key, unsafe_skip_rsa_key_validation=True)
        ]
        connecting = asyncssh.connect(
            "127.0.0.1", self.ports["sftp"], username=_GATEWAY, password=_GATEWAY, known_hosts=(host_keys, [], []),
            config=None, client_keys=None, agent_path=None,
        )  # fmt: skip
        async with connecting as ssh, ssh.start_sftp_client() as sftp, sftp.open(f"CT/{number}.dat", "wb") as file:
            await file.write(file_body(number, _FILE_RECORDS, now()))
        await self.site.until(f"SELECT count(*) FROM submissions WHERE file_name = '{number}.dat'")

    async def reconnect(self) -> None:
        """Cut every connection to RabbitMQ, PostgreSQL and the mail server. Then make each process use them again."""
        self.line.cut_all()
        self.mail_server.hang_up_all()
        if isinstance(self.site.store, PostgresStore):
            await rows(self.site.store, f"SELECT pg_terminate_backend(pid) FROM ({SESSIONS}) AS sessions")
        for use_connections in (self.cause_email, self.send_record, self.sign_in_and_out, self.upload_file):
            await use_connections()

    async def finish(self) -> None:
        """Wait until the background work is done."""
        await self.site.until_projected()
        await self.site.until("SELECT NOT EXISTS (SELECT 1 FROM outbox WHERE state IN ('claimed', 'handed_over'))")

    def _connect(self, server: str) -> httpx2.AsyncClient:
        return httpx2.AsyncClient(
            base_url=f"http://127.0.0.1:{self.ports[server]}",
            headers={"sec-fetch-site": "same-origin"},
            follow_redirects=True,
            timeout=_ANSWER_SECONDS,
            trust_env=False,
            verify=_TLS_CONTEXT,
        )

    @asynccontextmanager
    async def _signed_in(self) -> AsyncIterator[Reader]:
        address = f"d{next(self._numbers) % DOCTORS}@example.org"
        async with self._connect("portal") as client:
            browser = await Reader(client).open("/sign-in")
            await browser.press("Sign in", {"Email address": address, "Password": PASSWORD})
            assert "Sign out" in browser.page.text, browser.text
            yield browser
