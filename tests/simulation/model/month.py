"""The whole model. It gets the same messages as the system, and runs the sweeps at the same hours."""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from datetime import date, datetime, time, timedelta
from itertools import takewhile

from messages.account import AccountTermsAccepted
from messages.message import Message
from tests.simulation.model.access import Access
from tests.simulation.model.alerts import Alerts
from tests.simulation.model.book import SPEAKS, Book
from tests.simulation.model.calendar import NEW_YORK, local_day
from tests.simulation.model.effects import Bounces, Effect, Parts, effects
from tests.simulation.model.help_desk import HelpDesk
from tests.simulation.model.inviting import Inviting
from tests.simulation.model.joining import Joining
from tests.simulation.model.links import Links
from tests.simulation.model.listing import listed
from tests.simulation.model.patients import Patients
from tests.simulation.model.reporting import Reporting
from tests.simulation.model.reviewing import Reviewing
from tests.simulation.model.suspensions import Suspensions
from tests.simulation.sent import SentMessage

GIVES_UP = timedelta(days=7)


@dataclass(slots=True)
class Month:
    """The model. ``outcomes`` has the expected outcome of each message."""

    book: Book = field(default_factory=Book)
    outcomes: dict[str, str] = field(default_factory=dict)
    waiting: list[SentMessage] = field(default_factory=list)
    """Messages that came before what they build on, in the order they came."""
    ran: set[tuple[str, date]] = field(default_factory=set)
    listed: dict[str, int] = field(default_factory=dict)
    """Day and heading of the administrators' email → how many lines stand under it."""
    parts: Parts = field(init=False)
    effects: Mapping[type[Message], Effect] = field(init=False)

    def __post_init__(self) -> None:
        book, joining, desk = self.book, Joining(self.book), HelpDesk(self.book)
        patients, suspensions = Patients(book), Suspensions(book)
        reviewing = Reviewing(book, desk, joining.trained, patients)
        self.parts = Parts(
            joining, Access(book), suspensions, Links(book), desk, Reporting(book), patients, reviewing,
            Alerts(book, patients), Inviting(book, suspensions.lapses), Bounces(),
        )  # fmt: skip
        self.effects = effects(self.parts)

    def hear(self, sent: SentMessage) -> None:
        """Handle a message."""
        if sent.message is None or sent.message.family not in SPEAKS[sent.sender]:
            # Nobody can read it, or its sender may not say it (rule 61). An unknown sender is an operator's business.
            self.outcomes[sent.message_id] = "refused" if SPEAKS[sent.sender] else "dead"
            return
        outcome = self.outcomes[sent.message_id] = "waiting" if self._is_behind(sent) else self._became(sent)
        if outcome == "waiting":
            self.waiting.append(sent)

    def turns(self, at: datetime) -> None:
        """Whoever waits has its turn when what it waits for has come, and not before those who came earlier for the same.

        After seven days it is a dead letter, and holds up nobody.
        """
        while any(self._has_ended(sent, at) for sent in tuple(self.waiting)):
            pass

    def _has_ended(self, sent: SentMessage, at: datetime) -> bool:
        if self._is_behind(sent):
            return False
        outcome = self._became(replace(sent, at=at))
        if outcome == "waiting" and at < sent.at + GIVES_UP:
            return False
        self.waiting.remove(sent)
        self.outcomes[sent.message_id] = "dead" if outcome == "waiting" else outcome
        return True

    def _is_behind(self, sent: SentMessage) -> bool:
        """Return whether an earlier message waits for the same prerequisite."""
        thing = self._thing(sent)
        earlier = takewhile(lambda one: one is not sent, self.waiting)
        return thing is not None and any(self._thing(one) == thing for one in earlier)

    def _thing(self, sent: SentMessage) -> str | None:
        """Return the prerequisite. Accepted terms that are not published yet do not hold up the account's other messages."""
        message = sent.message
        if isinstance(message, AccountTermsAccepted) and message.account_id in self.book.accounts:
            return None
        return message.prerequisite if message is not None else None

    def look(self, at: datetime) -> None:
        """Run the sweeps whose hour has come, each once a day."""
        self.parts.desk.look(at)
        self.parts.alerts.notice(at, self.parts.reporting.current_records())
        sweeps = (
            (time(0, 5), self.parts.suspensions.suspensions_end),
            (time(0, 15), self.parts.suspensions.credentials),
            (time(5, 0), self.parts.joining.morning),
            (time(5, 0), self.parts.links.requests),
            (time(5, 30), self.parts.links.rosters),
            (time(6, 0), self.parts.access.passwords),
            (time(6), self._reviews),
            (time(6), self.parts.alerts.digests),
            (time(6, 30), self.parts.inviting.invite),
            (time(7, 0), self._digest),
            (time(7, 0), self.parts.reporting.remind),
            (time(8, 0), self.parts.reporting.overdue),
        )
        here = at.astimezone(NEW_YORK)
        for place, (hour, sweep) in enumerate(sweeps):
            if here.time() >= hour and (str(place), here.date()) not in self.ran:
                self.ran.add((str(place), here.date()))
                sweep(at)

    def _reviews(self, at: datetime) -> None:
        self.parts.reviewing.digests(at, self.parts.reporting.current_records())

    def _digest(self, at: datetime) -> None:
        """Send the daily email to each administrator if it lists anything (rule 11)."""
        today = local_day(at)
        headings = listed(self.parts, today)
        self.listed |= {f"{today} {heading}": number for heading, number in headings.items()}
        if headings:
            for one in self.book.administrators():
                self.book.expect(at, "administrators.digest", one, once=str(today))

    @property
    def ever_marked(self) -> frozenset[str]:
        """Return all addresses that ever had a permanent bounce."""
        return frozenset(self.parts.bounces.ever)

    def _became(self, sent: SentMessage) -> str:
        assert sent.message is not None
        return self.effects[type(sent.message)](sent, sent.message)
