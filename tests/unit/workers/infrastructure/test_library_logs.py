"""The log has only JSON lines, although some libraries report every outage with a traceback."""

import logging

import pytest

from workers.infrastructure import logs


@pytest.mark.parametrize("logger", ["aiormq.connection", "aio_pika.connection", "asyncpg.pool"])
def test_a_library_writes_no_plain_text_about_an_outage(logger, caplog):
    logs.configure()
    logging.getLogger(logger).error("The connection was lost.")
    assert caplog.records == []
