"""The servers that a site brings besides RabbitMQ and PostgreSQL: SMTP, IMAP and a copy of the FDA's download."""

import shutil
import socketserver
import threading
from contextlib import contextmanager
from functools import partial
from http.server import HTTPServer, SimpleHTTPRequestHandler
from uuid import uuid4

from aiosmtpd.controller import Controller

from messages.files.syncing import write_atomically
from tests.helpers.first_history import FDA
from tests.helpers.ports import free_port


@contextmanager
def smtp_server(folder, tls_context):
    """Write the emails that arrive over STARTTLS into the folder. Provide the port."""

    class Handler:
        async def handle_DATA(self, _server, _session, envelope):  # noqa: N802 - aiosmtpd calls it
            write_atomically(folder / f"{uuid4()}.eml", envelope.content)
            return "250 OK"

    folder.mkdir()
    controller = Controller(Handler(), "127.0.0.1", free_port(), tls_context=tls_context, require_starttls=True)
    controller.start()
    try:
        yield controller.port
    finally:
        controller.stop()


@contextmanager
def drug_directory(folder):
    """Provide the URL of a small NDC directory."""
    shutil.make_archive(folder / "ndctext", "zip", FDA)
    with _serving(HTTPServer(("127.0.0.1", 0), partial(SimpleHTTPRequestHandler, directory=folder))) as port:
        yield f"http://127.0.0.1:{port}/ndctext.zip"


@contextmanager
def imap_server(emails, flags, tls_context):
    """Serve the few IMAP commands that read_imap.py uses. Both dictionaries have UIDs as keys. Provide the port."""

    class Handler(socketserver.StreamRequestHandler):
        def handle(self):
            self.wfile.write(b"* OK Ready\r\n")
            for line in self.rfile:
                tag, *command = line.split()
                self.wfile.write(_answer_imap(command, emails, flags) + tag + b" OK Done\r\n")

    server = socketserver.TCPServer(("127.0.0.1", 0), Handler)
    server.socket = tls_context.wrap_socket(server.socket, server_side=True)
    with _serving(server) as port:
        yield port


def _answer_imap(command, emails, flags):
    match command:
        case [b"CAPABILITY"]:
            return b"* CAPABILITY IMAP4rev1\r\n"
        case [b"UID", b"SEARCH", b"UNSEEN"]:
            return b" ".join([b"* SEARCH", *(uid for uid in emails if uid not in flags)]) + b"\r\n"
        case [b"UID", b"FETCH", uid, b"(BODY.PEEK[])"]:
            return b"* 1 FETCH (UID %s BODY[] {%d}\r\n%s)\r\n" % (uid, len(emails[uid]), emails[uid])
        case [b"UID", b"STORE", uid, b"+FLAGS", flag]:
            flags[uid] = flag
        case [b"EXPUNGE"]:
            for uid in [uid for uid, flag in flags.items() if flag == rb"(\Deleted)"]:
                del emails[uid], flags[uid]
    return b""


@contextmanager
def _serving(server):
    with server:
        thread = threading.Thread(target=server.serve_forever)
        thread.start()
        try:
            yield server.server_address[1]
        finally:
            server.shutdown()
            thread.join()
