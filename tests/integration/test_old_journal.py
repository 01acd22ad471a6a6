"""Recover a backup of release 0.1.0 from a journal that this release wrote.

Its client and its workers continued the kept store ``format2`` on RabbitMQ 4.0. ``journal_0.1.0.jsonl`` has the entries as the
stream delivered them, with the end mark of that release's `pmp recover`. Only the machine's name in that mark was replaced.
"""

import base64
import json
from datetime import datetime, timedelta
from pathlib import Path

import pytest
import time_machine

from frontends.cli.operators.recover import recover
from tests.helpers.every_row import every_row
from tests.releases.stores.copies import restore, settings_of
from workers.broker.delivery_buffer import Delivered

OUTCOMES = {
    "before-backup": "done", "answer": "done", "ticket": "done", "ticket#e1d7ce4dd09c5ce8420ee33e20c20b0b": "refused",
    "password": "done", "registration": "done", "records": "done", "file": "refused", "broken": "refused",
    "revocation": "done", "9c410f78bea844799a99a57d30f97c41": "done",
}  # fmt: skip
"""The inbox of the release, without its request for a history."""


def entries():
    for tag, line in enumerate(Path(__file__).with_name("journal_0.1.0.jsonl").read_text().splitlines(), 1):
        entry = json.loads(line)
        properties = entry["properties"]
        if "timestamp" in properties:
            properties["timestamp"] = datetime.fromisoformat(properties["timestamp"])
        body = entry["text"].encode() if "text" in entry else base64.b64decode(entry["base64"])
        yield Delivered(tag, False, entry["routing_key"], properties, body)


@pytest.mark.long
async def test_the_messages_end_as_in_the_release_and_the_missing_notes_are_reported(
    empty_store_url, tmp_path, monkeypatch, capsys
):
    journal = list(entries())

    async def read(_reader, _since, handle, _on_skip=None):
        await handle(journal)
        return True

    await restore("format2", empty_store_url)
    backup = await every_row(empty_store_url)
    settings = settings_of(empty_store_url, tmp_path, amqp_url="amqps://unused.invalid")
    monkeypatch.setattr("frontends.cli.app.load_settings", lambda: settings)
    monkeypatch.setattr("workers.recovery._journal_reader.JournalReader.read_batches", read)

    with time_machine.travel(journal[0].properties["timestamp"] + timedelta(days=1)):
        code = await recover(json=True)

    said = capsys.readouterr().out
    findings = {one["code"] for one in json.JSONDecoder().raw_decode(said, said.index('{\n  "journal"'))[0]["findings"]}
    assert (code, findings) == (1, {"no_notes", "decided_again", "not_done", "no_time", "not_searched"})
    tables = await every_row(empty_store_url)
    old = {row["message_id"] for row in backup["inbox"]}
    assert {row["message_id"]: row["state"] for row in tables["inbox"] if row["message_id"] not in old} == OUTCOMES
    before, after = ({row["account_id"]: row for row in one["accounts"]} for one in (backup, tables))
    assert after["mover"]["state"] == "revoked"
    assert after["forgetful"]["password_hash"] != before["forgetful"]["password_hash"]
    assert "RX30" in {row["prescription_number"] for row in tables["dispensations"]}
    assert not [row for row in tables["outbox"] if (row["channel"], row["state"]) == ("mail", "due")]
