"""Tickets, misconduct cases, bounces and wrong messages of the month (rules 25, 61 and 70 to 75)."""

from dataclasses import dataclass
from typing import Literal

from messages import ticket as t
from messages.approval import ApprovalAdministratorDecided
from messages.conduct import ConductNoted, ConductOutcomeRecorded, ConductReferred, ConductReported
from messages.mail import MailAddressRestored, MailBounced
from tests.simulation.story.cast import PHARMACIST, Cast, Person
from tests.simulation.story.people import People
from tests.simulation.story.script import CHIEF, DEPUTY, Script

STAFF = DEPUTY
CATEGORIES: tuple[t.Category, ...] = ("critical", "high", "medium", "low")


@dataclass(frozen=True, slots=True)
class Desk:
    """The steps of a ticket, each at an hour of a day."""

    script: Script

    def open(self, ticket_id: str, one: Person, category: t.Category, day: int, hour: str, text: str) -> None:
        message = t.TicketOpened(
            ticket_id=ticket_id, category=category, requester_name=f"{one.first_name} {one.last_name}",
            requester_email=one.email, subject="The search shows no result", description=text,
        )  # fmt: skip
        self.script.say(day, hour, message)

    def answer(self, ticket_id: str, day: int, hour: str) -> None:
        self.script.say(day, hour, t.TicketAnswered(ticket_id=ticket_id, actor=STAFF, answer="Please try again."))

    def recategorise(self, ticket_id: str, day: int, hour: str, category: t.Category) -> None:
        message = t.TicketRecategorised(ticket_id=ticket_id, actor=STAFF, category=category, reason="Looked at again.")
        self.script.say(day, hour, message)

    def escalate(self, ticket_id: str, day: int, hour: str, target: Literal["vendor", "state_bureau"]) -> None:
        self.script.say(day, hour, t.TicketAssigned(ticket_id=ticket_id, actor=STAFF, assignee=STAFF))
        message = t.TicketEscalated(ticket_id=ticket_id, actor=CHIEF, target=target, reason="Not ours.")
        self.script.say(day, hour, message)

    def resolve(self, ticket_id: str, day: int, hour: str) -> None:
        self.script.say(day, hour, t.TicketResolved(ticket_id=ticket_id, actor=STAFF, resolution="Mended."))

    def close(self, ticket_id: str, day: int, hour: str) -> None:
        self.script.say(day, hour, t.TicketClosed(ticket_id=ticket_id, actor=STAFF))

    def reopen(self, ticket_id: str, day: int, hour: str) -> None:
        self.script.say(day, hour, t.TicketReopened(ticket_id=ticket_id, actor=STAFF, reason="Not mended."))

    def reply(self, ticket_id: str, day: int, hour: str) -> None:
        self.script.say(day, hour, t.TicketReplyReceived(ticket_id=ticket_id, reply="It is still so."))


def desk_of_the_month(script: Script, cast: Cast, people: People) -> None:
    desk = Desk(script)
    _expected_fates(desk, cast, people)
    for day in range(script.days):
        for place in range(cast.chance.randrange(1, 3)):
            _any_fate(desk, cast, people, day, f"T-{day:02}-{place}")
    _conduct(script, cast)
    _mail(script, people)
    _nobody_should(script)


def _expected_fates(desk: Desk, cast: Cast, people: People) -> None:
    """Take each step at least once, also where it is refused. A requester writes a patient's name (rule 27)."""
    patient, founders = cast.patients[0], people.founders
    text = f"I cannot find {patient.first_name} {patient.last_name}, born {patient.born_on}."
    desk.open("T-A", founders[0], "critical", 0, "02:10", text)  # at night: whoever is on call
    desk.answer("T-A", 0, "02:20")
    desk.resolve("T-A", 0, "05:10")
    desk.close("T-A", 1, "09:10")
    desk.reply("T-A", 2, "09:10")  # closed: refused
    desk.reopen("T-A", 2, "09:20")
    desk.resolve("T-A", 2, "10:10")
    desk.open("T-B", founders[1], "low", 0, "16:20", text)
    desk.recategorise("T-B", 1, "10:20", "high")
    desk.recategorise("T-B", 1, "10:30", "high")
    desk.escalate("T-B", 1, "10:40", "vendor")
    desk.resolve("T-B", 6, "10:10")
    desk.reply("T-B", 7, "10:10")
    desk.resolve("T-B", 8, "10:10")
    desk.close("T-B", 9, "10:10")
    desk.reopen("T-B", 26, "10:10")  # too late
    desk.open("T-C", founders[2], "high", 3, "16:30", text)  # Friday afternoon: the night and the weekend do not count
    desk.escalate("T-C", 6, "09:10", "state_bureau")
    desk.close("T-C", 6, "09:20")  # not resolved yet
    desk.reply("T-C", 6, "09:30")
    desk.answer("T-C", 6, "12:10")
    desk.open("T-C", founders[3], "high", 7, "09:10", text)  # its id is taken


def _any_fate(desk: Desk, cast: Cast, people: People, day: int, ticket_id: str) -> None:
    """Open a ticket of any category, and answer and resolve it soon, late or never."""
    chance = cast.chance
    hour = f"{chance.randrange(24):02}:{chance.choice((5, 35)):02}"
    desk.open(ticket_id, chance.choice(people.founders), chance.choice(CATEGORIES), day, hour, "The page stays empty.")
    answered = day + chance.choice((1, 1, 2, 4))
    if chance.random() < 0.8:
        desk.answer(ticket_id, answered, f"{chance.randrange(8, 17):02}:35")
    if chance.random() < 0.7:
        resolved = answered + chance.choice((1, 1, 3, 12))
        desk.resolve(ticket_id, resolved, "16:40")
        if chance.random() < 0.6:
            desk.close(ticket_id, resolved + 1, "16:40")


def _conduct(script: Script, cast: Cast) -> None:
    """Report, note, refer and close a case. Another one stays open (rules 25 and 64)."""
    patient = cast.patients[1]
    text = f"Somebody looked at {patient.last_name} out of curiosity."
    script.say(1, "16:10", ConductReported(case_id="C-1", what="unauthorised_use", text=text))
    script.say(2, "16:10", ConductNoted(case_id="C-1", actor=CHIEF, note=f"Spoken to about {patient.last_name}."))
    referred = ConductReferred(
        case_id="C-1", actor=CHIEF, agency="Example Board", agency_email="board@agency.example.org"
    )
    script.say(3, "16:10", referred)
    outcome = ConductOutcomeRecorded(case_id="C-1", actor=CHIEF, outcome="substantiated")
    script.say(5, "16:10", outcome)
    script.say(5, "16:15", referred)  # closed
    for day in range(4, script.days, 9):
        script.say(day, "23:10", ConductReported(case_id=f"C-{day + 10}", what="policy_violation", text=text))


def _mail(script: Script, people: People) -> None:
    one, other = people.of(PHARMACIST)[2], people.of(PHARMACIST)[4]
    script.say(1, "08:30", MailBounced(address=one.email, permanence="permanent", status="5.1.1"))
    script.say(1, "08:30", MailBounced(address=other.email, permanence="transient", status="4.2.2"))
    restored = MailAddressRestored(address=one.email, actor=CHIEF, reason="Spoken to.")
    script.say(7, "08:30", restored)
    script.say(7, "08:35", restored)


def _nobody_should(script: Script) -> None:
    """Publish messages that are unreadable, unknown or repeated, and two that wait in vain.

    Those two become dead letters a week later, when ``closing/incidents.py`` expects them.
    """
    script.say(1, "08:20", None, kind="ticket.opened")
    script.say(2, "08:30", None, kind="billing.invoice_sent")
    unknown = ApprovalAdministratorDecided(registration_id="REG-UNKNOWN", decision="approve", administrator=CHIEF)
    script.say(script.days - 6, "13:00", unknown)
    late = t.TicketAnswered(ticket_id="T-UNKNOWN", actor=DEPUTY, answer="To nobody.")
    script.say(script.days - 6, "13:00", late, times=2)
