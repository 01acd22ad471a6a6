"""The backlog of 0.4.0 is processed in its order, also the message whose worker died."""

import pytest

from tests.releases.stores.copies import upgraded
from workers.backlog.sender_batches import SenderBatches
from workers.consumer.quarantine import Quarantine


@pytest.mark.long
async def test_the_backlog_of_a_release_is_finished(empty_store_url, tmp_path):
    async with upgraded("format5", empty_store_url, tmp_path) as site:
        assert await site.rows("SELECT attempts FROM backlog ORDER BY no") == [(1,), (0,)]
        turns = SenderBatches(Quarantine(site.processor), "pmp.dispensation", 100)
        while await turns.run_once():
            pass
        assert await site.rows("SELECT no FROM backlog") == []
        versions = await site.rows("SELECT quantity FROM dispensations WHERE prescription_number = 'RX40' ORDER BY seq")
        assert [float(quantity) for (quantity,) in versions] == [60, 20]
