"""The operators on call read that an alert is resolved only if it is gone."""

from dataclasses import replace

import pytest

from notifier.render import build_preview
from store.messaging import outbox
from store.messaging.outbox import OutgoingMessage
from store.operations import alarms


@pytest.mark.parametrize(("is_held", "word"), [(False, "Resolved"), (True, "No longer urgent")])
async def test_an_alert_that_remains_with_less_urgency_is_not_called_resolved(bench, is_held, word):
    bench.programme = replace(bench.programme, operators_on_call=("ops@example.org",))
    await bench.store.write(lambda tx: alarms.begin(tx, "mail_held", bench.now))
    if is_held:
        email = OutgoingMessage("mail", "ticket.answered", "bo@example.org", {"number": "T2026-000001"})
        await bench.store.write(lambda tx: outbox.stage_all(tx, [email], bench.now))
        await bench.change("UPDATE outbox SET state = 'held'")
    await bench.sweep(bench.today, "operators_on_call")
    assert build_preview(bench.written[-1]).subject.startswith(f"{word}: ")
