"""What has become of the dead letters of a cause."""

from store.messaging import dead_letters
from tests.helpers.databases import change
from tests.unit.frontends.console.console_desk import fail


async def test_only_replayed_and_discarded_messages_have_an_outcome(store):
    cause = await fail(store, 4)
    await change(store, "UPDATE dead_letters SET state = 'replayed', resolved_at = died_at WHERE no > 1")
    await change(store, "UPDATE dead_letters SET state = 'discarded' WHERE no = 4")
    await change(store, "UPDATE inbox SET state = 'waiting'")
    await change(store, "DELETE FROM inbox WHERE seq IN (SELECT seq FROM dead_letters WHERE no > 2)")
    outcomes = await store.read(lambda tx: dead_letters.count_outcomes(tx, cause))
    assert outcomes == {"waiting": 1, "done": 1, "discarded": 1}
    assert await store.read(lambda tx: dead_letters.count_outcomes(tx, "other")) == {}
