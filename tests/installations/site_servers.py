"""The servers that a site brings besides RabbitMQ and PostgreSQL: SMTP and a copy of the FDA's download."""

import shutil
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
def _serving(server):
    with server:
        thread = threading.Thread(target=server.serve_forever)
        thread.start()
        try:
            yield server.server_address[1]
        finally:
            server.shutdown()
            thread.join()
