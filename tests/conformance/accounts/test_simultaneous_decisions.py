"""On PostgreSQL, two pieces of work that overlap end as one of their serial orders. All people are made up."""

import asyncio
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from datetime import timedelta
from itertools import count

import pytest

from handlers.sweeps import sweeps
from messages import account
from messages.codec import encode
from messages.credential import CredentialChanged, CredentialRosterReceived, CspHolder
from messages.envelope import Envelope
from messages.errors import StoreAway
from messages.message import kinds
from messages.session import session_hash
from store.engines.postgres import open_postgres
from store.messaging import decisions
from tests.helpers.account_life import ROBIN, secret_link
from tests.helpers.databases import rows
from tests.helpers.interleaving import (
    PausingStore,
    interleave,
    iter_interleavings,
    save_rows,
    wait_until_done_or_blocked,
)
from tests.helpers.late_messages import ADMINISTRATOR, START, LateMessageOffice
from tests.helpers.people import PRESCRIBER
from tests.helpers.treatment_programs import PROGRAM, Registry
from tests.unit.handlers.bench import FORM, PASSWORD, HandlerBench, decision
from workers.broker.topology import FILES, LOGINS, find_queue
from workers.consumer import decision_lock
from workers.consumer.attempt import Attempt
from workers.consumer.deferred import DeferredProcessor
from workers.scheduler.scheduler import Scheduler

pytestmark = pytest.mark.concurrent

BY_ADMINISTRATOR = {"account_id": "REG-1", "administrator": ADMINISTRATOR, "reason": "We called."}
REVOCATION = account.AccountRevoked(**BY_ADMINISTRATOR, ground="other")
TODAY = START.date()
RESULTS = (
    "SELECT kind, state, CAST(answer AS jsonb) ->> 'code' FROM inbox",
    "SELECT account_id, email, state FROM accounts",
    "SELECT registration_id, email, state FROM registrations",
    "SELECT account_id, cause FROM suspensions WHERE ended_at IS NULL",
    "SELECT account_id, credential, number_key FROM held_credentials",
    "SELECT credential, number_key, status, lapses_on FROM credentials",
    "SELECT holder, holder_id, address FROM sessions",
)


class WorkFactory:
    """Makes the work of a story. A piece of work is a function that takes the store on which it runs."""

    def __init__(self, store, threads):
        self.store, self._threads = store, threads
        self.office = LateMessageOffice(store, threads, now=START + timedelta(hours=1), _numbers=count(1000))
        self.bench = HandlerBench(store, self.office.processor.programme)

    def send(self, message):
        async def work(store):
            office = replace(self.office, store=store)
            office.processor.programme = self.bench.programme
            try:
                await office.send(message)
            except StoreAway:  # A consumer tries again after a deadlock.
                await office.send(message)

        return work

    def run_job(self, name, day):
        return lambda store: Scheduler(store, self.bench.programme, lambda: START, "app1").run_sweep(
            sweeps()[name], day
        )

    async def read_results(self):
        later = replace(self.office.processor, programme=self.bench.programme, clock=lambda: START + timedelta(hours=2))
        await DeferredProcessor(later, 120).run_once()
        return [sorted(await rows(self.store, query), key=repr) for query in RESULTS]

    async def apply(self):
        await self.bench.register(role=PRESCRIBER)
        await self.bench.complete()

    async def open_account(self):
        await self.bench.open_account(role=PRESCRIBER)

    async def request_new_address(self):
        await self.open_account()
        request = {"new_email": "new@example.org", "current_password": self.bench.seal(PASSWORD)}
        await self.bench.send(account.AccountEmailChangeRequested(account_id="REG-1", **request))
        change_id, token = secret_link(self.bench)
        return self.send(unsealed(account.AccountEmailChangeConfirmed, change_id=change_id, token=token))


@pytest.fixture
async def site(fresh_postgres_url):
    store = await open_postgres(fresh_postgres_url, connections=5)
    with ThreadPoolExecutor(1) as threads:
        yield WorkFactory(store, threads)
    await store.close()


def unsealed(model, **fields):
    return model.model_construct(**fields)


def report_csp(status, **fields):
    return CredentialChanged(credential="csp", number=FORM.csp_number, status=status, **fields)


def list_csp(**fields):
    holder = CspHolder(csp_number=FORM.csp_number, name="Robin Example", **fields)
    return CredentialRosterReceived(as_of=START + timedelta(minutes=1), holders=(holder,))


async def approval_and_sanction(site):
    await site.apply()
    sanction = CredentialChanged(credential="license", account_id="REG-1", number="PCT.0012345", status="revoked")
    return site.send(sanction), site.send(decision())


async def reopening_and_sanction(site):
    await site.open_account()
    await site.bench.send(account.AccountDeactivated(**BY_ADMINISTRATOR, ground="other"))
    return site.send(account.AccountReinstated(**BY_ADMINISTRATOR)), site.send(report_csp("revoked"))


async def approval_and_renewal(site):
    await site.apply()
    await site.bench.send(report_csp("lapsed"))
    return site.send(list_csp(status="active", expires_on=TODAY + timedelta(days=700))), site.send(decision())


async def first_list_row_and_sanction(site):
    await site.open_account()
    return site.send(list_csp(expires_on=TODAY + timedelta(days=700))), site.send(report_csp("revoked", as_of=START))


async def registration_and_address_change(site):
    confirmation = await site.request_new_address()
    registration = site.bench.registration("REG-2", email="new@example.org")
    return site.send(registration.model_copy(update={"password": PASSWORD})), confirmation


async def sign_in_and_address_change(site):
    confirmation = await site.request_new_address()
    sign_in = unsealed(account.AccountLoginAttempted, address=ROBIN, password=PASSWORD, session=session_hash("browser"))
    return site.send(sign_in), confirmation


async def expiration_job_and_renewal(site):
    await site.open_account()
    await site.bench.send(report_csp("active", expires_on=TODAY + timedelta(days=1)))
    job = site.run_job("credential_expiry", TODAY + timedelta(days=2))
    return job, site.send(report_csp("active", expires_on=TODAY + timedelta(days=700)))


async def find_unserial_results(site, story):
    """Pause each piece of the story's work after each statement. Yield the results that no serial order has."""
    first, second = await story(site)
    restore = await save_rows(site.store)
    serial_results = []
    for order in ((first, second), (second, first)):
        for work in order:
            await work(site.store)
        serial_results.append(await site.read_results())
        await restore()
    for order in ((first, second), (second, first)):
        async for statement in iter_interleavings(site.store, *order, restore):
            if (results := await site.read_results()) not in serial_results:
                yield statement, results


LOCKED_STORIES = (
    approval_and_sanction,
    reopening_and_sanction,
    approval_and_renewal,
    first_list_row_and_sanction,
    registration_and_address_change,
)


@pytest.mark.parametrize("story", [*LOCKED_STORIES, sign_in_and_address_change, expiration_job_and_renewal])
async def test_overlapping_work_ends_as_a_serial_order(site, story):
    assert [failure async for failure in find_unserial_results(site, story)] == []


@pytest.mark.parametrize("story", LOCKED_STORIES)
async def test_the_story_goes_wrong_without_the_lock(site, story, monkeypatch):
    monkeypatch.setattr(decision_lock, "_is_locking", lambda _kind: False)
    assert await anext(find_unserial_results(site, story), None)


async def test_saving_a_program_again_hides_a_fill_that_another_site_reported_while_it_was_marked(site):
    """Submissions take no lock, so the two can miss each other. The manual states this limit and its remedy."""
    clinic, other_site, npi = "AB1234563", "FE1234563", "1234567893"
    registry = await Registry.begin(site.store)
    await registry.register(clinic, npi=npi)
    await registry.register(other_site)

    def report(store):
        return Registry(store).fill(other_site, 1, "record", npi=npi)

    def mark(store):
        return Registry(store).change(clinic, npi=npi, facility=PROGRAM)

    async for _ in iter_interleavings(site.store, report, mark, await save_rows(site.store)):
        await mark(site.store)
        assert await registry.disclosed() == set()


async def test_a_job_waits_for_other_decisions(site):
    job, _renewal = await expiration_job_and_renewal(site)
    has_ended = []

    async def hold_lock(store):
        await store.write(decisions.lock)
        has_ended.append("holder")

    async def run_job(store):
        await job(store)
        has_ended.append("job")

    assert await interleave(site.store, hold_lock, run_job, after=1)
    assert has_ended == ["holder", "job"]


def test_no_queue_of_sign_ins_searches_or_submissions_waits_for_the_lock():
    locking = {find_queue(kind) for kind in kinds() if decision_lock.needs_lock([Envelope("m1", kind, "portal", b"")])}
    assert "pmp.account" in locking
    assert not locking & {LOGINS, FILES, "pmp.session", "pmp.history", "pmp.list", "pmp.card", "pmp.dispensation"}


async def test_waiting_decisions_leave_connections_for_a_sign_in(site):
    await site.open_account()
    holder = PausingStore(site.store, statements_left=1)
    async with asyncio.timeout(20), asyncio.TaskGroup() as tasks:
        tasks.create_task(holder.write(decisions.lock))
        await holder.paused.wait()
        without_mfa = site.bench.programme.policy.model_copy(update={"second_factor_required": False})
        site.office.processor.programme = replace(site.bench.programme, policy=without_mfa)
        waiting = [tasks.create_task(site.office.send(report_csp("active"))) for _ in range(8)]
        try:
            await wait_until_done_or_blocked(site.store, waiting[0])
            await site.office.accept(unsealed(account.AccountLoginAttempted, address=ROBIN, password=PASSWORD))
            assert not any(task.done() for task in waiting)
        finally:
            holder.resumed.set()


@pytest.mark.parametrize(("own_limit", "limit"), [("60s", "10s"), ("0", "10s"), ("9500ms", "9500ms")])
async def test_a_frozen_or_blocked_transaction_soon_loses_the_lock(fresh_postgres_url, own_limit, limit):
    names = ("idle_in_transaction_session_timeout", "lock_timeout")
    show = f"SELECT {', '.join(f'current_setting({name!r})' for name in names)}"

    async def read_limits(tx):
        for name in names:
            await tx.execute(f"SET LOCAL {name} = '{own_limit}'")
        await decisions.lock(tx)
        return tuple(await tx._connection.fetchrow(show))

    store = await open_postgres(fresh_postgres_url, connections=1)
    try:
        before = await rows(store, show)
        assert await store.write(read_limits) == (limit, limit)
        assert await rows(store, show) == before
    finally:
        await store.close()


async def test_a_revocation_waits_for_only_one_list_of_a_batch(site):
    await site.open_account()
    roster = list_csp(status="active")
    lists = [Envelope(f"list-{number}", roster.kind, "portal", *encode(roster)) for number in range(3)]

    def import_lists(store):
        return replace(site.office.processor, store=store).process(Attempt(lists, START))

    assert await interleave(site.store, import_lists, site.send(REVOCATION), after=3)
    last_kinds = await rows(site.store, "SELECT kind FROM inbox ORDER BY seq DESC LIMIT 4")
    assert last_kinds == [(roster.kind,), (roster.kind,), (REVOCATION.kind,), (roster.kind,)]
