"""Random acts in the evening: anybody does anything to anyone."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from datetime import datetime

from messages import account as a
from messages import ticket as t
from messages.credential import CredentialChanged
from messages.delegate import DelegateDecided, DelegateLinked, DelegateUnlinked
from messages.message import Message
from tests.simulation.story.accounts import Accounts
from tests.simulation.story.cast import Cast
from tests.simulation.story.desk import CATEGORIES, STAFF
from tests.simulation.story.people import People
from tests.simulation.story.script import CHIEF, Script, moment, on

MINUTES = tuple(f"21:{minute:02}" for minute in range(10, 31, 2))


@dataclass(frozen=True, slots=True)
class AnyAct:
    script: Script
    cast: Cast
    people: People
    tickets: Mapping[str, datetime]
    """When each ticket is opened."""

    def on_access(self, day: int) -> Message:
        chance, one = self.cast.chance, self.cast.chance.choice(self.people.founders).registration_id
        until = chance.choice((None, on(day + 1), on(day + 3), on(day)))
        acts: tuple[Callable[[], Message], ...] = (
            lambda: a.AccountSuspended(account_id=one, administrator=CHIEF, ground="policy_breach", until=until),
            lambda: a.AccountReinstated(account_id=one, administrator=CHIEF),
            lambda: a.AccountReinstated(account_id=one, administrator=CHIEF, reason="Looked at again."),
            lambda: a.AccountProfileChanged(account_id=one, employment=chance.choice(("ended", "on_leave"))),
            lambda: a.AccountEligibilityKept(account_id=one, administrator=CHIEF),
            lambda: a.AccountRevoked(account_id=one, administrator=CHIEF, ground="not_cooperating"),
            lambda: a.AccountDeactivated(account_id=one, administrator=CHIEF, ground="on_request"),
        )
        return chance.choices(acts, (4, 4, 2, 1, 1, 1, 1))[0]()

    def on_credential(self, day: int) -> Message:
        chance, one = self.cast.chance, self.cast.chance.choice(self.people.prescribers)
        credential, number = chance.choice((("csp", one.csp), ("dea", one.dea), ("license", one.license)))
        ends = on(day + chance.choice((-2, 0, 1, 2, 8, 15, 31, 400)))
        status = chance.choice(("active", "active", "active", "lapsed", "surrendered"))
        return CredentialChanged.model_validate(
            {"credential": credential, "status": status, "number": number, "expires_on": ends}
        )

    def on_link(self, day: int) -> Message:
        chance = self.cast.chance
        delegate, supervisor = chance.choice(self.people.delegates), chance.choice(self.people.prescribers[:6])
        names = {"delegate": delegate.email, "supervisor": supervisor.email}
        by = chance.choice(("delegate", "supervisor"))
        what = chance.choice((DelegateLinked, DelegateLinked, DelegateDecided, DelegateUnlinked))
        rest = {"decision": chance.choice(("approve", "refuse"))} if what is DelegateDecided else {"by": by}
        return what.model_validate(names | rest)

    def on_ticket(self, day: int) -> Message:
        chance = self.cast.chance
        opened = sorted(ticket for ticket, opened_at in self.tickets.items() if opened_at < moment(day, MINUTES[0]))
        sent = {"ticket_id": chance.choice(opened), "actor": STAFF}
        acts: tuple[Callable[[], Message], ...] = (
            lambda: t.TicketAnswered(**sent, answer="Please wait."),
            lambda: t.TicketRecategorised(**sent, category=chance.choice(CATEGORIES), reason="Looked at again."),
            lambda: t.TicketEscalated(**sent, target="vendor", reason="Not ours."),
            lambda: t.TicketResolved(**sent, resolution="Mended."),
            lambda: t.TicketClosed(**sent),
            lambda: t.TicketReopened(**sent, reason="Not mended."),
            lambda: t.TicketReplyReceived(ticket_id=sent["ticket_id"], reply="It is still so."),
        )
        return chance.choice(acts)()


def any_acts_of_the_month(script: Script, cast: Cast, people: People) -> None:
    accounts = Accounts(script, cast)
    opened = {sent.message.ticket_id: sent.at for sent in script.lines if isinstance(sent.message, t.TicketOpened)}
    acts = AnyAct(script, cast, people, opened)
    for day in range(1, script.days):
        for hour in MINUTES:
            match cast.chance.randrange(6):
                case 0 | 1:
                    script.say(day, hour, acts.on_access(day))
                case 2:
                    script.say(day, hour, acts.on_credential(day))
                case 3:
                    script.say(day, hour, acts.on_link(day))
                case 4:
                    script.say(day, hour, acts.on_ticket(day))
                case _:
                    _anybody(accounts, cast, people, day, hour)


def _anybody(accounts: Accounts, cast: Cast, people: People, day: int, hour: str) -> None:
    one = cast.chance.choice(people.founders)
    match cast.chance.randrange(3):
        case 0:
            accounts.change(one, day, hour)
        case 1:
            accounts.ask_reset(one.email, day, hour)
            accounts.reset(one, day, f"{hour[:-1]}{int(hour[-1]) + 1}")
        case _:
            accounts.login(one, day, hour)
