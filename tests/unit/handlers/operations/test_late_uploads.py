"""An SFTP server's late uploads need an operator."""

from datetime import timedelta

from handlers.operations import status_snapshot
from handlers.outcomes import DONE
from handlers.program.policy import Policy
from messages.dispensation import DispensationUploadsDelayed


async def test_each_server_begins_and_ends_only_its_own_needs(bench):
    async def report(complete, unfinished, server="sftp-1", sender="pmp-sftp"):
        message = DispensationUploadsDelayed(server=server, complete_files=complete, unfinished_files=unfinished)
        assert await bench.send(message, sender=sender) == DONE
        seen = await bench.store.read(lambda tx: status_snapshot.take_snapshot(tx, Policy(), bench.now))
        return [(need.name, need.urgency, need.text[0]) for need in seen.alerts if "sftp-1" in need.detail]

    both = [("uploads_wait", "now", "2"), ("uploads_unfinished", "today", "1")]
    assert await report(2, 1) == both
    assert await report(0, 0, server="sftp-2") == both
    assert await report(0, 0, sender="gateway") == both
    assert await report(0, 1) == both[1:]
    assert await report(0, 0) == []


async def alerts_after(bench, sender="pmp-portal", **faults):
    message = DispensationUploadsDelayed(server="portal-1", complete_files=0, unfinished_files=0, **faults)
    assert await bench.send(message, sender=sender) == DONE
    return await alerts_in(bench, timedelta(0))


async def alerts_in(bench, time):
    seen = await bench.store.read(lambda tx: status_snapshot.take_snapshot(tx, Policy(), bench.now + time))
    return [need.name for need in seen.alerts if "portal-1" in need.text]


async def test_a_fault_counts_when_it_is_repeated_and_only_its_sender_ends_it(bench):
    assert await alerts_after(bench, server_fault="It expires") == []
    assert await alerts_after(bench, server_fault="It expires") == ["server_fails"]
    assert await alerts_after(bench, sender="gateway") == ["server_fails"]
    assert await alerts_in(bench, timedelta(minutes=10)) == []
    assert await alerts_after(bench) == []


async def test_a_server_that_has_ended_needs_a_person_until_it_runs_again(bench):
    assert await alerts_after(bench, end_cause="Its port was closed") == ["server_fails"]
    assert await alerts_in(bench, timedelta(hours=10)) == ["server_fails"]
    assert await alerts_after(bench) == []
