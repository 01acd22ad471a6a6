"""`pmp worker` and `pmp run` keep a process of low priority for files, imports and the projection."""

import json
import os
import signal
from pathlib import Path

import httpx2
import pytest

from messages.dispensation import DispensationFileSubmitted, DispensationRecordsSubmitted, Record
from tests.helpers.children import children_of, is_alive
from tests.helpers.forked import Forked
from tests.helpers.pharmacy_files import CREATED, dispensing, file, json_record
from tests.helpers.ports import free_port
from tests.helpers.site import example_ticket, until
from workers.client import Publisher

FILLS = "SELECT count(*) FROM dispensations"


def report(name, records=1):
    return DispensationFileSubmitted(body=file(name, *(dispensing(f"{name}-{no}") for no in range(records))))


async def command(site, name):
    """Start the command, and return its process when it is ready."""
    log = site.folder / "log"
    process = Forked("frontends.cli:main", [name], site.environment, stdout=log, stderr=log)
    site.processes.append(process)
    await until(lambda: "Ready" in site.log() or process.returncode is not None, "the process is ready")
    assert process.returncode is None, site.log()
    return process


def priorities_of(pid):
    return [os.getpriority(os.PRIO_PROCESS, int(thread.name)) for thread in Path(f"/proc/{pid}/task").iterdir()]


@pytest.fixture
def health(file_site):
    address = file_site.more["PMP_HEALTH_LISTEN"] = f"127.0.0.1:{free_port()}"
    return lambda path: httpx2.get(f"http://{address}/{path}", trust_env=False, timeout=30)


async def test_bulk_work_is_done_apart_and_shows_in_logs_metrics_and_health(file_site, health):
    site, own = file_site, os.nice(0)
    parent = await command(site, "run")
    (child,) = children_of(parent.pid)
    assert set(priorities_of(parent.pid)) == {own}
    assert sorted(priorities_of(child))[:2] == [own, min(own + 10, 19)]  # only SQLite's writer keeps its priority
    async with Publisher(site.amqp_url, app_id="gateway") as gateway:
        assert (await gateway.ask(report("first"))).status == "accepted"
        await until(lambda: site.counted.number("SELECT count(*) FROM patient_identities") == 1, "it is projected")
        await until(lambda: site.logged("settled", process="bulk", kind=DispensationFileSubmitted.kind), "it is logged")
        assert 'pmp_messages_total{kind="dispensation.file_submitted",outcome="done"} 1.0' in health("metrics").text
        assert health("ready").status_code == 200
        assert not site.logged("check_failed")

        os.kill(child, signal.SIGKILL)
        await until(lambda: "pmp.files" in health("ready").text, "the health check fails")
        assert (await gateway.ask(example_ticket("meanwhile"))).status == "accepted"
        await gateway.publish(report("second"))
        await until(lambda: site.counted.number(FILLS) == 2, "a new process has stored the file")
    assert [line["reason"] for line in site.logged("check_failed")] == [
        "The process was terminated by signal 9 and is being restarted."
    ]
    await until(lambda: health("ready").status_code == 200, "the health check passes")
    await until(
        lambda: not site.counted.number("SELECT count(*) FROM troubles WHERE ended_at IS NULL"), "the failure has ended"
    )
    (child,) = children_of(parent.pid)
    assert await site.stop(parent) == 0
    assert not is_alive(child)
    assert len(site.logged("check_failed")) == 1


async def test_a_file_survives_its_process_and_no_orphan_stays(site):
    site.more["PMP_LEASE_SECONDS"] = "2"
    parent = await command(site, "worker")
    (child,) = children_of(parent.pid)
    async with Publisher(site.amqp_url, app_id="gateway") as gateway:
        await gateway.publish(report("large", 8000))
        await until(
            lambda: site.counted.number("SELECT count(*) FROM backlog WHERE attempts > 0"), "its turn has begun"
        )
        os.kill(child, signal.SIGKILL)
        records = tuple(Record.model_validate_json(json.dumps(json_record(str(number)))) for number in range(1900))
        await gateway.publish(DispensationRecordsSubmitted(transaction="LIST", created_at=CREATED, records=records))
    await until(lambda: site.counted.states() == {"done": 2}, "the file and the list are stored", seconds=200)
    assert site.counted.number(FILLS) == 9_900
    await until(lambda: len(site.logged("settled", process="bulk")) == 2, "the bulk process has logged both")
    (child,) = children_of(parent.pid)
    await site.stop(parent, signal.SIGKILL)
    await until(lambda: not is_alive(child), "the bulk process has ended")


async def test_a_scheduler_lowers_its_own_priority(file_site):
    scheduler = await command(file_site, "scheduler")
    assert children_of(scheduler.pid) == []
    assert os.getpriority(os.PRIO_PROCESS, scheduler.pid) == min(os.nice(0) + 10, 19)
