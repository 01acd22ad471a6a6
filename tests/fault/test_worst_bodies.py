"""The worst bodies cost a worker neither much memory nor much time. Each is stored, and later messages are handled."""

import gzip
import random
import resource

from messages.codec import encode
from messages.envelope import ASAP, JSON
from tests.fault.load import settled
from tests.helpers.http_api import entrance_of
from tests.helpers.memory import peak_bytes
from tests.helpers.site import SubprocessSite, example_ticket, until
from workers.client import Publisher

MB = 1_000_000
MEMORY = 450 * MB
"""What the process may ask for, with the stacks of its threads. A worker that has nothing to do takes half of it."""
CPU_SECONDS = 60
"""Several times what all bodies need together. Without its limits, the decoder would need minutes for one."""

_FILE_HEAD = b"TH*4.2B*1*01**20260301*120000*P**~"
_GZIP = {"content_encoding": "gzip"}


def corrupted_lists():
    junk = [b"\xe9 " * 3 * MB, b"\xc0\x80" * 3 * MB, random.Random(0).randbytes(100_000) * 60]
    return [b'{"records":[{"prescription_number":"%s"}]}' % text for text in junk]


def worst_bodies():
    return [
        ("ticket.opened", b'{"password":"' + b"a" * 16 * MB, JSON, {}),  # RabbitMQ 4 accepts no more than 16 MiB.
        ("ticket.opened", b"{" + b",".join(b'"%x":1' % number for number in range(100_000)) + b"}", JSON, {}),
        ("ticket.opened", b'{"subject":[' + b",".join([b"{}"] * 300_000) + b"]}", JSON, {}),
        ("ticket.opened", b'{"a":' * 200_000, JSON, {}),
        ("ticket.opened", gzip.compress(b'{"subject":"' + b" " * 100 * MB), JSON, _GZIP),
        ("ticket.unheard", b"\xff" * 16 * MB, JSON, {}),
        ("unheard.of", b"[" * 16 * MB, JSON, {}),
        ("dispensation.records_submitted", b'{"records":[' + b",".join([b"{}"] * 300_000) + b"]}", JSON, {}),
        ("dispensation.records_submitted", b'{"records":[' + b",".join([b"{}"] * 5_000) + b"]}", JSON, {}),
        *(("dispensation.records_submitted", gzip.compress(body), JSON, _GZIP) for body in corrupted_lists()),
        ("dispensation.file_submitted", gzip.compress(_FILE_HEAD + b"\xe9*" * 45 * MB), ASAP, _GZIP),
        ("dispensation.file_submitted", _FILE_HEAD + b"*" * 14 * MB, ASAP, {}),
        ("dispensation.file_submitted", gzip.compress(_FILE_HEAD + b"~" * 90 * MB), ASAP, _GZIP),
    ]


async def test_the_worst_bodies_end_no_worker_and_hold_up_nobody(file_site: SubprocessSite) -> None:
    """A worker with little memory handles them all. The next ticket gets its answer."""
    site, worst = file_site, worst_bodies()
    worker = await site.launch()
    await until(lambda: site.logged("started") != [], "the process is ready", seconds=100)
    resource.prlimit(worker.pid, resource.RLIMIT_DATA, (MEMORY, MEMORY))
    resource.prlimit(worker.pid, resource.RLIMIT_CPU, (CPU_SECONDS, CPU_SECONDS))
    async with Publisher(site.amqp_url, app_id="portal") as portal:
        for number, (kind, body, content_type, more) in enumerate(worst):
            await portal.publish_body(kind, body, content_type=content_type, message_id=f"bad-{number}", **more)
        body, content_type = encode(example_ticket("t-good"))
        answer = await portal.ask_body(
            "ticket.opened", body, content_type=content_type, message_id="good", timeout_seconds=120
        )
    assert answer.status == "accepted"
    await until(lambda: settled(site.counted) == len(worst) + 1, "all are settled")
    assert worker.returncode is None
    assert peak_bytes(worker.pid) < MEMORY
    bad = {f"bad-{number}": kind for number, (kind, *_) in enumerate(worst)}
    dead = site.counted.rows("SELECT message_id, kind FROM dead_letters")
    reported = site.counted.rows(
        "SELECT message_id, kind FROM inbox JOIN submissions USING (seq)"
    )  # a file gets a report
    assert dict(dead + reported) == bad
    assert max(len(body) for (body,) in site.counted.rows("SELECT body FROM dead_letters")) < 2 * MB
    assert site.logged("batch_split") == []


async def test_the_http_api_refuses_corrupted_text(file_site: SubprocessSite) -> None:
    async with entrance_of(file_site, file_site.settings()) as client:
        for number, body in enumerate(corrupted_lists()):
            reply = await client.send("/messages/dispensation.records_submitted", body, key=f"bad-{number}")
            assert (reply.status, "corrupted" in str(reply.body)) == (400, True), reply
