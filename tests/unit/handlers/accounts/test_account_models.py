"""Compare random sequences of messages with a short model of the rules (rules 20, 21, 37)."""

from dataclasses import dataclass, field
from datetime import UTC, date, datetime, timedelta
from random import Random
from typing import Any

import pytest

from handlers.outcomes import Done
from messages.account import AccountDeactivated, AccountReinstated, AccountRevoked
from messages.credential import CredentialChanged
from store.accounts.credentials import Kind
from tests.helpers.account_life import ROBIN, account, causes, log_in, open_as, suspension
from tests.unit.handlers.bench import NOW, PASSWORD, HandlerBench

pytestmark = pytest.mark.long

NUMBERS: dict[Kind, str] = {"csp": "CSP.1", "dea": "AB1234563", "license": "D.1"}
STEPS = ("suspend", "until", "reinstate", "revoke", "deactivate", "lapse", "renew", "ends_soon", "day", "day", "day")


@dataclass
class Model:
    """A short model of an account: its closed state, suspension by an administrator, and credentials."""

    closed: str = ""
    by_administrator: bool = False
    until: date | None = None
    ends: dict[str, date] = field(default_factory=dict)
    noticed: set[str] = field(default_factory=set)

    @property
    def state(self) -> str:
        return self.closed or ("suspended" if self.by_administrator or self.noticed else "active")

    def report(self, kind: str, end: date, today: date) -> None:
        self.ends[kind] = end
        if not self.closed:
            self.follow({kind}, today)

    def follow(self, kinds: set[str], today: date) -> None:
        for kind in kinds & self.ends.keys():
            (self.noticed.add if self.ends[kind] <= today else self.noticed.discard)(kind)

    def day(self, today: date) -> None:
        if self.until is not None and self.until <= today:
            self.by_administrator, self.until = False, None
        if not self.closed:
            self.noticed |= {kind for kind, end in self.ends.items() if end <= today}


def _step(model: Model, step: str, kind: Kind, today: date) -> Any:
    """Apply a step to the model, and return its message."""
    to: Any = {"account_id": "REG-1", "administrator": "a@example.org"}
    match step:
        case "suspend" | "until":
            until = today + timedelta(days=3) if step == "until" else None
            if not model.closed:
                model.by_administrator, model.until = True, until
            return suspension(until=until)
        case "revoke":
            model.closed = "revoked"
            return AccountRevoked(ground="other", **to)
        case "deactivate":
            model.closed = model.closed or "deactivated"
            return AccountDeactivated(ground="other", **to)
        case "reinstate":
            if model.closed:
                model.closed = ""
                model.follow(set(model.ends), today)
                model.by_administrator, model.until = False, None
            elif model.by_administrator:
                model.by_administrator, model.until = False, None
                model.follow(set(model.ends), today)
            return AccountReinstated(**to)
    ends = {"lapse": None, "renew": date.max, "ends_soon": today + timedelta(days=2)}[step]
    status: Any = "lapsed" if step == "lapse" else "active"
    model.report(kind, today if step == "lapse" else ends or date.max, today)
    return CredentialChanged(credential=kind, number=NUMBERS[kind], status=status, expires_on=ends)


@pytest.mark.parametrize("seed", range(6))
async def test_rules_20_21_the_state_follows_from_the_causes(bench: HandlerBench, seed: int) -> None:
    """Compare the state and its causes after each of eighty random steps."""
    random, model = Random(seed), Model()
    await open_as(bench, "REG-1", "Dentist", email=ROBIN, numbers=NUMBERS)
    states = set()
    for _ in range(80):
        step, kind = random.choice(STEPS), random.choice(list(NUMBERS))
        today = bench.programme.policy.local_date(bench.now)
        if step == "day":
            bench.now += timedelta(days=1)
            model.day(today + timedelta(days=1))
            for sweep in ("suspensions_ended", "credential_expiry"):
                await bench.sweep(today + timedelta(days=1), sweep)
        else:
            await bench.send(_step(model, step, kind, today))
        state = (await account(bench)).state
        assert state == model.state, step
        if not model.closed:
            open_causes = {f"credential:{kind}" for kind in model.noticed}
            assert set(await causes(bench)) == open_causes | ({"administrator"} if model.by_administrator else set())
        states.add(state)
    assert states == {"active", "suspended", "revoked", "deactivated"}


@pytest.mark.parametrize("seed", range(6))
async def test_rule_37_the_lock_follows_from_the_failures(bench: HandlerBench, seed: int) -> None:
    """Compare the answers to sixty random logins."""
    random = Random(seed)
    await bench.open_account()
    failures: list[datetime] = []
    lock = timedelta(minutes=10)
    locked_until = datetime.min.replace(tzinfo=UTC)
    for _ in range(60):
        bench.now += timedelta(minutes=random.choice((0, 1, 3, 9, 25, 61, 6 * 24 * 60)))
        is_right = random.random() < 0.25
        answer = (await log_in(bench, PASSWORD if is_right else "Wrong-Horse"))["login"]
        if bench.now < locked_until:
            assert answer == "locked"
            continue
        if is_right:
            failures.clear()
            lock = timedelta(minutes=10)
            assert answer == "granted"
            continue
        if failures and bench.now - failures[0] >= timedelta(days=7):
            failures.clear()
        failures.append(bench.now)
        if len(failures) == 4:
            failures.clear()
            locked_until, lock = bench.now + lock, 2 * lock
        assert answer == ("locked" if bench.now < locked_until else "wrong")
    assert bench.now > NOW


async def test_every_step_of_the_model_is_accepted(bench: HandlerBench) -> None:
    await open_as(bench, "REG-1", "Dentist", email=ROBIN, numbers=NUMBERS)
    for step in ("suspend", "reinstate", "lapse", "renew", "ends_soon", "deactivate", "reinstate", "revoke"):
        assert isinstance(await bench.send(_step(Model(), step, "dea", NOW.date())), Done), step
