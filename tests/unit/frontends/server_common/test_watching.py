"""A server that ends by itself stops its process, and says why."""

import asyncio
import socket

import pytest
from starlette.applications import Starlette

from frontends.server_common.serve import serve
from frontends.server_common.watching import run_until, supervise_all
from messages.errors import BrokerAway, Transient
from workers.infrastructure.signals import stop_signals


async def fails(_):
    raise KeyError("Robin Example")


async def returns(_):
    pass


async def is_cancelled(_):
    raise asyncio.CancelledError


@pytest.mark.parametrize(
    ("work", "error", "cause"),
    [(fails, KeyError, "KeyError at"), (returns, Transient, "without an error"), (is_cancelled, Transient, "without")],
)
async def test_the_process_stops_and_raises_the_cause_even_if_the_report_fails(work, error, cause):
    reports, stopping = [], asyncio.Event()

    async def report(text):
        reports.append(text)
        raise BrokerAway("away")

    works = {"The portal": work(stopping), "The other": run_until(stopping, asyncio.Event().wait())}
    with stop_signals(asyncio.Event()) as process_stops, pytest.raises(error):
        async with supervise_all(works, stopping, report):
            await asyncio.wait_for(process_stops.wait(), 30)
    (text,) = reports
    assert text.startswith("The portal has stopped")
    assert cause in text
    assert "Robin" not in text


async def test_an_ordinary_stop_reports_nothing():
    reports, stopping, listening = [], asyncio.Event(), socket.create_server(("127.0.0.1", 0))
    with stop_signals(asyncio.Event()) as process_stops:
        async with supervise_all({"The portal": serve(Starlette(), listening, stopping)}, stopping, reports.append):
            pass
    assert (reports, process_stops.is_set(), listening.fileno()) == ([], False, -1)
