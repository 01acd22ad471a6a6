"""Attempts that a release did not record are shown as such, and never as a first attempt."""

import pytest

from store.operations import message_history
from tests.releases.stores.copies import upgraded


@pytest.mark.long
async def test_every_message_of_a_release_says_so(tmp_path):
    async with upgraded("format4", str(tmp_path / "pmp.db"), tmp_path) as site:
        seqs = await site.rows("SELECT seq FROM inbox")

        async def unit(tx):
            return [await message_history.build_history(tx, await message_history.get(tx, seq)) for (seq,) in seqs]

        stories = await site.store.read(unit)
    assert {story.attempts[0].outcome for story in stories} == {"not_recorded"}
    assert {one.number for story in stories for one in story.attempts} == {None}
    assert {one.outcome for story in stories for one in story.attempts} >= {"done", "failed"}
