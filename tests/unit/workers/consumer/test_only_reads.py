"""A message that only reads is answered at once, and nothing of the answer is stored."""

from messages.answer import Answer
from messages.envelope import Envelope
from messages.list import ListRequested
from store.operations import audit
from tests.helpers.histories import a_key
from tests.helpers.people import open_account
from tests.unit.workers.processing import ProcessorBench, bench, enveloped, threads

__all__ = ["bench", "threads"]


async def test_a_repeated_message_reads_again_if_the_reader_still_may(bench: ProcessorBench) -> None:
    """Each time it is checked and audited. So nobody reads on with an old message."""
    answers: list[Answer] = []

    async def send(_: Envelope, answer: str) -> None:
        answers.append(Answer.model_validate_json(answer))

    bench.processor.send_privately = send
    await open_account(bench.store, "ADA")
    message = enveloped(ListRequested(list="tickets", reader="ADA", answer_key=a_key()), "m1")
    await bench.process(message, message)
    first, second = answers
    assert (first.status, second.status) == ("accepted", "accepted")
    assert first.result != second.result, "each answer is encrypted anew"
    assert bench.counted.rows("SELECT state, answer FROM inbox") == [("done", None)]
    assert bench.answers() == []
    await bench.store.write(lambda tx: tx.run("accounts.set_state", account_id="ADA", state="suspended", was="active"))
    await bench.process(message)
    assert len(answers) == 2
    assert bench.answers() == [("refused", "account_not_active")]
    rows = await bench.store.read(lambda tx: audit.list_recent(tx, ""))
    assert [row["outcome"] for row in rows] == ["done", "done", "refused account_not_active"]
