"""The check of a session is answered without leaving a row anywhere."""

from dataclasses import replace
from datetime import timedelta

from messages.answer import Answer
from messages.session import SessionChecked, SessionEnded, session_hash
from store.accounts import sessions
from store.recovery import changes
from tests.unit.workers.processing import bench, enveloped, threads

__all__ = ["bench", "threads"]
MINE, OTHER = session_hash("mine"), session_hash("other")


async def test_checks_leave_no_row_and_no_note(bench):
    answers, now = [], bench.processor.clock()

    async def send(_, answer):
        answers.append(Answer.model_validate_json(answer))

    bench.processor.send_privately = send
    session = sessions.Session(MINE, "link", "", "bo@example.org", now - timedelta(minutes=1), now + timedelta(hours=1))
    await bench.store.write(lambda tx: sessions.insert(tx, session))
    await bench.store.write(changes.start_capturing)
    check = enveloped(SessionChecked(session=MINE), "m1")
    await bench.process(check, check, enveloped(SessionChecked(session=OTHER), "m2"))
    assert [(one.message_id, one.code) for one in answers] == [("m1", None), ("m1", None), ("m2", "session_over")]
    assert (await bench.store.read(lambda tx: sessions.get(tx, MINE))).seen_at == now
    for table in ("inbox", "outbox", "audit", "journal_changes"):
        assert bench.counted.number(f"SELECT count(*) FROM {table}") == 0

    await bench.process(check, enveloped(SessionEnded(session=MINE), "m3"), replace(check, message_id="m4", body=b"{}"))
    assert answers[-1].code == "session_over"
    assert bench.counted.rows("SELECT message_id, state FROM inbox") == [("m3", "done"), ("m4", "refused")]
