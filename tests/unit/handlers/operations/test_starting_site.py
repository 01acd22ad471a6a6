"""A site that starts has some minutes before the operators on call hear that its parts have not run."""

from dataclasses import replace
from datetime import timedelta

import pytest

from store.messaging.recipients import RecipientRules, lease_mails
from tests.helpers.running import runs_well


@pytest.mark.parametrize(("is_healthy", "told"), [(True, []), (False, ["now", "now"])])
async def test_a_start_sends_an_alert_only_if_it_stays_true(bench, is_healthy, told):
    async def leaving():
        until = bench.now + timedelta(hours=1)
        leased = await bench.store.write(
            lambda tx: lease_mails(tx, RecipientRules(), now=bench.now, leased_until=until, leased_by="relay", limit=9)
        )
        return [one.facts["state"] for one in leased]

    bench.programme = replace(bench.programme, operators_on_call=("ops@example.org",))
    await bench.sweep(bench.today, "operators_on_call")
    assert await leaving() == []
    bench.now += timedelta(minutes=1)
    if is_healthy:
        await bench.store.write(lambda tx: runs_well(tx, bench.now))
    await bench.sweep(bench.today, "operators_on_call")
    assert await leaving() == []
    bench.now += timedelta(minutes=4)
    assert await leaving() == told
