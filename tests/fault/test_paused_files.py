"""A worker tells the histories whether files wait in a paused queue."""

from messages.dispensation import DispensationFileSubmitted
from tests.helpers.pharmacy_files import dispensing, file
from tests.helpers.site import until
from workers.client import Publisher

MARK = "SELECT is_held FROM queue_marks WHERE queue = 'pmp.files'"


async def test_a_paused_queue_is_held_only_while_a_file_waits(file_site):
    site = file_site
    assert (await site.pmp("pause", "pmp.files", "--why", "An incident."))[0] == 0
    await site.start("worker")
    await until(lambda: site.counted.rows(MARK) == [(0,)], "the empty queue counts as read")
    async with Publisher(site.amqp_url, app_id="gateway") as gateway:
        await gateway.publish(DispensationFileSubmitted(body=file("FIRST", dispensing())))
    await until(lambda: site.counted.rows(MARK) == [(1,)], "the file is noticed")
    assert site.counted.states() == {}
    assert (await site.pmp("resume", "pmp.files", "--why", "It is over."))[0] == 0
    await until(lambda: site.counted.rows(MARK) == [(0,)] and site.counted.states() == {"done": 1}, "it is stored")
