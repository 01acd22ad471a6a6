"""A job skips the person for whom it fails, serves the others, and reports the failure."""

from collections import Counter
from dataclasses import replace
from functools import partial

import pytest

from handlers.accounts import rosters
from handlers.context import Context
from handlers.data_import import invitations
from handlers.program.schedule import JOBS, PER_PERSON_JOBS
from handlers.sweeps import ReadingContext, sweeps
from store.operations import failures
from tests.helpers.databases import rows
from tests.helpers.work_for_sweeps import NOW, PROGRAMME, TODAY, fill
from workers.scheduler.scheduler import Scheduler


async def run_job(store, sweep):
    """Return whether the job is reported as failing."""
    await Scheduler(store, PROGRAMME, lambda: NOW, "one").run_due(only=[sweep], waits_for_reports=False)
    return bool(await store.read(lambda tx: failures.count(tx, f"sweep {sweep.name}")))


async def count_emails(store, name):
    return Counter(address for (address,) in await rows(store, f"SELECT destination FROM outbox WHERE name = '{name}'"))


@pytest.mark.long
@pytest.mark.parametrize("job", sorted(PER_PERSON_JOBS))
async def test_the_other_changes_are_made_if_the_first_one_fails(store, job, monkeypatch):
    monkeypatch.setattr("handlers.dispensing.sweeps.has_outdated_gaps", lambda *_: True)
    await fill(store, 40)
    planned, made = [], set()

    class Changes(list):
        def append(self, write):
            number = len(planned)
            planned.append(write)

            async def write_or_fail(context):
                if number == 0:
                    raise ValueError("This stands for a bug that one person's data meets.")
                await write(context)
                made.add(number)

            super().append(write_or_fail)

    async def run(context: ReadingContext):
        context.changes = Changes()
        async for _ in sweeps()[job].run(context):
            yield

    assert await run_job(store, replace(sweeps()[job], run=run))
    assert made, f"Give {job} two changes to make, by adding rows in tests/helpers/work_for_sweeps.py."
    assert made == set(range(1, len(planned)))


@pytest.mark.long
async def test_a_job_that_declares_no_changes_plans_none(store):
    await fill(store, 40)

    async def plan_changes(tx, job):
        context = ReadingContext(tx=tx, programme=PROGRAMME, now=NOW)
        async for _ in sweeps()[job].run(context):
            pass
        return context.changes

    for job in (name for name, row in JOBS.items() if row.changes == "nothing"):
        assert not await store.read(partial(plan_changes, job=job)), f"Correct `changes` of {job} in JOBS."


@pytest.mark.parametrize(
    ("job", "email", "others"),
    [("clinical_alerts", "review.alert_digest", 35), ("error_reminders", "submission.error_reminder", 39)],
)
async def test_an_email_that_cannot_be_written_delays_no_other(store, job, email, others, monkeypatch):
    def fail_for_one(context, name, address, *arguments, notify=Context.notify, **options):
        if address.endswith("20@example.org"):
            raise ValueError("This stands for a bug that one person's data meets.")
        notify(context, name, address, *arguments, **options)

    await fill(store, 40)
    monkeypatch.setattr(Context, "notify", fail_for_one)

    assert await run_job(store, sweeps()[job])

    assert (await count_emails(store, email)).total() == others


async def test_a_failing_invitation_keeps_its_place_within_the_daily_limit(store, monkeypatch):
    def fail_for_one(context, invitee, notify=invitations.notify_invited):
        if invitee.account_id == "A10":
            raise ValueError("This stands for a bug that one person's data meets.")
        notify(context, invitee)

    await fill(store, 40)  # Four users are queued, and the daily limit is three.
    with monkeypatch.context() as patched:
        patched.setattr(invitations, "notify_invited", fail_for_one)
        for _ in range(2):
            assert await run_job(store, sweeps()["invitations"])
            assert (await count_emails(store, "account.invited")).total() == 2

    assert not await run_job(store, sweeps()["invitations"])
    assert sorted((await count_emails(store, "account.invited")).values()) == [1, 1, 1]


async def test_a_supervisor_who_cannot_be_read_keeps_their_reminders_and_delays_no_others(store, monkeypatch):
    async def fail_for_one(context, account_id, check=rosters.can_have_delegates):
        if account_id == unreadable_id:
            raise ValueError("This stands for a bug that one person's data meets.")
        return await check(context, account_id)

    await fill(store, 40)
    scheduler = Scheduler(store, PROGRAMME, lambda: NOW, "one")
    await scheduler.run_sweep(sweeps()["delegate_roster"], TODAY.replace(day=TODAY.day - 1))
    reminded = await rows(store, "SELECT supervisor_id FROM roster_reminders")
    [unreadable_id] = reminded[0]
    monkeypatch.setattr(rosters, "can_have_delegates", fail_for_one)

    assert await run_job(store, sweeps()["delegate_roster"])

    assert set(await rows(store, "SELECT supervisor_id FROM roster_reminders")) > set(reminded)
