"""What is said when a broker that was started for ``pmp up`` takes its queues with it."""

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from frontends.local import site_broker
from frontends.local.private import Say
from frontends.local.rabbitmq import Broker
from messages.errors import BrokerAway
from workers.broker.queue_depths import Depth
from workers.settings import Settings


@pytest.mark.parametrize(
    ("keeps", "depths", "said"),
    [
        (
            False,
            (Depth("pmp.ticket", 2, 0), Depth("pmp.files", 1, 0), Depth("pmp.dead", None, None)),
            ["3 queued messages"],
        ),
        (False, (Depth("pmp.ticket", 0, 0),), []),
        (True, (Depth("pmp.ticket", 2, 0),), []),
        (False, BrokerAway("It does not answer."), []),
    ],
)
async def test_what_goes_with_a_broker_is_told(
    monkeypatch: pytest.MonkeyPatch,
    tmp_path: Path,
    keeps: bool,
    depths: tuple[Depth, ...] | BrokerAway,
    said: list[str],
) -> None:
    """How many messages, before it ends; nothing where none are, or where the next run finds them."""
    lines: list[str] = []

    @contextmanager
    def private_rabbitmq(say: Say, *, kept: Path | None) -> Iterator[Broker]:
        assert kept == tmp_path
        yield Broker("amqp://guest:guest@127.0.0.1/", None, "a container", keeps=keeps)
        lines.append("ended")

    async def empty_queues(*_: object) -> tuple[Depth, ...]:
        if isinstance(depths, BrokerAway):
            raise depths
        return depths

    monkeypatch.delenv("PMP_AMQP_URL", raising=False)
    monkeypatch.setattr(site_broker, "private_rabbitmq", private_rabbitmq)
    monkeypatch.setattr(site_broker, "depths", empty_queues)
    async with site_broker.running_broker(Settings(), lines.append, data_dir=tmp_path):
        assert lines == []
    assert lines[-1] == "ended"
    assert [wanted in line for wanted, line in zip(said, lines, strict=False)] == [True] * (len(lines) - 1)
