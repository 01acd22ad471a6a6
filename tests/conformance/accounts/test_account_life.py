"""Accounts on both databases: all statements once, and two changes at the same moment."""

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import date, datetime, timedelta
from typing import Any, cast

import pytest

from handlers.context import PrepareContext, ProgramSettings
from handlers.outcomes import Done, Outcome, Refuse
from handlers.registry import handlers
from messages.account import (
    AccountEligibilityKept,
    AccountEmailChangeConfirmed,
    AccountEmailChangeRequested,
    AccountLoginAttempted,
    AccountPasswordReset,
    AccountPasswordResetRequested,
    AccountPasswordSet,
    AccountProfileChanged,
    AccountReinstated,
    AccountTermsAccepted,
    AccountTermsPublished,
)
from messages.credential import CredentialRosterReceived, CspHolder
from messages.envelope import Envelope
from messages.message import Message
from store.accounts import accounts, credentials, delegates, suspensions
from store.contract import Conflict, Store, Transaction
from store.engines.sqlite import SqliteStore
from store.messaging import inbox, outbox
from tests.conformance.conftest import OpenStore
from tests.helpers.account_life import (
    ELIGIBILITY,
    LAPSED,
    ROBIN,
    UNREGISTERED,
    csp,
    fail,
    forget_traces,
    listed,
    log_in,
    result,
    rows_of,
    secret_link,
    suspension,
)
from tests.helpers.contexts import handler_context
from tests.unit.handlers.bench import NOW, PASSWORD, HandlerBench, example_programme

pytestmark = pytest.mark.concurrent

ADMIN = "a@example.org"


@pytest.fixture
async def bench(store: Store) -> HandlerBench:
    return HandlerBench(cast("SqliteStore", store), example_programme(invite_unregistered=True))


async def _state(bench: HandlerBench, name: str = "REG-1") -> str:
    account = await bench.store.read(lambda tx: accounts.get(tx, name))
    assert account is not None
    open_causes = await bench.store.read(lambda tx: suspensions.list_causes(tx, name))
    assert (account.state == "suspended") == bool(open_causes)
    return account.state


async def _store_credential(bench: HandlerBench, kind: credentials.Kind, number: str, name: str = "REG-1") -> None:
    await bench.store.write(lambda tx: credentials.set_number(tx, name, kind, number))


async def _done(bench: HandlerBench, *messages: Message) -> None:
    for message in messages:
        assert isinstance(await bench.send(message), Done), message.kind


async def test_rules_36_37_logins_and_new_passwords(bench: HandlerBench) -> None:
    await bench.open_account()
    assert (await log_in(bench))["login"] == "granted"
    assert [(await fail(bench))["login"] for _ in range(5)] == ["wrong"] * 3 + ["locked"] * 2
    await _done(bench, AccountPasswordResetRequested(address=ROBIN), AccountPasswordResetRequested(address=ROBIN))
    reset_id, secret = secret_link(bench)
    used = AccountPasswordReset(reset_id=reset_id, token=bench.seal(secret), password=bench.seal("Other-Horse"))
    await _done(bench, used)
    assert (await log_in(bench, "Other-Horse"))["login"] == "granted"
    await fail(bench)
    await forget_traces(bench, date(2026, 7, 1))
    assert len(await bench.sweep(date(2026, 9, 5))) == 1


@pytest.mark.long
@pytest.mark.parametrize(
    ("first_day", "last_day", "is_listed"),
    [(0, 9, True), (-9, 0, True), (0, 0, True), (1, 9, False), (-9, -1, False)],
)
async def test_the_range_of_expiring_passwords_includes_both_ends(bench, first_day, last_day, is_listed):
    await bench.open_account()
    account = await bench.store.read(lambda tx: accounts.get(tx, "REG-1"))
    expires_from = account.password_expires_on + timedelta(days=first_day)
    expires_to = account.password_expires_on + timedelta(days=last_day)

    async def list_account_ids(tx):
        pages = accounts.passwords_expiring(tx, expires_from=expires_from, expires_to=expires_to)
        return [password.account_id async for page in pages for password in page]

    assert await bench.store.read(list_account_ids) == (["REG-1"] if is_listed else [])


async def test_rules_22_26_profile_address_and_terms(bench: HandlerBench) -> None:
    await bench.open_account()
    await _done(bench, AccountProfileChanged(account_id="REG-1", job="Chief", employment="ended"))
    assert await listed(bench, ELIGIBILITY) == ["REG-1: no longer employed (reported today)"]
    await _done(bench, AccountEligibilityKept(account_id="REG-1", administrator=ADMIN))
    await _done(bench, AccountEmailChangeRequested(account_id="REG-1", new_email="lee@example.org"))
    change_id, secret = secret_link(bench)
    await _done(bench, AccountEmailChangeConfirmed(change_id=change_id, token=bench.seal(secret)))
    await _done(bench, AccountTermsPublished(version="2", effective_on=date(2026, 6, 1), administrator=ADMIN))
    assert (await log_in(bench, address="lee@example.org"))["terms_to_accept"] == "2"
    for _ in range(2):
        await _done(bench, AccountTermsAccepted(account_id="REG-1", version="2", accepted_at=NOW))
    assert (await log_in(bench, address="lee@example.org"))["terms_to_accept"] is None


async def test_rules_20_21_23_suspensions_and_their_causes(bench: HandlerBench) -> None:
    await bench.open_account()
    await bench.open_account("DEL", email="di@example.org")
    await bench.store.write(lambda tx: delegates.request_link(tx, "DEL", "REG-1", now=NOW))
    await bench.store.write(lambda tx: delegates.decide(tx, "DEL", "REG-1", "approved", now=NOW))
    page = await bench.store.read(lambda tx: anext(delegates.active_delegates(tx, "REG-1", page=1)))
    assert [one.account_id for one in page] == ["DEL"]
    await _store_credential(bench, "license", "PCT.1")
    await _done(bench, suspension(until=date(2026, 7, 1)), suspension(until=date(2026, 7, 2)))
    licence = csp("PCT.1", status="lapsed").model_copy(update={"credential": "license"})
    await _done(bench, licence)
    assert await _state(bench) == "suspended"
    await bench.sweep(date(2026, 7, 2), "suspensions_ended")
    assert await _state(bench) == "suspended"
    assert await listed(bench, LAPSED) == ["REG-1: state license is no longer active"]
    await _done(bench, licence.model_copy(update={"status": "active", "expires_on": date(2026, 7, 15)}))
    assert await _state(bench) == "active"
    assert len(await bench.sweep(date(2026, 7, 1), "credential_expiry")) == 1
    await bench.sweep(date(2026, 8, 1), "credential_expiry")
    assert await _state(bench) == "suspended"
    assert await bench.store.read(_history) == [
        "suspended", "suspension_ended", "suspension_ended", "suspended", "suspended", "suspended",
    ]  # fmt: skip


async def _history(tx: Transaction) -> list[str]:
    rows = await tx.rows("every.account_history", after=0, limit=1000)
    return [row["what"] for row in reversed(rows) if row["account_id"] == "REG-1"]


@pytest.mark.long
async def test_rule_5_a_long_roster_arrives_in_several_messages(bench: HandlerBench) -> None:
    await bench.open_account()
    await bench.store.write(lambda tx: credentials.set_number(tx, "REG-1", "csp", "CSP 7"))
    holders = tuple(CspHolder(csp_number=f"CSP.{n}", name=f"Dr. {n}", email=f"no{n}@example.org") for n in range(1000))
    for part, news in ((holders[:600], 600), (holders[400:], 600), (holders[:10], 10)):
        outcome = await bench.send(CredentialRosterReceived(as_of=NOW, holders=part))
        assert isinstance(outcome, Done)
        assert dict(outcome.result or {})["news"] == news
    older = CredentialRosterReceived(as_of=NOW - timedelta(days=1), holders=holders[:100])
    assert await bench.send(older) == Done({"news": 0, "accounts_changed": 0, "wrong": []})
    assert (await rows_of(bench, UNREGISTERED)).number == 999
    assert len(await bench.sweep(date(2026, 6, 16), "unregistered_prescribers")) == 999
    assert await bench.sweep(date(2026, 6, 17), "unregistered_prescribers") == []


@dataclass
class Races:
    """Two processes with their own connections, which change one account."""

    stores: Sequence[Store]
    programme: ProgramSettings
    number: int = 0
    conflicts: int = 0

    async def run(self, *makes: Any, now: datetime = NOW) -> list[Outcome]:
        """Handle messages at the same moment. After a conflict, handle a message again, as the main path does."""
        prepared = [await self._prepared(store, make, now) for store, make in zip(self.stores, makes, strict=True)]
        return list(
            await asyncio.gather(
                *(
                    self._handled(store, make, one, now)
                    for store, make, one in zip(self.stores, makes, prepared, strict=True)
                )
            )
        )

    async def _prepared(self, store: Store, make: Any, now: datetime) -> tuple[Message, Envelope, Any]:
        self.number += 1
        envelope = Envelope(f"race-{self.number}", "", "portal", b"")
        message: Message = make(lambda secret: self._seal(secret, envelope))
        handler = handlers()[message.kind]
        read_first, snapshot = handler.read_first, None
        if read_first is not None:
            snapshot = await store.read(lambda tx: read_first(tx, message))
        prepare = handler.prepare
        return (
            message,
            envelope,
            prepare and prepare(message, PrepareContext(envelope, self.programme, now, now, snapshot)),
        )

    def _seal(self, secret: str, envelope: Envelope) -> str:
        return self.programme.vault.sealing_key.seal(
            secret, sender=envelope.sender, kind=envelope.kind, message_id=envelope.message_id, sealed_at=NOW
        )

    async def _handled(self, store: Store, make: Any, made: tuple[Message, Envelope, Any], now: datetime) -> Outcome:
        while True:
            message, envelope, prepared = made
            if isinstance(prepared, Refuse):
                return prepared

            async def unit(
                tx: Transaction, message: Message = message, envelope: Envelope = envelope, prepared: Any = prepared
            ) -> Outcome:
                (seq,) = (await inbox.claim_all(tx, [envelope], now)).values()
                context = handler_context(tx, envelope, message, self.programme, seq=seq, now=now, prepared=prepared)
                (outcome,) = await handlers()[message.kind].handle_all([context])
                await outbox.stage_all(tx, context.outgoing, now)
                return outcome

            try:
                return await store.write(unit)
            except Conflict:
                self.conflicts += 1
                made = await self._prepared(store, make, now)


@pytest.fixture
async def races(open_store: OpenStore, bench: HandlerBench) -> Races:
    await bench.open_account()
    return Races([bench.store, await open_store()], bench.programme)


def _attempt(password: str) -> Any:
    return lambda seal: AccountLoginAttempted(address=ROBIN, password=seal(password))


def _set(password: str) -> Any:
    return lambda seal: AccountPasswordSet(account_id="REG-1", password=seal(password))


def _reset(link: tuple[str, str], password: str) -> Any:
    return lambda seal: AccountPasswordReset(reset_id=link[0], token=seal(link[1]), password=seal(password))


async def _link(bench: HandlerBench) -> tuple[str, str]:
    await _done(bench, AccountPasswordResetRequested(address=ROBIN))
    return secret_link(bench)


async def _works(bench: HandlerBench, password: str) -> bool:
    account = await bench.store.read(lambda tx: accounts.get(tx, "REG-1"))
    assert account is not None
    return bench.programme.vault.is_hash_of(account.password_hash, password)


async def test_a_password_is_reset_and_changed_at_the_same_moment(bench: HandlerBench, races: Races) -> None:
    """The change wins: it makes the link invalid, or it is handled again after the reset."""
    reset, change = await races.run(_reset(await _link(bench), "Reset-Horse"), _set("Other-Horse"))
    assert isinstance(change, Done)
    assert isinstance(reset, Done) or (isinstance(reset, Refuse) and reset.code == "link_not_valid")
    assert races.conflicts == 1 or isinstance(reset, Refuse)
    assert await _works(bench, "Other-Horse")


async def test_a_link_is_used_twice_at_the_same_moment(bench: HandlerBench, races: Races) -> None:
    """It works once."""
    link = await _link(bench)
    outcomes = await races.run(_reset(link, "First-Horse"), _reset(link, "Second-Horse"))
    assert sorted(type(one).__name__ for one in outcomes) == ["Done", "Refuse"]
    assert await _works(bench, "First-Horse" if isinstance(outcomes[0], Done) else "Second-Horse")


async def test_two_links_are_requested_at_the_same_moment(bench: HandlerBench, races: Races) -> None:
    """Only the later one works (rule 36)."""
    ask = lambda _seal: AccountPasswordResetRequested(address=ROBIN)  # noqa: E731
    assert all(isinstance(one, Done) for one in await races.run(ask, ask))
    assert await bench.store.write(lambda tx: tx.run("resets.replace", address_key=ROBIN)) == 1


async def test_rule_37_two_logins_fail_at_the_same_moment(bench: HandlerBench, races: Races) -> None:
    """The address is locked once, and its owner gets one email."""
    for _ in range(3):
        await fail(bench)
    outcomes = await races.run(_attempt("Wrong-Horse"), _attempt("Worse-Horse"))
    assert [result(one)["login"] for one in outcomes] == ["locked", "locked"]
    assert await _staged(bench, "account.locked") == 1


async def test_rule_37_a_right_and_a_wrong_login_at_the_same_moment(bench: HandlerBench, races: Races) -> None:
    for _ in range(3):
        await fail(bench)
    outcomes = await races.run(_attempt("Wrong-Horse"), _attempt(PASSWORD))
    answers = tuple(result(one)["login"] for one in outcomes)
    assert answers in {("wrong", "granted"), ("locked", "locked")}


async def _staged(bench: HandlerBench, name: str) -> int:
    leased = await bench.store.write(
        lambda tx: outbox.lease(tx, "mail", now=NOW, leased_until=NOW + timedelta(days=1), leased_by="t", limit=100)
    )
    return sum(one.name == name for one in leased)


async def test_an_account_is_suspended_and_reinstated_at_the_same_moment(bench: HandlerBench, races: Races) -> None:
    """The later message decides."""
    await _done(bench, suspension())
    again = lambda _seal: suspension(until=date(2026, 7, 1))  # noqa: E731
    back = lambda _seal: AccountReinstated(account_id="REG-1", administrator=ADMIN)  # noqa: E731
    outcomes = await races.run(again, back)
    assert all(isinstance(one, Done) for one in outcomes)
    assert await _state(bench) in {"active", "suspended"}


async def test_a_credential_expires_while_the_account_is_reinstated(bench: HandlerBench, races: Races) -> None:
    """The account stays suspended."""
    await _store_credential(bench, "license", "PCT.1")
    await _done(bench, suspension())
    lapse = lambda _seal: csp("PCT.1", status="lapsed").model_copy(update={"credential": "license"})  # noqa: E731
    back = lambda _seal: AccountReinstated(account_id="REG-1", administrator=ADMIN)  # noqa: E731
    await races.run(lapse, back)
    assert await _state(bench) == "suspended"
    assert await bench.store.read(lambda tx: suspensions.list_causes(tx, "REG-1")) == ["credential:license"]


async def test_two_accounts_change_to_the_same_address(bench: HandlerBench, races: Races) -> None:
    """Only one of them gets it."""
    await bench.open_account("REG-2", email="sam@example.org")
    links = []
    for name in ("REG-1", "REG-2"):
        await _done(bench, AccountEmailChangeRequested(account_id=name, new_email="lee@example.org"))
        links.append(secret_link(bench))

    def confirm(link: tuple[str, str]) -> Any:
        return lambda seal: AccountEmailChangeConfirmed(change_id=link[0], token=seal(link[1]))

    outcomes = await races.run(confirm(links[0]), confirm(links[1]))
    assert sorted(one.code if isinstance(one, Refuse) else "done" for one in outcomes) == ["address_in_use", "done"]
