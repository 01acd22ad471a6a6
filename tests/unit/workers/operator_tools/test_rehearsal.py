"""A rehearsal shows what a replay would do, and leaves the store as it was."""

from tests.helpers.databases import rows
from tests.unit.workers.processing import ProcessorBench, bench, threads, ticket
from workers.operator_tools.rehearsal import rehearse

__all__ = ["bench", "threads"]
TABLES = ("inbox", "deferred", "dead_letters", "outbox", "audit", "operator_acts", "tickets")


async def everything(bench: ProcessorBench) -> dict[str, list[tuple[object, ...]]]:
    """Every row that a replay would change."""
    return {table: await rows(bench.store, f"SELECT * FROM {table}") for table in TABLES}


async def test_nothing_is_kept_of_a_rehearsal(bench: ProcessorBench) -> None:
    """First the bug is still there, then it is repaired."""
    bench.refuse_tickets_like("bad%")
    await bench.process(ticket("bad1"))
    while await bench.run_deferred(hours=1):
        pass
    assert bench.counted.states() == {"dead": 1}
    before = await everything(bench)
    found = await rehearse(bench.processor, [1])
    assert (found.done, sum(found.failed.values())) == (0, 1)
    bench.repair()
    found = await rehearse(bench.processor, [1])
    assert (found.done, found.mails > 0, found.has_success) == (1, True, True)
    assert await everything(bench) == before
