"""Run a script against one version of the product: ``python -P player.py SCRIPT.json RESULTS.json``.

This file also runs on the code of 0.6.0, so it imports nothing from ``bench``. Its users act on the emails that reach them. The
handlers, scheduled jobs and relay are real, but only the daily email is rendered, and the mail server is a list with a quota.
"""

import asyncio
import email
import email.policy
import json
import math
import os
import re
import sqlite3
import sys
import time
from collections import deque
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import asynccontextmanager, closing
from dataclasses import dataclass, field, replace
from datetime import date, datetime, timedelta
from functools import partial
from pathlib import Path
from typing import Any

import structlog

from handlers.outcomes import Done, Outcome
from handlers.program.policy import Policy
from handlers.registry import handlers
from handlers.secrets.links import decrypt_links
from handlers.sweeps import sweeps
from messages.account import (
    AccountLoginAttempted,
    AccountPasswordReset,
    AccountPasswordResetRequested,
    AccountPasswordSet,
    AccountTermsAccepted,
)
from messages.answer_sealing import make_key, open_sealed, public_part
from messages.codec import Limits, decode
from messages.delegate import DelegateConfirmed
from messages.envelope import Envelope
from messages.history import HistoryRequested
from messages.list import ListRequested
from messages.message import Message
from messages.session import SessionLaunched, session_hash
from notifier.render import Notice, Renderer
from notifier.transport import Accepted, BeforeFinal, Refused, SendResult
from store.accounts import delegates
from store.contract import Transaction, is_postgres
from store.engines.sqlite import SqliteTransaction
from tests.helpers.histories import Office
from tests.helpers.records import know_drugs
from tests.unit.handlers.bench import Bench, example_programme
from workers.factory import open_store, use_patient_secret
from workers.relay.mail import MailSender
from workers.scheduler.scheduler import Scheduler
from workers.settings import load_settings

_RESET = "account.password_reset"
_NPI_SYSTEM = "http://hl7.org/fhir/sid/us-npi"
_PATIENT = {"first_name": "Lee", "last_name": "Linden", "date_of_birth": date(1931, 2, 3)}
_SEARCH = {"patient": _PATIENT, "is_current_patient": True}
_DASHBOARD_ROUNDS = 15
_DASHBOARD_TURNS = 9
_DASHBOARD_ROWS = 5


class _ThreadlessStore:
    """Runs SQLite transactions in the caller's thread and without syncing, which takes a fraction of the time."""

    def __init__(self, path: str) -> None:
        self.connection = sqlite3.connect(path, isolation_level=None)
        self.connection.row_factory = sqlite3.Row
        self.connection.executescript(
            "PRAGMA journal_mode=MEMORY; PRAGMA locking_mode=EXCLUSIVE; PRAGMA synchronous=OFF; PRAGMA cache_size=-500000"
        )

    async def write[T](self, unit: Callable[[Transaction], Awaitable[T]]) -> T:
        self.connection.execute("BEGIN")
        with self.connection:
            return await unit(SqliteTransaction(self.connection))

    async def read[T](self, unit: Callable[[Transaction], Awaitable[T]]) -> T:
        return await unit(SqliteTransaction(self.connection))


class _NonRenderingBench(Bench):
    def _note(self, staged: object) -> None:
        """Skip the rendering with which tests check each email."""

    def seal_for(self, message_type: type[Message], secret: str) -> str:
        """Seal a secret for the next message, so that ``send`` need not seal it again."""
        return self._sealed(secret, Envelope(self.next_id, message_type.kind, "portal", b""))


class _Renderer(Renderer):
    def count_words(self, notice: Notice) -> int:
        """Render an email, and count the words and links of its plain text."""
        message = email.message_from_bytes(self.render(notice).content, policy=email.policy.default)
        return len(re.findall(r"\S*\w\S*", message.get_body(("plain",)).get_content()))  # type: ignore[union-attr]

    def render_all(self, notices: Sequence[Notice]) -> Sequence[Notice]:  # type: ignore[override]
        return notices


@dataclass
class _QuotaMailServer:
    """Accepts a limited number of emails in 24 hours."""

    bench: Bench
    quota: int
    accepted_times: deque[datetime] = field(default_factory=deque)
    emails_by_day: dict[str, int] = field(default_factory=dict)
    delivered: list[Notice] = field(default_factory=list)

    async def send(self, notices: Sequence[Notice], before_final: BeforeFinal) -> SendResult:
        await before_final()
        now = self.bench.now
        while self.accepted_times and self.accepted_times[0] <= now - timedelta(hours=24):
            self.accepted_times.popleft()
        if len(self.accepted_times) >= self.quota:
            return Refused(554, "5.2.0 SubmissionQuotaExceededException")
        self.accepted_times.append(now)
        day = self.bench.today.isoformat()
        self.emails_by_day[day] = self.emails_by_day.get(day, 0) + 1
        self.delivered += notices
        return Accepted("250 queued")


class _Player:
    """Each public method performs the script's action of the same name."""

    def __init__(self, bench: Bench) -> None:
        self.bench = bench
        self.unread: dict[str, Notice] = {}
        """The newest email that each user will act on, by address."""
        self.answer_key = public_part(make_key())
        self.reset_links: dict[str, str] = {}
        self.log: dict[str, list[Any]] = {"notices": [], "resets": [], "passwords": [], "confirmations": []}
        self.daily_email_words: list[int] = []
        self.renderer = _Renderer(bench._renderer._sender)

    @property
    def _today(self) -> str:
        return self.bench.today.isoformat()

    @property
    def _office(self) -> Office:
        return Office(self.bench.store, self.bench.programme, self.bench.now)

    async def set_up(self, quota: int, administrators: list[str], habits: dict[str, dict[str, Any]]) -> None:
        bench = self.bench
        bench.programme = programme = replace(bench.programme, administrators=tuple(administrators))
        self.habits = habits
        self.server = _QuotaMailServer(bench, quota)
        self.scheduler = Scheduler(bench.store, programme, lambda: bench.now, "bench")
        self.relay = MailSender(
            bench.store,
            self.renderer,
            self.server,  # type: ignore[arg-type]
            lambda: bench.now,
            "bench",
            lease_seconds=120,
            open_links=partial(decrypt_links, vault=programme.vault),
            policy=programme.policy,
        )
        await know_drugs(bench.store)

    async def send_message(self, kind: str, fields: dict[str, Any], sender: str) -> None:
        message = decode(Envelope("script", kind, sender, json.dumps(fields).encode()), Limits())
        reply = await self._send(message)
        if reply.get("refused"):
            raise SystemExit(f"{kind} has rejected rows at {self.bench.now}: {reply}")

    async def run_due_jobs(self) -> None:
        await self._office.read_all()
        await self.scheduler.run_due(waits_for_reports=False)
        await self._deliver()

    async def run_job(self, name: str) -> None:
        await self.scheduler.run_sweep(sweeps()[name], self.bench.today)
        await self._deliver()

    async def read_mail(self, share: float) -> None:
        """Let a share of the users with unread emails act on them."""
        addresses = list(self.unread)[: math.ceil(len(self.unread) * share)]
        needing_reset = []
        for address in addresses:
            template = self.unread.pop(address).name
            if template == "delegate.roster_due":
                await self._confirm_delegates(address)
            elif template == "account.password_expiring" and await self._sign_in(address):
                await self._set_password(address, AccountPasswordSet, account_id=self.habits[address]["account_id"])
            else:
                needing_reset.append(address)
        await self._reset_passwords(needing_reset)

    async def _reset_passwords(self, addresses: list[str]) -> None:
        """Let users without a valid password request a link, and sign in if it arrives at once."""
        for address in addresses:
            await self._send(AccountPasswordResetRequested(address=address))
        self.reset_links.clear()
        await self._deliver()
        for address in addresses:
            link = self.reset_links.get(address)
            self.log["resets"].append([self._today, link is not None])
            if link:
                path, _, token = link.partition("#")
                fields = {
                    "reset_id": path.rpartition("/")[2],
                    "token": self.bench.seal_for(AccountPasswordReset, token),
                }
                await self._set_password(address, AccountPasswordReset, **fields)
                await self._sign_in(address)
        await self._deliver()

    async def set_first_passwords(self, addresses: list[str]) -> None:
        """Give these users a password, as an invitation and a reset link would on a day that is not played in full."""
        for address in addresses:
            if "password" not in self.habits[address]:
                await self._set_password(address, AccountPasswordSet, account_id=self.habits[address]["account_id"])

    async def launch(self, npis: list[str], *, opens_report: bool) -> list[bool]:
        """Open the portal from an EHR, and accept any new terms. Return for each user whether that worked without a password."""
        return [await self._launch(npi, opens_report=opens_report) for npi in npis]

    async def search(self, pairs: list[tuple[str, str | None]]) -> None:
        """Let each user search for a patient. A pair has the user, and the supervisor if the user is a delegate."""
        for account_id, supervisor_id in pairs:
            outcome = await self._search(f"{account_id}-{self._today}", account_id, on_behalf_of=supervisor_id)
            if not isinstance(outcome, Done):
                raise SystemExit(f"A search was rejected at {self.bench.now}: {outcome!r}")

    async def read_list(self, request: dict[str, str]) -> list[dict[str, Any]] | None:
        """Return the rows of all pages of an administrator's list, or None if this version lacks a filter."""
        if not request.keys() <= ListRequested.model_fields.keys():
            return None
        items = []
        while True:
            page = await self._read_page(request)
            items += [{"account_id": item["account_id"]} if "account_id" in item else item for item in page["items"]]
            if not page.get("next"):
                return items
            request = request | {"after": page["next"]}

    async def time_dashboard(self) -> dict[str, Any]:
        """Return the Dashboard's sections, and the median CPU time in seconds that the back end needs for them."""
        limit = {"limit": _DASHBOARD_ROWS} if "limit" in ListRequested.model_fields else {}
        durations = []
        for _ in range(_DASHBOARD_ROUNDS):
            started = time.process_time()
            page = await self._read_page({"list": "today", **limit})
            durations.append(time.process_time() - started)
        return {"sections": page["items"], "seconds": sorted(durations)[len(durations) // 2]}

    async def time_dashboard_in_turns(self, own_pipe: str, other_pipe: str, *, begins: bool) -> list[float]:
        """Take turns with another player through two named pipes, so that both see the machine at the same speed."""
        durations = []
        own, other = os.open(own_pipe, os.O_RDONLY), os.open(other_pipe, os.O_WRONLY)
        if begins:
            os.write(other, b".")
        for turn in range(1, _DASHBOARD_TURNS + 1):
            await asyncio.to_thread(os.read, own, 1)
            durations.append((await self.time_dashboard())["seconds"])
            if not begins or turn < _DASHBOARD_TURNS:
                os.write(other, b".")
        os.close(own)
        os.close(other)
        return durations

    async def report(self) -> dict[str, Any]:
        """Return what users received and did, each with its date."""
        return self.log | {"emails_by_day": self.server.emails_by_day, "daily_email_words": self.daily_email_words}

    async def _launch(self, npi: str, *, opens_report: bool) -> bool:
        request_id = f"launch-{self.bench.next_id}"
        session = session_hash(request_id)
        fields = {"session": session, "request_id": request_id, "ehr": "mercy", "subject": npi}
        identifiers = ({"system": _NPI_SYSTEM, "value": npi},)
        outcome = await self.bench.send(SessionLaunched.model_validate(fields | {"identifiers": identifiers}))
        if isinstance(outcome, Done) and opens_report:
            user = outcome.result["user"]
            await self._accept_terms(user["id"], user.get("terms_to_accept"))
            outcome = await self._search(request_id, user["id"], session=session)
        return isinstance(outcome, Done)

    async def _search(self, request_id: str, requester: str, **more: str | None) -> Outcome:
        fields = {"request_id": request_id, "requester": requester, "answer_key": self.answer_key}
        return await self._office.send(HistoryRequested.model_validate(fields | more | _SEARCH))

    async def _read_page(self, request: dict[str, Any]) -> dict[str, Any]:
        key = make_key()
        fields = request | {"administrator": self.bench.programme.administrators[0], "answer_key": public_part(key)}
        outcome = await self._office.send(ListRequested.model_validate_json(json.dumps(fields)))
        if not isinstance(outcome, Done):
            raise SystemExit(f"The list {request} was rejected: {outcome!r}")
        return {"items": []} | json.loads(open_sealed(outcome.result["sealed"], key))

    async def _deliver(self) -> None:
        while await self.relay.run_once():
            pass
        for notice in self.server.delivered:
            self.log["notices"].append([self._today, notice.name, notice.recipient, notice.facts.get("category")])
            if notice.name == _RESET:
                self.reset_links[notice.recipient] = str(notice.facts["link"])
            elif notice.name == "administrators.digest":
                self.daily_email_words.append(self.renderer.count_words(notice))
            elif self._will_act_on(notice):
                self.unread[notice.recipient] = notice
        self.server.delivered.clear()

    def _will_act_on(self, notice: Notice) -> bool:
        habits = self.habits.get(notice.recipient)
        if habits is None or habits["leaves_on"] <= self._today:
            return False
        match notice.name:
            case "account.invited":
                return True
            case "account.password_expiring":
                return habits["uses_portal"] and notice.facts["days_left"] <= habits["changes_password_days_before"]
            case "account.password_expired":
                return habits["uses_portal"]
            case "delegate.roster_due":
                return habits["confirms_delegates"]
        return False

    async def _set_password(self, address: str, message_type: type[Message], **fields: str) -> None:
        password = self.habits[address]["password"] = f"Right-Horse-{self.bench.next_id}"
        await self._send(message_type(password=self.bench.seal_for(message_type, password), **fields))
        self.log["passwords"].append([self._today, address])

    async def _sign_in(self, address: str) -> bool:
        password = self.bench.seal_for(AccountLoginAttempted, self.habits[address]["password"])
        outcome = await self.bench.send(AccountLoginAttempted(address=address, password=password))
        if isinstance(outcome, Done):
            await self._accept_terms(outcome.result["account_id"], outcome.result["terms_to_accept"])
        return isinstance(outcome, Done)

    async def _accept_terms(self, account_id: str, version: str | None) -> None:
        if version:
            accepted = {"account_id": account_id, "version": version, "accepted_at": self.bench.now}
            await self._send(AccountTermsAccepted(**accepted))

    async def _confirm_delegates(self, address: str) -> None:
        account_id = self.habits[address]["account_id"]
        links = await self.bench.store.read(lambda tx: delegates.list_open_links(tx, account_id))
        await self._send(DelegateConfirmed(supervisor=address, delegates=tuple(link.delegate_email for link in links)))
        self.log["confirmations"].append([self._today, address])

    async def _send(self, message: Message) -> dict[str, Any]:
        outcome = await self.bench.send(message)
        if not isinstance(outcome, Done):
            raise SystemExit(f"{message.kind} was rejected at {self.bench.now}: {outcome!r}")
        return dict(outcome.result or {})


@asynccontextmanager
async def _open_empty_store(location: str) -> AsyncIterator[Any]:
    async with open_store(load_settings(store=location)) as store:
        await store.migrate()
        await use_patient_secret(store)
        if is_postgres(location):
            yield store
            return
    threadless = _ThreadlessStore(location)
    with closing(threadless.connection):
        yield threadless


async def _play(script: dict[str, Any]) -> list[Any]:
    """Return the result of each step."""
    settings = script["settings"] | {"second_factor_required": False}
    known_settings = {name: value for name, value in settings.items() if name in Policy.model_fields}
    programme = replace(example_programme(), policy=Policy.model_validate_json(json.dumps(known_settings)))
    handlers()  # This imports every type of message, so that ``decode`` knows them.
    results = []
    async with _open_empty_store(os.environ["PMP_STORE"]) as store:
        player = _Player(_NonRenderingBench(store, programme))
        for step in script["steps"]:
            player.bench.now = datetime.fromisoformat(step["at"])
            perform = getattr(player, step["action"])
            results.append(await perform(**step["arguments"]))
    return results


def main() -> None:
    script_path, results_path = map(Path, sys.argv[1:])
    structlog.configure(wrapper_class=structlog.make_filtering_bound_logger("warning"))
    results = asyncio.run(_play(json.loads(script_path.read_text())))
    results_path.write_text(json.dumps(results))


if __name__ == "__main__":
    main()
