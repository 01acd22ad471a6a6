"""A message that ends the process each time becomes a dead letter. The others are handled."""

from tests.fault.load import accounted, publish, settled, tickets
from tests.helpers.site import KILLER, SubprocessSite, example_ticket, until


async def test_a_message_that_ends_the_process_becomes_a_dead_letter(site: SubprocessSite) -> None:
    """The process starts again each time. After five ends the message is a dead letter, and all others are done."""
    killer = example_ticket("t-killer", subject=KILLER)
    load = tickets(50)
    await publish(site.amqp_url, [*load[:25], killer, *load[25:]])
    for _ in range(5):
        assert await site.ended(await site.launch("worker")) == 9
    await site.start("worker")
    await until(lambda: settled(site.counted) == len(load) + 1, "all are settled")
    assert site.counted.states() == {"done": len(load), "dead": 1}
    assert site.counted.rows("SELECT code, attempts FROM dead_letters") == [("ends_the_process", 3)]
    assert site.counted.tickets() == [one.ticket_id for one in load]
    await accounted(site, len(load) + 1)
