"""A role that is missing from the roles file is named, and one person's data costs nobody else anything."""

from dataclasses import replace
from datetime import timedelta

import pytest

from handlers.context import Context
from handlers.outcomes import Done, Refuse
from handlers.program.roles import MissingRole, load_roles, standard_roles
from handlers.program.roles_in_use import refuse_missing_roles
from handlers.rights.administrators import classify_address
from handlers.rights.users import can_have_delegates, is_barred
from handlers.sweeps import sweeps
from messages.account import AccountDeactivated, AccountReinstated
from messages.credential import CredentialChanged
from messages.registration import RegistrationWithdrawn
from store.operations import failures
from tests.helpers.account_life import ROBIN, account, suspension
from tests.helpers.databases import change, rows
from tests.helpers.license_lists import EXPIRES, evening, open_state, suspended
from workers.scheduler.scheduler import Scheduler

ROLE = "Nurse Anesthetist"
DEACTIVATE = AccountDeactivated(account_id="REG-1", administrator="a@example.org", ground="left_profession")


@pytest.fixture
def own_roles(tmp_path):
    (tmp_path / "roles.toml").write_text(f'[role]\n"{ROLE}" = "prescriber"\n')
    return load_roles(tmp_path / "roles.toml")


@pytest.fixture
async def bench(store, own_roles):
    """Provide the dentists ANA and KIM, and a roles file with the site's own role."""
    bench = await open_state(store, ["ANA", "KIM"])
    use_roles(bench, own_roles)
    return bench


def use_roles(bench, roles):
    bench.programme = replace(bench.programme, roles=roles)


async def check_start(bench, roles):
    await bench.store.read(lambda tx: refuse_missing_roles(tx, roles))


async def _register(bench):
    await bench.register(role=ROLE)


async def _open(bench):
    await bench.open_account(role=ROLE)


async def _suspend(bench):
    await bench.open_account(role=ROLE)
    await bench.send(suspension())


async def _request_role(bench):
    await change(
        bench.store,
        "INSERT INTO change_requests (change_id, account_id, what, value, state, asked_at) "
        f"VALUES ('c1', 'KIM', 'role', '{ROLE}', 'open', '2026-11-20T15:00:00.000000Z')",
    )


@pytest.mark.parametrize("use_role", [_register, _open, _suspend, _request_role])
async def test_a_role_in_use_must_exist(bench, own_roles, use_role):
    await use_role(bench)

    await check_start(bench, own_roles)
    with pytest.raises(MissingRole, match=f'"{ROLE}".*restore the old name'):
        await check_start(bench, standard_roles())


async def test_closed_records_need_no_role(bench):
    await _open(bench)
    await bench.send(CredentialChanged(credential="dea", status="revoked", account_id="REG-1", number="AB1234563"))
    await bench.send(DEACTIVATE)
    await bench.register("REG-2", email="sam@example.org", role=ROLE)
    await bench.send(RegistrationWithdrawn(registration_id="REG-2"))
    await _request_role(bench)
    await change(bench.store, "UPDATE change_requests SET state = 'withdrawn'")
    use_roles(bench, standard_roles())

    async def ask(tx):
        context = Context(tx=tx, programme=bench.programme, now=bench.now)
        status = await classify_address(context, ROBIN)
        return status, await can_have_delegates(context, "REG-1"), await is_barred(context, ROBIN)

    await check_start(bench, standard_roles())
    assert await bench.store.read(ask) == ("ended", False, True)


async def test_reinstating_an_account_names_its_missing_role(bench, own_roles):
    await _open(bench)
    await bench.send(DEACTIVATE)
    reinstate = AccountReinstated(account_id="REG-1", administrator="a@example.org")

    use_roles(bench, standard_roles())
    refusal = await bench.send(reinstate)
    assert isinstance(refusal, Refuse)
    assert ROLE in refusal.text
    assert (await account(bench)).state == "deactivated"

    use_roles(bench, own_roles)
    assert isinstance(await bench.send(reinstate), Done)


async def _let_anas_role_go_missing(bench):
    """Let both dentists' CSP registrations expire on the same day. Jobs meet ANA first."""
    for name in ("ANA", "KIM"):
        await bench.send(CredentialChanged(credential="csp", number=f"CSP.{name}", status="active", expires_on=EXPIRES))
    await change(bench.store, f"UPDATE accounts SET role = '{ROLE}' WHERE account_id = 'ANA'")
    use_roles(bench, standard_roles())


async def run_jobs(bench, now):
    return await Scheduler(bench.store, bench.programme, lambda: now, "one").run_due()


async def list_failures(bench):
    current = await bench.store.read(lambda tx: failures.list_current(tx, after=evening(-200)))
    return {failure.part: failure.error for failure in current}


async def list_warned(bench):
    sent = await rows(bench.store, "SELECT destination FROM outbox WHERE name = 'credential.expiring' ORDER BY no")
    return [address.partition("@")[0].upper() for (address,) in sent]


async def test_a_missing_role_fails_one_job_and_the_alert_names_it(bench):
    await _let_anas_role_go_missing(bench)

    completed = await run_jobs(bench, evening(-7))

    assert set(sweeps()) - set(completed) == {"credential_expiry"}
    ((component, cause),) = (await list_failures(bench)).items()
    assert (component, ROLE in cause) == ("sweep credential_expiry", True)


async def test_the_others_are_warned_once_and_the_skipped_person_after_the_repair(bench, own_roles):
    await _let_anas_role_go_missing(bench)

    await run_jobs(bench, evening(-7))
    await run_jobs(bench, evening(-7) + timedelta(minutes=5))
    assert await list_warned(bench) == ["KIM"]

    use_roles(bench, own_roles)
    await run_jobs(bench, evening(-7) + timedelta(minutes=10))
    assert await list_warned(bench) == ["KIM", "ANA"]
    assert await list_failures(bench) == {}


@pytest.mark.long
async def test_a_failure_that_lasts_for_days_repeats_no_email_and_delays_no_other_suspension(bench, own_roles):
    await _let_anas_role_go_missing(bench)

    for offset in range(-8, 2):
        await run_jobs(bench, evening(offset))
    assert await list_warned(bench) == ["KIM", "KIM"]  # These are the warnings 7 days and 1 day before.
    assert await suspended(bench) == {"KIM"}
    assert list(await list_failures(bench)) == ["sweep credential_expiry"]

    use_roles(bench, own_roles)
    await run_jobs(bench, evening(2))
    assert await suspended(bench) == {"ANA", "KIM"}
    assert await list_failures(bench) == {}


async def test_a_damaged_registration_does_not_keep_another_from_its_reminder(bench):
    await bench.register("REG-1")
    await bench.register("REG-2", email="sam@example.org")
    await change(bench.store, "UPDATE registrations SET applicant = '{}' WHERE registration_id = 'REG-1'")

    await run_jobs(bench, bench.now + timedelta(days=7))

    reminded = await rows(bench.store, "SELECT destination FROM outbox WHERE name = 'registration.reminder'")
    assert reminded == [("sam@example.org",)]
    assert "sweep registration_ageing" in await list_failures(bench)
