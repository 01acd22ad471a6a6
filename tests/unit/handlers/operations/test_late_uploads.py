"""An SFTP server's late uploads need an operator."""

from handlers.operations import needs
from handlers.outcomes import DONE
from handlers.program.policy import Policy
from messages.dispensation import DispensationUploadsDelayed


async def test_each_server_begins_and_ends_only_its_own_needs(bench):
    async def report(complete, unfinished, server="sftp-1", sender="pmp-sftp"):
        message = DispensationUploadsDelayed(server=server, complete_files=complete, unfinished_files=unfinished)
        assert await bench.send(message, sender=sender) == DONE
        seen = await bench.store.read(lambda tx: needs.look(tx, Policy(), bench.now))
        return [(need.name, need.urgency, need.text[0]) for need in seen.needs if "sftp-1" in need.detail]

    both = [("uploads_wait", "now", "2"), ("uploads_unfinished", "today", "1")]
    assert await report(2, 1) == both
    assert await report(0, 0, server="sftp-2") == both
    assert await report(0, 0, sender="gateway") == both
    assert await report(0, 1) == both[1:]
    assert await report(0, 0) == []
