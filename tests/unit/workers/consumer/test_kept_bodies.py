"""The body of a dead letter is stored only sealed to the workers' own key, and a replay opens it (rule 38)."""

import gzip
import json
from dataclasses import replace
from pathlib import Path

import pytest

from handlers.program.publishers import Publishers
from handlers.secrets import Vault, new_private_key
from handlers.secrets.stored_bodies import REFUSED_BYTES_MAX, open_body, seal_body
from messages.codec import Limits
from messages.envelope import BEGINNING_BYTES, Envelope, OriginalBody, compute_digest
from messages.errors import Permanent
from store.messaging import dead_letters
from store.operations.audit import Operator
from tests.unit.workers.processing import ProcessorBench, bench, threads, ticket

__all__ = ["bench", "threads"]  # fixtures
SECRET = "Forgotten-Horse-7"
_LOGIN = {"address": "robin@example.org", "password": SECRET}


@pytest.mark.parametrize(
    ("body", "encoding"),
    [
        (json.dumps(_LOGIN).encode(), ""),
        (json.dumps(_LOGIN).encode()[:-1], ""),
        (json.dumps({"new_password": SECRET}).encode(), ""),
        (json.dumps({"password": [SECRET]}).encode(), ""),
        (json.dumps({"body": json.dumps(_LOGIN)}).encode(), ""),
        (repr(_LOGIN).encode(), ""),
        (f"address=robin&password={SECRET}".encode(), ""),
        (f"<password>{SECRET}</password>".encode(), ""),
        (json.dumps({SECRET: 1}).encode(), ""),
        (gzip.compress(json.dumps(_LOGIN).encode()), "gzip"),
    ],
    ids=["JSON", "cut short", "other name", "list", "JSON in JSON", "Python", "form", "XML", "name of a field", "gzip"],
)
@pytest.mark.parametrize("kind", ["account.password_set", "account.unheard", "ticket.opened"])
async def test_rule_38_an_open_secret_is_stored_only_sealed(
    bench: ProcessorBench, kind: str, body: bytes, encoding: str, capfd: pytest.CaptureFixture[str]
) -> None:
    """Neither the store's files nor the log hold it, however it was written. The workers' key opens the whole body."""
    sent = Envelope("m1", kind, "portal", body, content_encoding=encoding, reply_to="answers")
    await bench.process(sent)
    assert (await bench.dead_letter())[1] == sent
    hidden = SECRET.encode() if not encoding else body
    for file in Path(bench.counted.path).parent.iterdir():
        assert hidden not in file.read_bytes()
    written = capfd.readouterr()
    assert SECRET not in written.out + written.err


async def test_rule_111_a_request_for_a_history_leaves_no_body(bench: ProcessorBench) -> None:
    """It names a patient, and may hold a private key by mistake. Size and digest stay."""
    body = json.dumps({"patient": {"last_name": SECRET}, "answer_key": {"d": SECRET}}).encode()
    await bench.process(Envelope("m1", "history.requested", "portal", body, reply_to="answers"))
    kept = (await bench.dead_letter())[1]
    assert (kept.body, kept.size) == (b"", len(body))


async def test_a_replayed_letter_is_opened_for_its_turn(bench: ProcessorBench) -> None:
    """It waits sealed. Then it has its effect, as if it had just arrived."""
    allowed = bench.processor.programme
    bench.processor.programme = replace(allowed, publishers=Publishers({}))
    await bench.process(ticket("t1"))
    bench.processor.programme = allowed
    end = bench.clock.now.replace(year=2027)
    assert await bench.store.write(
        lambda tx: dead_letters.replay(
            tx, 1, operator=Operator("sam"), reason="allowed now", now=bench.clock.now, gives_up_at=end
        )
    )
    assert b"ticket_id" not in bench.counted.rows("SELECT body FROM deferred")[0][0]
    await bench.run_deferred(seconds=1)
    assert bench.counted.tickets() == ["t1"]


async def test_a_replay_without_the_key_says_so(bench: ProcessorBench) -> None:
    """The letter is dead again, and nothing else stops."""
    await bench.process(replace(ticket("t1"), sender="stranger"))
    programme = bench.processor.programme
    bench.processor.programme = replace(programme, vault=Vault({"new": new_private_key()}))
    end = bench.clock.now.replace(year=2027)
    await bench.store.write(
        lambda tx: dead_letters.replay(
            tx, 1, operator=Operator("sam"), reason="x", now=bench.clock.now, gives_up_at=end
        )
    )
    await bench.run_deferred(seconds=1)
    assert bench.counted.dead() == ["not_authorised", "body_sealed"]


@pytest.mark.parametrize("kind", ["history.requested", "ticket.opened"])
async def test_a_sender_that_seals_with_an_unknown_key_is_refused(bench: ProcessorBench, kind: str) -> None:
    await bench.process(Envelope("m1", kind, "portal", b"sealed", reply_to="answers", sealed_with="retired"))
    assert bench.answers() == [("refused", "body_sealed")]


def test_without_a_sealing_key_nothing_is_stored_that_may_hold_a_secret() -> None:
    """Only kinds without sealed fields keep their body. Of the others size and digest stay, and who replays them is told."""
    none = Vault({})
    for kind, is_kept in (("ticket.opened", True), ("account.password_set", False), ("account.unheard", False)):
        sent = Envelope("m1", kind, "portal", b"password")
        kept = seal_body(sent, none)
        assert (kept.body, kept.size, kept.digest()) == (b"password" if is_kept else b"", 8, sent.digest())
        assert open_body(kept, none) == kept


def test_a_body_is_sealed_once_and_stays_the_same_message() -> None:
    """Size and digest are those of what was sent, also where only the beginning was kept."""
    vault = Vault({"k1": new_private_key()})
    whole = OriginalBody(20_000_000, compute_digest(b"x", "ticket.opened"))
    for sent in (
        Envelope("m1", "ticket.opened", "p", b"x"),
        Envelope("m1", "a.b", "p", b"y" * BEGINNING_BYTES, whole=whole),
    ):
        kept = seal_body(sent, vault)
        assert seal_body(kept, vault) is kept
        assert (kept.size, kept.digest()) == (sent.size, sent.digest())
        assert open_body(kept, vault) == sent
    with pytest.raises(Permanent, match="key that the workers do not have"):
        open_body(kept, Vault({}))


async def test_refused_bodies_do_not_fill_the_disk(bench: ProcessorBench) -> None:
    """Of a large one the beginning is kept. The same message again is still known."""
    bench.processor.limits = Limits()
    sent = replace(ticket("T-1"), body=b"x" * 900_000)
    await bench.process(sent)
    await bench.process(sent)
    code, kept = await bench.dead_letter()
    assert (code, kept.size, kept.digest(), len(kept.body)) == ("not_json", sent.size, sent.digest(), REFUSED_BYTES_MAX)
    assert bench.counted.number("SELECT count(*) FROM dead_letters") == 1
    assert bench.counted.number("SELECT max(length(body)) FROM dead_letters") < REFUSED_BYTES_MAX + 100
