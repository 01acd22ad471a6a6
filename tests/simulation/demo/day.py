"""The story of the demo's day. The people, their messages and the files are those of the simulation."""

import random
from dataclasses import dataclass, replace

from messages.approval import ApprovalAdministratorDecided
from messages.dispenser import DispenserRegistered
from tests.simulation.story.accounts import Accounts
from tests.simulation.story.cast import LICENSED, NURSE, PHARMACIST, PHYSICIAN, POLICE, Cast, Person
from tests.simulation.story.desk import CATEGORIES, Desk
from tests.simulation.story.filing import Filing, sender_of
from tests.simulation.story.joining import Steps
from tests.simulation.story.script import CHIEF, Script, on

FILES_AT = "18:40"
DOCTORS_TICKET = "T-0"
"""The first ticket belongs to the first person, who is the doctor of the story."""


@dataclass(frozen=True, slots=True)
class Day:
    """How much happens. Equal seeds give equal days."""

    people: int = 30
    """Applicants who are approved. There are also four delegates, and four applicants who are rejected."""
    files: int = 60
    records: int = 200
    """Records in each file."""
    seed: int = 20_080_701


@dataclass(frozen=True, slots=True)
class Story:
    """The day's messages, and the two physicians whom the demo's output follows."""

    script: Script
    doctor: Person
    colleague: Person


def tell_day(size: Day, today: int) -> Story:
    """Return what is published. ``today`` is a day of the story's calendar; people register on the day before."""
    chance = random.Random(size.seed)
    script, cast = Script(chance, today + 1), Cast(chance)
    _mistakes(script, today - 1)
    people = _register(Steps(script), cast, size.people, today)
    _ask_for_help(script, cast, people, today)
    _report(script, cast, people, size, today)
    doctor, colleague, *_ = (person for person in people if person.role == PHYSICIAN)
    return Story(script, doctor, colleague)


def _mistakes(script: Script, day: int) -> None:
    """Publish two messages that nobody can read, and a decision on a registration that does not exist."""
    script.say(day, "08:30", None, kind="ticket.opened", sender="stranger")
    script.say(day, "08:30", None, kind="billing.invoice_sent")
    unknown = ApprovalAdministratorDecided(registration_id="REG-UNKNOWN", decision="approve", administrator=CHIEF)
    script.say(day, "08:30", unknown)


def _register(steps: Steps, cast: Cast, number: int, today: int) -> list[Person]:
    """Give people access, reject four of them, and add delegates of the first one."""
    roles = (PHYSICIAN, NURSE, PHARMACIST)
    officers = [cast.person(POLICE) for _ in range(3)]
    people = [cast.person(roles[place % 3]) for place in range(number - len(officers))]
    rejected = [cast.person(PHYSICIAN) for _ in range(4)]
    steps.list_people(officers, today - 1, "08:40")
    steps.send(rejected[0], today - 1, "08:45")  # before the registration: these documents wait for it
    for one in (*officers, *people):
        steps.joins_in_a_day(one, today - 1)
    for one in rejected:
        steps.submit(one, today - 1, "09:00")
        steps.verify(one, today - 1, "09:30")
        steps.decide(one, today - 1, "11:00", "reject")
    for one in officers:
        steps.train(one, today - 1, "11:30")
    delegates = [cast.person(LICENSED, people[0]) for _ in range(4)]
    for one in delegates:
        steps.joins_in_a_day(one, today)
    return [*people, *delegates]


def _ask_for_help(script: Script, cast: Cast, people: list[Person], today: int) -> None:
    """Change ten passwords, one of them to the present one, which is refused. Open ten tickets."""
    accounts, desk = Accounts(script, cast), Desk(script)
    for place, one in enumerate(people[:10]):
        accounts.change(one, today, "13:10", password="" if place else one.password)
        desk.open(f"T-{place}", one, CATEGORIES[place % 4], today, "13:20", "The page stays empty.")


def _report(script: Script, cast: Cast, people: list[Person], size: Day, today: int) -> None:
    """Hand in the files of the pharmacies: good and broken ones, some twice, and some with errors."""
    filing = Filing(script, cast, [one for one in people if one.dea])
    pharmacies = [one for one in cast.dispensers if one.kind == "pharmacy"]
    for one in pharmacies:
        registered = DispenserRegistered(
            dea=one.dea, name=one.name, dispenser_kind=one.kind, contact_email=one.contact, submitters=(sender_of(one),)
        )
        script.say(today, "14:00", registered)
    first = len(script.lines)
    for place in range(size.files):
        pharmacy = pharmacies[place % len(pharmacies)]
        lines = [filing.line(pharmacy, on(today - 1), is_good=number % 80 != 7) for number in range(size.records)]
        filing.file(pharmacy, today, FILES_AT, lines)
    filing.broken(pharmacies[0], today, FILES_AT)
    filing.zero(pharmacies[1], today, FILES_AT, on(today - 2), on(today - 2))  # a day without fills
    script.lines[first] = replace(script.lines[first], times=2)  # its sender got no answer, and published it again
    again = script.lines[first + 1]  # the same file as another message
    script.say(today, "19:00", again.message, sender=again.sender, handed=again.handed)
