"""Short functions to open accounts, log in and read the result."""

import json
from datetime import date
from typing import Any

from handlers.context import Context
from handlers.digest import DigestContext, SectionRows, sections
from handlers.outcomes import Done, Outcome, Refuse
from handlers.secrets.links import decrypt_links
from handlers.sweeps import CleanupSweep, sweeps
from messages.account import (
    AccountLoginAttempted,
    AccountLoginFailed,
    AccountPasswordReset,
    AccountPasswordResetRequested,
    AccountSuspended,
)
from messages.credential import CredentialChanged
from store.accounts import accounts, credentials, suspensions
from store.accounts.accounts import Account
from store.accounts.credentials import Kind
from store.contract import Transaction
from tests.unit.handlers.bench import PASSWORD, HandlerBench

ROBIN = "robin@example.org"


async def open_as(
    bench: HandlerBench, name: str, role: str, *, email: str, numbers: dict[Kind, str] | None = None
) -> None:
    """Open an account with this role and these credentials."""
    await bench.open_account(name, email=email)
    await bench.change(f"UPDATE accounts SET role = '{role}' WHERE account_id = '{name}'")
    for kind, number in (numbers or {}).items():
        await bench.store.write(lambda tx, k=kind, n=number: credentials.set_number(tx, name, k, n))  # type: ignore[misc]


async def account(bench: HandlerBench, name: str = "REG-1") -> Account:
    """Return the account."""
    found = await bench.store.read(lambda tx: accounts.get(tx, name))
    assert found is not None
    return found


async def causes(bench: HandlerBench, name: str = "REG-1") -> list[str]:
    """Return why the account is suspended."""
    return list(await bench.store.read(lambda tx: suspensions.list_causes(tx, name)))


async def log_in(bench: HandlerBench, password: str = PASSWORD, *, address: str = ROBIN) -> dict[str, Any]:
    """Try to log in, and return the answer."""
    return result(await bench.send(AccountLoginAttempted(address=address, password=bench.seal(password))))


async def fail(bench: HandlerBench, *, address: str = ROBIN) -> dict[str, Any]:
    """Report a failed login of a portal, and return the answer."""
    return result(await bench.send(AccountLoginFailed(address=address)))


def result(outcome: Outcome) -> dict[str, Any]:
    """Return the answer to a login: ``granted`` or the code of the refusal, and the rest of the result."""
    if isinstance(outcome, Refuse):
        assert outcome.keeps_writes
        return {"login": outcome.code} | dict(outcome.result or {})
    assert isinstance(outcome, Done)
    return {"login": "granted"} | dict(outcome.result or {})


def secret_link(bench: HandlerBench) -> tuple[str, str]:
    """Return the id and the secret of the link in the last email."""
    (mail,) = [one for one in bench.mails if "link" in one.facts]
    opened = decrypt_links(json.loads(json.dumps(dict(mail.facts))), bench.programme.vault)
    path, _, secret = str(opened["link"]).partition("#")
    return path.rpartition("/")[2], secret


def suspension(name: str = "REG-1", *, until: date | None = None) -> AccountSuspended:
    """Return a message that suspends an account."""
    return AccountSuspended(
        account_id=name, administrator="a@example.org", ground="not_cooperating", reason="No answer.", until=until
    )


def csp(number: str = "CSP.1", *, status: Any = "active", expires_on: date | None = None) -> CredentialChanged:
    """Return a report about a CSP registration."""
    return CredentialChanged(credential="csp", number=number, status=status, expires_on=expires_on)


async def rows_of(bench: HandlerBench, place: int) -> SectionRows:
    """Return what the digest's section at a place finds now."""
    (section,) = [one for one in sections() if one.place == place]

    async def unit(tx: Transaction) -> SectionRows:
        return await section.find(DigestContext(tx=tx, programme=bench.programme, now=bench.now))

    return await bench.store.read(unit)


async def listed(bench: HandlerBench, place: int) -> list[str]:
    """Return the texts of these rows."""
    return list((await rows_of(bench, place)).rows)


ELIGIBILITY, LAPSED, UNREGISTERED = 40, 41, 42


async def forget_traces(bench: HandlerBench, on: date) -> None:
    """Delete old failures and links, as on this day."""
    chore = sweeps()["login_traces"]
    assert isinstance(chore, CleanupSweep)
    now = bench.programme.policy.day_begins(on)
    for one in chore.chores:
        while await bench.store.write(lambda tx, one=one: one(Context(tx=tx, programme=bench.programme, now=now))):  # type: ignore[misc]
            pass


async def reset(bench, password="Other-Horse"):
    await bench.send(AccountPasswordResetRequested(address=ROBIN))
    link, token = secret_link(bench)
    return await bench.send(AccountPasswordReset(reset_id=link, token=bench.seal(token), password=bench.seal(password)))
