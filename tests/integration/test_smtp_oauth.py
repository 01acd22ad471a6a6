"""The login with OAuth 2 client credentials, against a token server and a mail server on this machine."""

import asyncio
import json
from dataclasses import dataclass, field
from urllib.parse import parse_qsl

import pytest

from messages.errors import Misconfigured
from notifier.transport import Accepted, ServerMisconfigured, Temporary
from tests.helpers.mail_sink import MailSink, certificate, example_mail
from workers.factory import build_transport
from workers.settings import load_settings
from workers.settings.descriptions import describe_settings

SECRET, SCOPE = "made up&secret=~", "https://outlook.office365.com/.default"
CLIENT = {
    "transport": "smtp", "smtp_username": "pmp@example.org", "smtp_oauth_client_id": "pmp",
    "smtp_oauth_client_secret": SECRET, "smtp_oauth_scope": SCOPE, "smtp_oauth_token_url": "https://127.0.0.1/token",
}  # fmt: skip


@dataclass
class TokenServer:
    sink: MailSink
    forms: list = field(default_factory=list)
    expires_in: object = 3599
    answer: tuple | None = None
    missing_bytes: int = 0

    async def serve(self, reader, writer):
        head = (await reader.readuntil(b"\r\n\r\n")).decode().lower()
        form = await reader.readexactly(int(head.split("content-length:")[1].split()[0]))
        self.forms.append(dict(parse_qsl(form.decode())))
        token = f"token-{len(self.forms)}"
        self.sink.tokens = {token}
        status, body = self.answer or (
            200,
            {"token_type": "Bearer", "expires_in": self.expires_in, "access_token": token},
        )
        text = json.dumps(body)
        length = len(text) + self.missing_bytes
        writer.write(f"HTTP/1.1 {status} X\r\nContent-Length: {length}\r\nConnection: close\r\n\r\n{text}".encode())
        writer.close()
        await writer.wait_closed()


@pytest.fixture
async def servers(tmp_path):
    ca_file, context = certificate(tmp_path)
    async with MailSink(tls_context=context, tokens=set()) as sink:
        tokens = TokenServer(sink)
        async with await asyncio.start_server(tokens.serve, sink.host, 0, ssl=context) as server:
            url = f"https://127.0.0.1:{server.sockets[0].getsockname()[1]}/tenant/oauth2/v2.0/token"
            settings = load_settings(
                **CLIENT | {"smtp_oauth_token_url": url}, smtp_host=sink.host, smtp_port=sink.port, smtp_tls="starttls",
                smtp_ca_file=ca_file,
            )  # fmt: skip
            async with build_transport(settings) as transport:
                yield tokens, transport


async def nothing():
    pass


async def test_connections_share_a_token_until_the_mail_server_refuses_it(servers):
    tokens, transport = servers
    results = await asyncio.gather(*(transport.send(example_mail(), nothing) for _ in range(3)))
    assert [type(one) for one in results] == [Accepted] * 3
    assert tokens.forms == [
        {"grant_type": "client_credentials", "client_id": "pmp", "client_secret": SECRET, "scope": SCOPE}
    ]
    tokens.sink.tokens = set()
    assert isinstance(await transport.probe(), ServerMisconfigured)
    assert await transport.probe() is None


async def test_a_token_that_is_cut_off_is_requested_again_later(servers):
    tokens, transport = servers
    tokens.missing_bytes = 900
    assert await transport.probe() == Temporary(None, "the token server cannot be reached")


async def test_an_expired_token_is_not_used(servers):
    tokens, transport = servers
    tokens.expires_in = "0"
    assert [await transport.probe(), await transport.probe(), len(tokens.forms)] == [None, None, 2]


@pytest.mark.long
@pytest.mark.parametrize(
    ("answer", "result"),
    [
        (
            (401, {"error": "invalid_client", "error_description": SECRET}),
            ServerMisconfigured("the token server responded with status 401 invalid_client"),
        ),
        ((200, []), ServerMisconfigured("the token server's response does not contain an access token")),
        ((503, "later"), Temporary(None, "the token server responded with status 503")),
    ],
)
async def test_without_a_token_no_mail_is_refused(servers, answer, result):
    tokens, transport = servers
    tokens.answer = answer
    assert [await transport.send(example_mail(), nothing) for _ in range(2)] == [result] * 2
    assert len(tokens.forms) == 1


@pytest.mark.parametrize(
    ("wrong", "named"),
    [
        ({"smtp_oauth_token_url": "http://login.example.org/token"}, "verified TLS"),
        ({"smtp_oauth_token_url": "login.example.org"}, "https://"),
        ({"smtp_oauth_client_id": ""}, "smtp_oauth_client_id"),
        ({"smtp_username": ""}, "smtp_username"),
        ({"smtp_password": "both"}, "smtp_password"),
    ],
)
def test_wrong_settings_are_named(wrong, named):
    with pytest.raises(Misconfigured, match=named):
        build_transport(load_settings(**CLIENT | wrong))


def test_the_secret_is_not_shown():
    assert SECRET not in repr(describe_settings(load_settings(**CLIENT)))
