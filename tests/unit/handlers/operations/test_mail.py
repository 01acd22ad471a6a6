"""Addresses that reject email."""

from datetime import datetime, timedelta

import pytest

from handlers.operations import status_snapshot
from handlers.outcomes import DONE, Outcome, Refuse
from handlers.program.policy import Policy
from messages.mail import MailAddressRestored, MailBounced, Permanence
from store.messaging import bounces
from tests.unit.handlers.bench import HandlerBench

ROBIN = "robin@example.org"


def _bounced(permanence: Permanence = "permanent", at: datetime | None = None) -> MailBounced:
    return MailBounced(address=ROBIN, permanence=permanence, bounced_at=at, status="5.1.1")


async def _restore(bench: HandlerBench, address: str = ROBIN) -> Outcome:
    return await bench.send(MailAddressRestored(address=address, actor="a@example.org", reason="It had been full."))


async def _is_marked(bench: HandlerBench) -> bool:
    return await bench.store.read(lambda tx: bounces.find_suppression(tx, ROBIN)) is not None


async def test_a_permanent_bounce_marks_the_address(bench: HandlerBench) -> None:
    """No email about it is sent. The address is in the administrators' list."""
    assert await bench.send(_bounced()) == DONE
    assert await _is_marked(bench)
    assert (bench.sent, bench.events) == ([], [])


@pytest.mark.parametrize(("pause_days", "is_marked"), [(1, True), (7, True), (8, False)])
async def test_five_temporary_bounces_mark_the_address(bench: HandlerBench, pause_days: int, is_marked: bool) -> None:
    """Within thirty days."""
    for number in range(5):
        assert await bench.send(_bounced("transient")) == DONE
        assert await _is_marked(bench) == (is_marked and number == 4)
        bench.now += timedelta(days=pause_days)


async def test_an_address_can_be_restored(bench: HandlerBench) -> None:
    """Upper and lower case are the same. Who restored it and why is stored."""
    await bench.send(_bounced())
    bench.now += timedelta(days=1)
    assert await _restore(bench, "Robin@Example.org") == DONE
    assert not await _is_marked(bench)
    assert await bench.count("bounce_history WHERE act = 'restored' AND actor = 'a@example.org'") == 1


async def test_only_a_marked_address_can_be_restored(bench: HandlerBench) -> None:
    outcome = await _restore(bench)
    assert isinstance(outcome, Refuse)
    assert (outcome.code, outcome.field) == ("address_not_marked", "address")


async def test_an_older_bounce_does_not_mark_a_restored_address(bench: HandlerBench) -> None:
    """A bounce without a time, or with a future one, counts as new."""
    await bench.send(_bounced())
    restored_at = bench.now + timedelta(hours=1)
    bench.now = restored_at
    await _restore(bench)
    bench.now += timedelta(hours=1)
    await bench.send(_bounced(at=restored_at - timedelta(minutes=1)))
    assert not await _is_marked(bench)
    await bench.send(_bounced(at=bench.now + timedelta(days=400)))
    assert await _is_marked(bench)
    bench.now += timedelta(hours=1)
    assert await _restore(bench) == DONE
    bench.now += timedelta(hours=1)
    await bench.send(_bounced())
    assert await _is_marked(bench)


async def _bounce(bench, status, addresses, permanence="permanent"):
    for address in addresses:
        assert await bench.send(MailBounced(address=address, permanence=permanence, status=status)) == DONE


def _others(number):
    return [f"p{place}@example.org" for place in range(number)]


async def _alerts(bench):
    seen = await bench.store.read(lambda tx: status_snapshot.take_snapshot(tx, Policy(), bench.now))
    return [need.about for need in seen.alerts if need.name == "bounces_for_site"]


@pytest.mark.parametrize("status", ["5.4.316", "5.0.0", "5.7.1", "4.4.7", "5.9.99", "2.0.0"])
async def test_a_status_that_is_not_about_the_mailbox_does_not_stop_it_in_one_day(bench, status):
    """Whatever the sender calls it. Nor does it count when the mailbox is full once."""
    await _bounce(bench, status, [ROBIN] * 6)
    await _bounce(bench, "5.2.2", [ROBIN])
    assert (await _is_marked(bench), await _alerts(bench)) == (False, [])


@pytest.mark.parametrize(
    ("status", "recipients", "is_block"),
    [("5.7.1", 5, True), ("4.7.0", 5, True), ("5.1.8", 1, False), ("5.1.90", 1, False)],
)
async def test_a_status_that_blames_the_sender_is_an_alert_for_a_day_or_while_a_block_lasts(
    bench, status, recipients, is_block
):
    await _bounce(bench, status, _others(recipients - 1))
    assert await _alerts(bench) == []
    await _bounce(bench, status, [ROBIN] * 6)
    assert (await _alerts(bench), await bench.store.read(bounces.count_suppressed)) == ([status], 0)
    bench.now += timedelta(days=1)
    assert await _alerts(bench) == ([status] if is_block else [])


async def test_one_status_for_many_takes_back_its_strikes(bench):
    await _bounce(bench, "4.2.2", [ROBIN] * 5, "transient")
    assert await _is_marked(bench)
    await _bounce(bench, "4.2.2", [*_others(5), ROBIN], "transient")
    assert not await _is_marked(bench)
    bench.now += timedelta(days=20)
    await _bounce(bench, "4.2.2", [ROBIN], "transient")
    assert not await _is_marked(bench)


async def test_ordinary_bounces_are_no_alert(bench):
    """Several mailboxes that are gone, and one failure a day."""
    await _bounce(bench, "5.1.1", _others(5))
    assert (await _alerts(bench), await bench.store.read(bounces.count_suppressed)) == ([], 5)
    for address in _others(6):
        bench.now += timedelta(days=1)
        await _bounce(bench, "5.7.1", [address])
        assert await _alerts(bench) == []


async def test_a_restoration_clears_the_strikes(bench):
    await _bounce(bench, "5.2.2", [ROBIN] * 5)
    assert await _restore(bench) == DONE
    bench.now += timedelta(hours=1)
    await _bounce(bench, "5.2.2", [ROBIN])
    assert not await _is_marked(bench)
