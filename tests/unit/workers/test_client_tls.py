"""Every client trusts the same certificates on every Python, and says why it refuses one."""

import asyncio
import ssl
import subprocess
from contextlib import suppress
from io import BytesIO

import pytest
from yarl import URL

from frontends.cli.program_staff.drug_downloads import download
from messages.errors import PmpError
from messages.tls import ClientTls, client_context, explain_certificate_error, shared_client_context
from notifier.oauth import NoToken, OAuthClient, TokenCache
from notifier.smtp import SmtpSettings, SmtpTransport
from workers.broker.connection import _build_tls_context, open_connection
from workers.broker.management import Management
from workers.factory import open_store
from workers.settings import load_settings
from workers.settings.verified_tls import postgres_tls

# PostgreSQL's manual makes a root without keyUsage, and a server certificate without any extension.
MANUAL = (
    "req -new -nodes -out root.csr -keyout root.key -subj /CN=root.example.org",
    "x509 -req -in root.csr -days 2 -extfile root.cnf -signkey root.key -out root.crt",
    "req -new -nodes -out server.csr -keyout server.key -subj /CN=localhost",
    "x509 -req -in server.csr -days 2 -CA root.crt -CAkey root.key -CAcreateserial -out server.crt",
)


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    folder = tmp_path_factory.mktemp("certificates")
    (folder / "root.cnf").write_text("basicConstraints = critical,CA:true\n")
    for command in MANUAL:
        subprocess.run(["openssl", *command.split()], cwd=folder, check=True, capture_output=True)
    return folder


async def postgres(place):
    async with open_store(load_settings(store=f"postgresql://pmp@{place}/pmp?sslmode=verify-full")):
        pass


async def broker(place):
    await open_connection(f"amqps://{place}/", name="test")


async def management(place):
    await Management(f"https://{place}", "/").version()


async def mail(place):
    host, port = place.split(":")
    async with SmtpTransport(SmtpSettings(host=host, port=int(port), tls="tls")) as transport:
        return await transport.probe()


async def token(place):
    await TokenCache(OAuthClient(f"https://{place}/token", "pmp", "made-up", ""), None, 10).get()


async def directory(place):
    await asyncio.to_thread(download, f"https://{place}/ndctext.zip", BytesIO(), exempt=(), quiet=True)


@pytest.mark.long
@pytest.mark.parametrize("client", [postgres, broker, management, mail, token, directory])
async def test_a_client_trusts_what_psql_trusts_and_names_the_cause(client, folder, monkeypatch):
    context, handshakes = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER), asyncio.Queue()
    context.load_cert_chain(folder / "server.crt", folder / "server.key")
    context.set_alpn_protocols(["postgresql"])
    monkeypatch.setenv("no_proxy", "*")

    async def hang_up(reader, writer):
        with suppress(OSError):
            if client is postgres:
                await reader.readexactly(8)
                writer.write(b"S")
                await writer.start_tls(context)
            handshakes.put_nowait(writer.get_extra_info("ssl_object").selected_alpn_protocol())
        writer.close()

    async def said(host):
        try:
            return repr(await client(f"{host}:{server.sockets[0].getsockname()[1]}"))
        except (PmpError, NoToken) as error:
            return f"{error} {vars(error)}"

    async with await asyncio.start_server(hang_up, "127.0.0.1", ssl=None if client is postgres else context) as server:
        assert "unable to get local issuer" in await said("localhost")
        monkeypatch.setenv("SSL_CERT_FILE", str(folder / "root.crt"))
        assert "certificate" not in await said("localhost")
        assert await asyncio.wait_for(handshakes.get(), 30) == ("postgresql" if client is postgres else None)
        assert "IP address mismatch" in await said("127.0.0.1")


def test_the_flags_do_not_depend_on_the_python():
    flags = client_context().verify_flags
    assert (ssl.VERIFY_X509_STRICT in flags, ssl.VERIFY_X509_PARTIAL_CHAIN in flags) == (False, True)


@pytest.mark.parametrize("has_certificate", [False, True])
def test_connections_share_a_context_until_one_of_its_files_changes(folder, tmp_path, has_certificate):
    authority, certificate, key = files = [tmp_path / name for name in ("root.crt", "server.crt", "server.key")]
    for file in files:
        file.write_bytes((folder / file.name).read_bytes())
    amqp_url = f"amqps://broker/?cafile={authority}"
    store_url = f"postgresql://database/pmp?sslrootcert={authority}"
    if has_certificate:
        amqp_url += f"&certfile={certificate}&keyfile={key}"
        store_url += f"&sslcert={certificate}&sslkey={key}"

    def get_contexts():
        return {_build_tls_context(URL(amqp_url)), postgres_tls(store_url, ())}

    for file in files if has_certificate else [authority]:
        contexts = get_contexts()
        assert get_contexts() == contexts
        file.write_text(file.read_text() + "\n")
        assert get_contexts().isdisjoint(contexts)


def test_the_options_of_one_connection_do_not_change_the_context_of_another(folder):
    authority = str(folder / "root.crt")
    amqp_url = f"amqps://broker/?cafile={authority}"
    store_url = f"postgresql://database/pmp?sslrootcert={authority}"
    ordinary = {
        shared_client_context(ClientTls(ca_file=authority)),
        SmtpTransport(SmtpSettings("mail", 587, tls="starttls", ca_file=authority))._load_context(),
        _build_tls_context(URL(amqp_url)),
        postgres_tls(store_url, ()),
    }
    assert _build_tls_context(URL(f"{amqp_url}&no_verify_ssl=1")).verify_mode == ssl.CERT_NONE
    assert postgres_tls(f"{store_url}&ssl_min_protocol_version=TLSv1.3", ()).minimum_version == ssl.TLSVersion.TLSv1_3
    assert [context.verify_mode for context in ordinary] == 4 * [ssl.CERT_REQUIRED]
    assert ssl.TLSVersion.TLSv1_3 not in [context.minimum_version for context in ordinary]


@pytest.mark.timeout(10)
def test_an_error_that_is_its_own_cause_is_no_fault_of_a_certificate():
    error = ConnectionResetError()
    error.__cause__ = error
    assert explain_certificate_error(error) is None
