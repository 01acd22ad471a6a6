"""Pharmacies report days without fills, and their entries in the registry change."""

from datetime import date
from typing import Literal

from messages.dispensation import DispensationFileSubmitted
from tests.correction.site import GATEWAY
from tests.helpers.asap_writer import write_zero_report
from tests.promises.cast import dea_of
from tests.promises.diary import DAY, Excuse, Form
from tests.promises.steps._records import write_pharmacy
from tests.promises.world import World

Change = Literal["renamed", "sold", "institutional", "closed on Wednesdays", "open every day", "reopened"]


async def report_zero(
    world: World, *, pharmacy: str = "Elm", days_ago: int = 1, days: int = 1, is_file: bool = False
) -> None:
    known = world.diary.pharmacies[pharmacy]
    zero_days = {world.today - (days_ago + number) * DAY for number in range(days)}
    first_day, last_day = min(zero_days), max(zero_days)
    if is_file:
        header = write_pharmacy(world.diary, Form(pharmacy=pharmacy))
        body = write_zero_report(
            "5.0", world.new_request_id(), world.clock.now, header, begins_on=first_day, ends_on=last_day
        )
        answer = await world.try_to_send(DispensationFileSubmitted(body=body), sender=GATEWAY)
    else:
        period = {"from_on": first_day, "to_on": last_day}
        answer = await world.tell("dispensation.zero_reported", dispenser=known.entry["dea"], **period)
    if answer and answer.status == "accepted":
        world.diary.pharmacies[pharmacy] = known._replace(zero_days=known.zero_days | zero_days)


async def exempt(
    world: World, *, pharmacy: str = "Elm", kind: str = "sample", days_ago: int = 0, days: int | None = 10
) -> None:
    """Declare an exemption. Without ``days`` it has no end."""
    if kind == "temporarily_closed" and not days:
        return
    first_day = world.today - days_ago * DAY
    last_day = first_day + (days - 1) * DAY if days else None
    fields = {"exemption": kind, "from_on": first_day, "to_on": last_day}
    if await world.tell("dispenser.exemption_declared", dispenser=_number_of(world, pharmacy), **fields):
        _add_excuse(world, pharmacy, Excuse(kind, first_day, last_day or date.max))


async def end_exemptions(world: World, *, pharmacy: str = "Elm", days_ago: int = 0) -> None:
    last_day = world.today - days_ago * DAY
    if await world.tell("dispenser.exemption_ended", dispenser=_number_of(world, pharmacy), ended_on=last_day):
        _end_exemptions(world, pharmacy, last_day)


async def close_pharmacy(world: World, *, pharmacy: str = "Elm") -> None:
    if await world.tell("dispenser.closed", dispenser=_number_of(world, pharmacy), closed_on=world.today):
        _add_excuse(world, pharmacy, Excuse("closed", world.today + DAY))


async def change_pharmacy(world: World, *, pharmacy: str = "Elm", change: Change = "renamed") -> None:
    known = world.diary.pharmacies[pharmacy]
    changed_fields = {
        "renamed": {"name": f"NEW {pharmacy.upper()} DRUG"},
        "sold": {"dea": dea_of(f"buyer of {pharmacy}")},
        "institutional": {"facility": "institutional"},
        "closed on Wednesdays": {"closed_weekdays": ["wednesday"]},
        "open every day": {"closed_weekdays": []},
        "reopened": {},
    }[change]
    entry = known.entry | changed_fields
    if not await world.tell("dispenser.changed", dispenser=known.entry["dea"], reopens=change == "reopened", **entry):
        return
    world.diary.pharmacies[pharmacy] = known._replace(entry=entry)
    if entry["dea"] != known.entry["dea"]:  # A buyer inherits no exemption.
        _end_exemptions(world, pharmacy, world.today - DAY)
    elif change == "closed on Wednesdays":
        _add_excuse(world, pharmacy, Excuse("wednesdays", date.min))
    elif change == "open every day":
        _end_excuses(world, pharmacy, {"wednesdays"}, world.today)
    elif change == "reopened":
        _end_excuses(world, pharmacy, {"closed"}, world.today)


def _number_of(world: World, pharmacy: str) -> str:
    return world.diary.pharmacies[pharmacy].entry["dea"]


def _add_excuse(world: World, pharmacy: str, excuse: Excuse) -> None:
    known = world.diary.pharmacies[pharmacy]
    world.diary.pharmacies[pharmacy] = known._replace(excuses=(*known.excuses, excuse))


def _end_exemptions(world: World, pharmacy: str, last_day: date) -> None:
    kinds = {excuse.kind for excuse in world.diary.pharmacies[pharmacy].excuses} - {"closed", "wednesdays"}
    _end_excuses(world, pharmacy, kinds, last_day)


def _end_excuses(world: World, pharmacy: str, kinds: set[str], last_day: date) -> None:
    known = world.diary.pharmacies[pharmacy]
    excuses = tuple(
        excuse._replace(last_day=min(excuse.last_day, last_day)) if excuse.kind in kinds else excuse
        for excuse in known.excuses
    )
    world.diary.pharmacies[pharmacy] = known._replace(excuses=excuses)
