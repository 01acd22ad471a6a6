"""A chain sends its backlog, and the corner pharmacy does not wait for it.

Two workers run. While the chain's files are still stored, both are killed, and the database is lost, too. Last night's backup and
the journal bring the backlog back. In the end each file has taken effect once, in the order in which the chain sent them.
"""

import json
import os
import shutil
import signal

from messages.dispensation import DispensationFileSubmitted
from messages.message import GROUPS
from tests.helpers.broker_users import broker_user
from tests.helpers.pharmacy_files import dispensing, file
from tests.helpers.site import site_on, until
from workers import factory
from workers.broker.declare import declare
from workers.broker.topology import plan
from workers.client import Publisher

CORNER = f"corner-{os.getpid()}"  # other processes use the same broker
FILES, RECORDS = 60, 100


def report(name, records):
    return DispensationFileSubmitted(body=file(name, *(dispensing(f"{name}-{no}") for no in range(records))))


async def test_a_backlog_holds_up_nobody_and_survives_the_loss_of_the_database(rabbitmq, amqp_url, tmp_path):
    site, backup = site_on(rabbitmq, amqp_url, tmp_path), tmp_path / "night.db"
    table = site.publishers | {CORNER: ("dispensation.*",)}
    site.more |= {
        "PMP_PUBLISHERS": json.dumps(table),
        "PMP_SPEAKS_FOR": json.dumps(dict.fromkeys(table, GROUPS)),
        "PMP_LEASE_SECONDS": "2",
    }
    await declare(amqp_url, factory.management_of(site.settings()), plan(), journal=True)
    names = [f"chain{number}" for number in range(FILES)]

    def processed():
        return [name for (name,) in site.counted.rows("SELECT message_id FROM inbox ORDER BY seq")]

    async with (
        broker_user(CORNER, [DispensationFileSubmitted.kind], amqp_url, site.management_url) as corner_url,
        Publisher(amqp_url, app_id="chain") as chain,
        Publisher(corner_url, app_id="corner") as corner,
    ):
        try:
            workers = [await site.start("worker"), await site.start("worker")]
            assert (await site.pmp("backup", str(backup)))[0] == 0
            files = [report(name, RECORDS) for name in names]
            for one in workers:  # So the whole backlog is in the broker, however fast this machine is.
                one.send_signal(signal.SIGSTOP)
            for name, one in zip(names, files, strict=True):
                await chain.publish(one, message_id=name)
            await corner.publish(report("corner", 1), message_id="corner")
            for one in workers:
                one.send_signal(signal.SIGCONT)
            await until(lambda: "corner" in processed(), "the corner pharmacy's file is processed")
            for one in workers:
                await site.stop(one, signal.SIGKILL)
            assert processed().index("corner") < FILES - 8, "it has not waited for the backlog"

            for lost in tmp_path.glob("pmp.db*"):
                lost.unlink()
            shutil.copy(backup, site.store)
            code, told = await site.pmp("recover", "--json")
            assert (code, json.loads(told)["findings"]) == (0, [])
            assert site.counted.number("SELECT count(*) FROM backlog") > 0

            await site.start("worker")
            await until(lambda: len(processed()) == FILES + 1, "the backlog is processed")
        finally:
            await site.stop_all()
    assert [name for name in processed() if name != "corner"] == names
    assert site.counted.states() == {"done": FILES + 1}
    assert site.counted.number("SELECT count(*) FROM dispensations") == FILES * RECORDS + 1
