"""Prescribers get other names, numbers and accounts."""

from typing import Any

from tests.helpers.people import PRESCRIBER
from tests.promises.cast import PRESCRIBERS, dea_of, npi_of
from tests.promises.world import World
from tests.simulation.story.script import CHIEF, DEPUTY

DECISION = {"administrator": CHIEF, "reason": "The office has checked this."}


async def marry(world: World, *, prescriber: str = "Ada") -> None:
    last_name = f"Vandermeer{prescriber.lower()}"
    if await _tell(world, prescriber, "account.profile_changed", last_name=last_name):
        _note(world, prescriber, last_name=last_name)


async def change_workplace(world: World, *, prescriber: str = "Ada") -> None:
    """Move to another clinic. A resident gets that hospital's DEA number."""
    await _tell(world, prescriber, "account.profile_changed", facility="Another Clinic")
    if world.diary.accounts[prescriber].dea_numbers:
        return
    hospital = dea_of("second hospital")
    answer = await _tell(world, prescriber, "account.corrected", institution_dea_number=hospital, **DECISION)
    if answer and await _approve(world, prescriber, answer.result["change_id"]):
        _note(world, prescriber, hospital=hospital)


async def add_number(world: World, *, prescriber: str = "Ada") -> None:
    number = _make_number(world, prescriber)
    if await _request_change(world, prescriber, "account.dea_number_requested", dea_number=number):
        _note(world, prescriber, dea_numbers=(*world.diary.accounts[prescriber].dea_numbers, number))


async def change_main_number(world: World, *, prescriber: str = "Ada") -> None:
    """Get a new main DEA number. A resident graduates, and keeps her account."""
    account, number = world.diary.accounts[prescriber], _make_number(world, prescriber)
    if account.dea_numbers:
        answer = await _tell(world, prescriber, "credential.changed", credential="dea", status="active", number=number)
    else:
        registration = world.make_bench().registration(
            account.account_id, role=PRESCRIBER, first_name=prescriber, last_name=PRESCRIBERS[prescriber],
            npi=npi_of(prescriber), dea_number=number, csp_number="CSP.0099001", license_number="MD.99",
        )  # fmt: skip
        form = registration.applicant.model_dump(mode="json", exclude_none=True)
        answer = await _request_change(world, prescriber, "account.role_requested", role=PRESCRIBER, applicant=form)
    if answer:
        _note(world, prescriber, dea_numbers=(number, *account.dea_numbers))


async def suspend(world: World, *, prescriber: str = "Ada") -> None:
    if await _tell(world, prescriber, "account.suspended", ground="other", **DECISION):
        _note(world, prescriber, is_active=False)


async def close_account(world: World, *, prescriber: str = "Ada") -> None:
    if await _tell(world, prescriber, "account.deactivated", ground="on_request", **DECISION):
        _note(world, prescriber, is_active=False)


async def reinstate(world: World, *, prescriber: str = "Ada") -> None:
    if await world.tell("account.reinstated", account_id=world.diary.accounts[prescriber].account_id, **DECISION):
        _note(world, prescriber, is_active=True)


async def register_again(world: World, *, prescriber: str = "Ada", has_new_number: bool = False) -> None:
    """Close the account, and open another under the same name and NPI."""
    account = world.diary.accounts[prescriber]
    if not account.is_active or account.last_name != PRESCRIBERS[prescriber]:
        return
    keeps_number = account.dea_numbers and not has_new_number
    number = account.dea_numbers[0] if keeps_number else _make_number(world, prescriber)
    await close_account(world, prescriber=prescriber)
    _note(world, prescriber, account_id=f"{account.account_id}2", dea_numbers=(number,), is_active=True)
    await world.register_prescriber(prescriber)


def _make_number(world: World, prescriber: str) -> str:
    account = world.diary.accounts[prescriber]
    return dea_of(f"number {len(account.dea_numbers)} of {account.account_id}")


async def _tell(world: World, prescriber: str, kind: str, **fields: Any) -> Any:
    """Send a message about a prescriber's account, if it is active."""
    account = world.diary.accounts[prescriber]
    return account.is_active and await world.tell(kind, account_id=account.account_id, **fields)


async def _request_change(world: World, prescriber: str, kind: str, **fields: Any) -> Any:
    change_id = world.new_request_id()
    is_requested = await _tell(world, prescriber, kind, change_id=change_id, **fields)
    return is_requested and await _approve(world, prescriber, change_id)


async def _approve(world: World, prescriber: str, change_id: str) -> Any:
    decision = {"administrator": DEPUTY, "change_id": change_id, "decision": "approve"}
    return await _tell(world, prescriber, "account.change_decided", **decision)


def _note(world: World, prescriber: str, **changes: Any) -> None:
    world.diary.accounts[prescriber] = world.diary.accounts[prescriber]._replace(**changes)
