"""Links for a new password: they work once and for twenty minutes (rules 30, 31, 35–38)."""

from collections.abc import Iterator
from datetime import UTC, date, datetime, timedelta
from typing import Any

import pytest

from handlers.outcomes import DONE, Done, Outcome, Refuse
from handlers.secrets import Vault
from messages.account import (
    AccountLoginAttempted,
    AccountLoginFailed,
    AccountPasswordReset,
    AccountPasswordResetRequested,
    AccountPasswordSet,
)
from messages.message import Message
from messages.registration import RegistrationWithdrawn
from messages.session import session_hash
from store.engines.sqlite import SqliteTransaction
from tests.helpers.account_life import ROBIN, account, fail, log_in, secret_link
from tests.unit.handlers.bench import NOW, PASSWORD, HandlerBench

NEW = "Other-Horse"
STRANGER = "nobody@example.org"
MINUTE = timedelta(minutes=1)


async def _ask(bench: HandlerBench, address: str = ROBIN) -> Outcome:
    return await bench.send(AccountPasswordResetRequested(address=address))


async def _use(bench: HandlerBench, link: tuple[str, str], password: str = NEW) -> Outcome:
    return await bench.send(
        AccountPasswordReset(reset_id=link[0], token=bench.seal(link[1]), password=bench.seal(password))
    )


def _code(outcome: Outcome) -> str:
    assert isinstance(outcome, Refuse)
    return outcome.code


async def test_rule_36_a_link_sets_a_new_password(bench: HandlerBench) -> None:
    await bench.open_account()
    assert await _ask(bench) == DONE
    assert bench.sent == [("account.password_reset", ROBIN)]
    assert bench.mails[0].facts["minutes_valid"] == 20
    assert await _use(bench, secret_link(bench)) == Done({"expires_on": "2026-09-13"})
    assert bench.sent == [("account.password_changed", ROBIN)]
    assert (await log_in(bench, NEW))["login"] == "granted"
    assert (await log_in(bench))["login"] == "wrong"


async def test_rule_36_a_link_works_once(bench: HandlerBench) -> None:
    await bench.open_account()
    await _ask(bench)
    link = secret_link(bench)
    assert isinstance(await _use(bench, link), Done)
    assert _code(await _use(bench, link, "Third-Horse")) == "link_not_valid"
    assert (await log_in(bench, NEW))["login"] == "granted"


async def test_rule_36_a_link_works_for_twenty_minutes(bench: HandlerBench) -> None:
    await bench.open_account()
    await _ask(bench)
    link = secret_link(bench)
    bench.now = NOW + 20 * MINUTE
    assert _code(await _use(bench, link)) == "link_not_valid"
    bench.now = NOW + 20 * MINUTE - timedelta(microseconds=1)
    assert isinstance(await _use(bench, link), Done)


async def test_rule_36_only_the_last_link_works(bench: HandlerBench) -> None:
    await bench.open_account()
    await _ask(bench)
    earlier = secret_link(bench)
    await _ask(bench)
    later = secret_link(bench)
    assert _code(await _use(bench, earlier)) == "link_not_valid"
    assert isinstance(await _use(bench, later), Done)


async def test_rule_36_a_link_needs_its_secret(bench: HandlerBench) -> None:
    await bench.open_account()
    await _ask(bench)
    reset_id, secret = secret_link(bench)
    assert _code(await _use(bench, (reset_id, "guessed"))) == "link_not_valid"
    assert _code(await _use(bench, (reset_id, "guessed"), PASSWORD)) == "link_not_valid"
    assert _code(await _use(bench, ("unknown", secret))) == "link_not_valid"
    assert isinstance(await _use(bench, (reset_id, secret)), Done)


async def test_rule_36_an_address_may_request_three_links_in_an_hour(bench: HandlerBench) -> None:
    """This is the same for unknown addresses."""
    await bench.open_account()
    for address in (STRANGER, ROBIN):
        assert [await _ask(bench, address) for _ in range(3)] == [DONE] * 3
        links = bench.mails
        assert _code(await _ask(bench, address)) == "too_many_requests"
    bench.mails = links
    link = secret_link(bench)
    assert isinstance(await _use(bench, link), Done)
    bench.now = NOW + 60 * MINUTE
    assert await _ask(bench) == DONE


async def test_rules_30_31_a_refused_password_does_not_use_up_the_link(bench: HandlerBench) -> None:
    await bench.open_account()
    await _ask(bench)
    link = secret_link(bench)
    assert _code(await _use(bench, link, "weak")) == "password_too_weak"
    assert _code(await _use(bench, link, PASSWORD)) == "password_unchanged"
    assert isinstance(await _use(bench, link), Done)


async def test_rule_35_a_reset_replaces_an_expired_password(bench: HandlerBench) -> None:
    await bench.open_account()
    bench.now = datetime(2026, 9, 20, 15, 0, tzinfo=UTC)
    assert (await log_in(bench))["login"] == "expired"
    await _ask(bench)
    await _use(bench, secret_link(bench))
    assert (await log_in(bench, NEW))["login"] == "granted"
    assert (await account(bench)).password_expires_on == date(2026, 12, 19)


async def test_rule_37_a_reset_ends_a_lock(bench: HandlerBench) -> None:
    await bench.open_account()
    for _ in range(4):
        await fail(bench)
    assert (await log_in(bench))["login"] == "locked"
    await _ask(bench)
    await _use(bench, secret_link(bench))
    assert (await log_in(bench, NEW))["login"] == "granted"


async def test_a_new_password_makes_earlier_links_invalid(bench: HandlerBench) -> None:
    await bench.open_account()
    await _ask(bench)
    link = secret_link(bench)
    await bench.send(AccountPasswordSet(account_id="REG-1", password=bench.seal(NEW)))
    assert _code(await _use(bench, link, "Third-Horse")) == "link_not_valid"


async def test_rule_20_links_of_a_closed_account_do_not_work(bench: HandlerBench) -> None:
    await bench.open_account()
    await _ask(bench)
    link = secret_link(bench)
    await bench.change("UPDATE accounts SET state = 'revoked'")
    assert _code(await _use(bench, link)) == "link_not_valid"
    assert await _ask(bench) == DONE
    assert bench.sent == []


class Work:
    """The statements that ran, and the hashes that were compared."""

    def __init__(self) -> None:
        self.statements: list[str] = []
        self.compared = 0


@pytest.fixture
def recorded(monkeypatch: pytest.MonkeyPatch) -> Iterator[Work]:
    """Record the statements of the store and the calls of the vault."""
    work = Work()
    for name in ("rows", "run", "insert_all"):
        monkeypatch.setattr(SqliteTransaction, name, _recording(work, getattr(SqliteTransaction, name)))
    is_hash_of = Vault.is_hash_of

    def counting(vault: Vault, hashed: str, password: str) -> bool:
        work.compared += 1
        return is_hash_of(vault, hashed, password)

    monkeypatch.setattr(Vault, "is_hash_of", counting)
    yield work


def _recording(work: Work, method: Any) -> Any:
    async def wrapped(tx: SqliteTransaction, statement: str, *args: Any, **values: Any) -> Any:
        work.statements.append(statement)
        return await method(tx, statement, *args, **values)

    return wrapped


async def _sizes(bench: HandlerBench) -> dict[str, int]:
    rows = await bench.store._writer.execute("SELECT name FROM sqlite_master WHERE type = 'table' ORDER BY name")
    return {row[0]: await bench.count(row[0]) for row in await rows.fetchall() if not row[0].startswith("sqlite_")}


async def _work_of(
    bench: HandlerBench, recorded: Work, messages: list[Any]
) -> list[tuple[Any, list[str], int, list[str]]]:
    """For each message: its outcome, its statements, the hashes compared, and the tables that grew or shrank."""
    found = []
    for make in messages:
        before = await _sizes(bench)
        message: Message = make()
        recorded.statements.clear()
        recorded.compared = 0
        outcome = await bench.send(message)
        statements, compared = list(recorded.statements), recorded.compared
        after = await _sizes(bench)
        found.append((outcome, statements, compared, [name for name in after if after[name] != before[name]]))
    return found


@pytest.mark.long
async def test_rule_36_known_and_unknown_addresses_cause_the_same_work(bench: HandlerBench, recorded: Work) -> None:
    """The answers, statements, changed tables and hashes are equal, also at the limits."""
    await bench.open_account()

    def journey(address: str) -> list[Any]:
        ask = lambda: AccountPasswordResetRequested(address=address)  # noqa: E731
        attempt = lambda: AccountLoginAttempted(address=address, password=bench.seal("Wrong-Horse"))  # noqa: E731
        failed = lambda: AccountLoginFailed(address=address)  # noqa: E731
        return [ask] * 5 + [attempt] * 6 + [failed] * 2

    known = await _work_of(bench, recorded, journey(ROBIN))
    unknown = await _work_of(bench, recorded, journey(STRANGER))
    assert known == unknown
    assert all(statements for _, statements, _, _ in known)
    assert [compared for _, _, compared, _ in known[5:11]] == [1, 1, 1, 1, 0, 0], "a locked address costs no hash"


async def test_rule_36_a_closed_registration_causes_the_same_work_as_an_unknown_address(bench, recorded):
    await bench.register()
    await bench.send(bench.email_verified())
    await bench.send(RegistrationWithdrawn(registration_id="REG-1"))

    def attempts(address):
        fields = {"address": address, "session": session_hash("one")}
        return [lambda: AccountLoginAttempted(password=bench.seal("Wrong-Horse"), **fields)] * 5

    assert await _work_of(bench, recorded, attempts(ROBIN)) == await _work_of(bench, recorded, attempts(STRANGER))


async def test_rule_38_the_store_does_not_contain_the_secret_of_a_link(bench: HandlerBench) -> None:
    await bench.open_account()
    await _ask(bench)
    _, secret = secret_link(bench)
    for file in bench.store.path.parent.iterdir():
        assert secret.encode() not in file.read_bytes()


async def test_rule_36_an_invalid_link_computes_no_hash(bench: HandlerBench, monkeypatch: pytest.MonkeyPatch) -> None:
    """Otherwise many invented links could keep the processor busy."""
    await bench.open_account()
    await _ask(bench)
    reset_id, secret = secret_link(bench)
    monkeypatch.setattr(Vault, "hash", lambda _vault, _password: pytest.fail("a password was hashed"))
    for link in ((reset_id, "guessed"), ("unknown", secret)):
        assert _code(await _use(bench, link)) == "link_not_valid"
    bench.now = NOW + 20 * MINUTE
    assert _code(await _use(bench, (reset_id, secret))) == "link_not_valid"
