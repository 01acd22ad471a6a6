"""Each private name of a library that the product uses still does its job, so that a site can try a newer version."""

import asyncio
import re
import socket
import sqlite3
import threading

import aiosqlite
import asyncpg
import openpyxl
import pytest
from asyncssh.sftp import SFTPServerHandler

from messages.errors import Misconfigured
from tests.helpers.repository import FLOORS, committed
from tests.helpers.sftp_server import Broker, put, served


@pytest.mark.long
def test_the_product_uses_no_other_private_name():
    """List the private attributes of other objects and of base classes. Private types in annotations are left to mypy."""
    own = {
        "_consume",
        "_hashes",
        "_label",
        "_left_out",
        "_read",
        "_sanctions_by_scope",
        "_sanctions_by_serial",
        "_serve",
        "_watch",
    }
    of_named_tuples = {"_asdict", "_fields", "_make", "_replace"}  # These are public.
    source = "".join(file.read_text() for file in committed(*(f"{package}/*.py" for package in FLOORS)))
    code = re.sub(r'(?s:""".*?""")|"[^"\n]*"|#.*|from \S+ import', "", source)
    used = set(re.findall(r"(?<!\bself)(?<!\bcls)(?<!\bos)\.(_[a-z]\w*)", code))
    of_openpyxl = {"_cell_styles", "_date_formats", "_number_formats", "_timedelta_formats"}
    assert of_openpyxl <= vars(openpyxl.Workbook()).keys()
    assert used - own - of_named_tuples - of_openpyxl == {
        "_conn",
        "_execute",
        "_thread",
        "_transport",
        "_process_packet",
        "_get",
    }


async def test_aiosqlite_runs_a_function_in_the_thread_of_its_connection():
    async with aiosqlite.connect(":memory:") as connection:
        assert await connection._execute(threading.current_thread) is connection._thread
        assert isinstance(connection._conn, sqlite3.Connection)


async def test_asyncpg_gives_access_to_its_socket(postgres):
    connection = await asyncpg.connect(postgres.url)
    try:
        assert connection._transport.get_extra_info("socket").type == socket.SOCK_STREAM
    finally:
        await connection.close()


async def test_a_queue_of_asyncio_lets_a_subclass_see_and_replace_its_items():
    class Doubling(asyncio.Queue):
        def _get(self):
            return 2 * super()._get()

    queue = Doubling()
    queue.put_nowait(1)
    assert list(queue._queue) == [1]
    assert await queue.get() == 2


async def test_asyncssh_passes_requests_through_the_overridden_method(tmp_path):
    """Only that method lets an upload count as complete."""
    async with served(tmp_path, broker := Broker()) as server, server.client() as sftp:
        await put(sftp, "CT/a.dat")
    assert [name for name, *_ in broker.sent] == ["a.dat"]


async def test_the_sftp_server_refuses_to_start_without_that_method(tmp_path, monkeypatch):
    monkeypatch.delattr(SFTPServerHandler, "_process_packet")
    with pytest.raises(Misconfigured, match="asyncssh"):
        async with served(tmp_path, Broker()):
            pass
