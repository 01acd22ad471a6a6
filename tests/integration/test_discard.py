"""An operator discards a pharmacy's file. The sender gets a final answer, and the books agree, also after a restore."""

import json
import shutil
import sqlite3
from contextlib import closing

from tests.helpers.http_api import entrance_of
from tests.helpers.pharmacy_files import dispensing, file
from tests.helpers.site import site_on
from workers import factory
from workers.broker.declare import declare
from workers.broker.topology import plan_topology


def execute(site, statement):
    with closing(sqlite3.connect(site.store, isolation_level=None, timeout=30)) as connection:
        connection.execute(statement)


async def test_a_discarded_file_is_refused_and_its_replacement_takes_effect_once(rabbitmq, amqp_url, tmp_path):
    site = site_on(rabbitmq, amqp_url, tmp_path)
    site.more["PMP_PROGRAMME__RETRY_ATTEMPTS_MAX"] = "1"
    await declare(amqp_url, factory.build_management_client(site.settings()), plan_topology(), journal=True)
    path, body = "/messages/dispensation.file_submitted", file("T1", dispensing())
    try:
        process = await site.start()
        async with entrance_of(site, site.settings()) as client:
            execute(site, "CREATE TRIGGER bug BEFORE INSERT ON submissions BEGIN SELECT RAISE(ABORT, 'bug'); END")
            assert (await client.send(path, body, key="first", Content_Type="text/x-asap")).body["status"] == "failed"
            execute(site, "DROP TRIGGER bug")
            assert (await site.pmp("backup", str(tmp_path / "night.db")))[0] == 0

            _, output = await site.pmp("dead-letters", "discard", "1", "--why", "A test.", "--json")
            assert json.loads(output)["replied_to"] == [site.user]
            duplicate = await client.send(path, body, key="first", Content_Type="text/x-asap")
            for reply in (duplicate, await client.send("/answers/first")):
                assert (reply.status, reply.body["code"]) == (422, "discarded")
            assert (await client.send(path, body, key="second", Content_Type="text/x-asap")).status == 200
        assert await site.stop(process) == 0
        code, output = await site.pmp("prove")
        assert code == 0, output

        site.store = str(shutil.copy(tmp_path / "night.db", tmp_path / "restored.db"))
        for command in ("recover", "prove"):
            code, output = await site.pmp(command)
            assert code == 0, output
        assert site.counted.states() == {"discarded": 1, "done": 1}
        assert site.counted.rows("SELECT state FROM dispensations") == [("active",)]
    finally:
        await site.stop_all()
