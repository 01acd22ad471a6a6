"""Agency lists, trainings and authorisations (rules 8–10)."""

from dataclasses import replace
from datetime import date, timedelta

import pytest

from handlers.outcomes import DONE, Done, Outcome, Refuse
from handlers.rights.users import has_full_access
from messages.approval import ApprovalAdminAuthorised, ApprovalTrainingCompleted
from store.contract import Transaction
from store.registration import agencies, registrations
from store.registration.agencies import DelistedAccount
from tests.unit.handlers.bench import HandlerBench, agency_list, decision

JO = "jo@police.example.org"


def _training(
    name: str = "REG-1", *, on: date = date(2026, 6, 10), by: str = "a@example.org"
) -> ApprovalTrainingCompleted:
    return ApprovalTrainingCompleted(registration_id=name, trained_on=on, administrator=by)


async def _state(bench: HandlerBench, name: str = "REG-1") -> str:
    known = await bench.store.read(lambda tx: registrations.get(tx, name))
    assert known is not None
    return known.state


async def _is_full(bench: HandlerBench, role: str) -> bool:
    found = bench.programme.roles.named(role)
    return await bench.store.read(lambda tx: has_full_access(tx, "REG-1", found))


def _code(outcome: Outcome) -> str:
    assert isinstance(outcome, Refuse)
    return outcome.code


LAW_ENFORCEMENT = [
    "DEA", "FBI", "Local", "Medical Examiner", "Medicaid Fraud Units", "Parole", "State Criminal Justice Department",
    "State Drug Control Agent", "State Police",
]  # fmt: skip


@pytest.mark.parametrize("role", LAW_ENFORCEMENT)
async def test_rule_8_law_enforcement_must_be_on_the_list_of_its_agency(bench: HandlerBench, role: str) -> None:
    """The list may arrive after the registration."""
    await bench.register(email=JO, role=role)
    await bench.send(bench.email_verified())
    assert await _state(bench) == "agency_list"
    assert _code(await bench.send(decision())) == "not_ready"
    assert await bench.send(agency_list(JO.upper(), sent_on=bench.today)) == Done({"persons": 1})
    assert await _state(bench) == "administrator"
    assert await bench.send(decision()) == DONE


async def test_rule_8_the_list_may_arrive_before_the_registration(bench: HandlerBench) -> None:
    await bench.send(agency_list("x@police.example.org", JO, JO, sent_on=bench.today, agency=" example   POLICE "))
    await bench.register(email=JO, role="Local")
    await bench.send(bench.email_verified())
    assert await _state(bench) == "administrator"


async def test_rule_8_the_list_of_another_agency_counts_only_if_an_administrator_confirms_it(
    bench: HandlerBench,
) -> None:
    await bench.send(agency_list(JO, sent_on=bench.today, agency="Other Police"))
    await bench.register(email=JO, role="Local")
    await bench.send(bench.email_verified())
    assert await _state(bench) == "administrator"
    for agency in (None, "Third Police"):
        refusal = await bench.send(decision().model_copy(update={"agency_confirmed": agency}))
        assert (refusal.code, [fault.code for fault in refusal.faults]) == ("not_ready", ["not_listed"])
    assert await bench.send(decision().model_copy(update={"agency_confirmed": "Other Police"})) == DONE
    assert ["Agency", "Other Police"] in bench.mails[0].facts["particulars"]


@pytest.mark.parametrize("role", LAW_ENFORCEMENT)
async def test_rule_8_access_is_limited_until_the_training(bench: HandlerBench, role: str) -> None:
    await bench.open_account(email=JO, role=role)
    assert bench.mails[0].facts["limited_until"] == "you have completed the 30-minute in-person training"
    assert [dict(event.facts)["access"] for event in bench.events] == ["limited"]
    assert not await _is_full(bench, role)
    assert await bench.send(_training()) == DONE
    assert bench.sent == [("registration.full_access", JO)]
    assert await _is_full(bench, role)
    assert _code(await bench.send(_training())) == "already_trained"


async def test_rule_8_the_training_may_happen_before_the_approval(bench: HandlerBench) -> None:
    await bench.register(email=JO, role="FBI")
    assert await bench.send(_training()) == DONE
    assert bench.sent == []
    await bench.send(bench.email_verified())
    await bench.send(agency_list(JO, sent_on=bench.today))
    await bench.send(decision())
    assert bench.mails[0].facts["limited_until"] is None
    assert await _is_full(bench, "FBI")


@pytest.mark.parametrize("role", ["Medical Marijuana Registry", "Pharmacist"])
async def test_rule_9_users_of_the_registry_need_no_training(bench: HandlerBench, role: str) -> None:
    await bench.open_account(role=role)
    assert bench.mails[0].facts["limited_until"] is None
    assert await _is_full(bench, role)


async def test_rule_8_a_new_list_replaces_the_old_one(bench: HandlerBench) -> None:
    """Administrators see open accounts that are not on it. Open registrations wait again."""
    await bench.open_account(email=JO, role="Local")
    await bench.register("REG-2", email="max@police.example.org", role="Local")
    await bench.send(bench.email_verified("REG-2"))
    await bench.send(agency_list(JO, "max@police.example.org", sent_on=bench.today))
    assert await _state(bench, "REG-2") == "administrator"
    assert await _dropped(bench) == []
    bench.now += timedelta(days=5)
    await bench.send(agency_list("new@police.example.org", sent_on=bench.today))
    assert await _state(bench, "REG-2") == "agency_list"
    assert await _dropped(bench) == [
        DelistedAccount("REG-1", "Example Police", date(2026, 6, 20), list_sent_on=date(2026, 6, 20))
    ]
    await bench.sweep(bench.today, "administrators_digest")
    assert bench.digest["Users no longer on their agency's roster (1)"] == [
        "REG-1: not on the roster dated June 20, 2026 (Example Police)"
    ]
    await bench.send(agency_list(JO, sent_on=bench.today, agency="Other Police"))
    assert [account.listed_by for account in await _dropped(bench)] == [("Other Police",)]


async def _dropped(bench: HandlerBench) -> list[DelistedAccount]:
    async def unit(tx: Transaction) -> list[DelistedAccount]:
        return [
            one
            async for page in agencies.delisted_accounts(tx, agencies.RosterRule((), date.min, date.min), page=1)
            for one in page
        ]

    return await bench.store.read(unit)


async def test_rule_8_wrong_lists_are_refused(bench: HandlerBench) -> None:
    """The list is older, in the future, or not from an administrator."""
    await bench.send(agency_list(JO, sent_on=bench.today))
    day = timedelta(days=1)
    assert _code(await bench.send(agency_list(sent_on=bench.today - day))) == "superseded"
    assert _code(await bench.send(agency_list(sent_on=bench.today + day))) == "in_the_future"
    stranger = agency_list(sent_on=bench.today).model_copy(update={"administrator": JO})
    assert _code(await bench.send(stranger)) == "not_an_administrator"
    assert await bench.count("agency_persons WHERE dropped_on IS NULL") == 1


@pytest.mark.parametrize(
    ("training", "code"),
    [
        (_training(on=date(2026, 6, 16)), "in_the_future"), (_training(by="x@example.org"), "not_an_administrator"),
        (_training(by=JO), "own_registration"), (_training(on=date(1926, 6, 10)), "not_valid"),
    ],
)  # fmt: skip
async def test_rule_8_only_an_administrator_records_a_training(
    bench: HandlerBench, training: ApprovalTrainingCompleted, code: str
) -> None:
    await bench.register(email=JO, role="FBI")
    assert _code(await bench.send(training)) == code
    assert await bench.count("trainings") == 0


@pytest.mark.parametrize(
    ("manager", "by", "code"),
    [
        (None, "a@example.org", None), (None, "x@example.org", "not_an_administrator"),
        ("m@example.org", "M@example.org", None), ("m@example.org", "a@example.org", "not_the_programme_manager"),
        ("staff@example.org", "staff@example.org", "own_registration"), (None, "staff@example.org", "own_registration"),
    ],
)  # fmt: skip
async def test_rule_10_the_programme_manager_authorises_an_admin(
    bench: HandlerBench, manager: str | None, by: str, code: str | None
) -> None:
    """Without a programme manager, an administrator does. Nobody can authorise themselves."""
    bench.programme = replace(bench.programme, programme_manager=manager)
    await bench.register(email="staff@example.org", role="Admin")
    await bench.send(bench.email_verified())
    assert _code(await bench.send(decision())) == "not_ready"
    outcome = await bench.send(ApprovalAdminAuthorised(registration_id="REG-1", programme_manager=by))
    if code is None:
        assert outcome == DONE
        assert await bench.send(decision()) == DONE
    else:
        assert _code(outcome) == code
        assert _code(await bench.send(decision())) == "not_ready"


async def test_rule_10_other_roles_need_no_authorisation(bench: HandlerBench) -> None:
    await bench.register()
    outcome = await bench.send(ApprovalAdminAuthorised(registration_id="REG-1", programme_manager="a@example.org"))
    assert _code(outcome) == "not_needed"
