"""Plan one round from its seed: the messages of a portal, and the faults that strike meanwhile.

The bodies are plain JSON and ASAP. Nothing here uses the code that handles them.
"""

import gzip
import json
import random
from collections import Counter
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from typing import Any

from tests.helpers import sequences
from tests.helpers.asap_writer import Dispensing, write_transaction

JSON, ASAP = "application/json", "text/x-asap"
FILE = "dispensation.file_submitted"
GATEWAYS = 3
"""How many further senders there are. They send files."""
TWO_CONTENTS = "one id with two contents"
WRONG_CLOCK = "clock wrong, then corrected"
SECONDS = 2.0
"""How long the portal publishes. The faults begin in this time."""


@dataclass(frozen=True, slots=True)
class Sending:
    """One message of the portal, and what must become of it, in plain words."""

    message_id: str
    kind: str
    body: bytes
    effects: tuple[str, ...]
    at: float
    """The seconds from the beginning of the round."""
    encoding: str | None = None
    gateway: int | None = None
    """The gateway that sends it instead of the portal."""
    sequence: str = ""
    """Its sequence, if it has one. It is then published as soon as RabbitMQ has confirmed the step before it."""


@dataclass(frozen=True, slots=True)
class Fault:
    """One fault: when it strikes, how long it lasts, and which of the possible places it strikes."""

    name: str
    at: float
    seconds: float
    place: float
    """From 0 to 1, because the number of places differs between the faults."""


@dataclass(slots=True)
class Round:
    """Everything that one seed decides."""

    seed: int
    sendings: list[Sending] = field(default_factory=list)
    faults: list[Fault] = field(default_factory=list)
    odd_messages: Counter[str] = field(default_factory=Counter)
    """How many messages were faults themselves, by type."""
    sequences: list[sequences.Steps] = field(default_factory=list)


def plan(seed: int, weights: dict[str, float]) -> Round:
    """Return the round of this seed. ``weights`` says how often each fault is drawn."""
    chance = random.Random(seed)
    made = Round(seed)
    write = _Writer(made, chance)
    for _ in range(chance.randint(6, 14)):
        write.ticket()
    for _ in range(chance.randint(1, 3)):
        write.records()
    for _ in range(chance.randint(1, 8)):
        chance.choice([write.repeated, write.two_contents, write.hostile])()
    for _ in range(chance.randint(2, 20)):
        (name,) = chance.choices(list(weights), list(weights.values()))
        at, seconds = chance.uniform(0, SECONDS), chance.choice([0.1, 0.3, 1.0, 2.0])
        made.faults.append(Fault(name, at, seconds, chance.random()))
    for gateway in range(GATEWAYS):
        write.files(gateway, chance.randint(8, 20) if gateway == 0 else chance.randint(1, 4))
    write.sequences()
    made.sendings.sort(key=lambda one: one.at)
    return made


HOSTILE: tuple[tuple[str, bytes, str | None], ...] = (
    ("ticket.opened", b"\x00[[[", None),
    ("ticket.opened", b'{"a":' * 20_000, None),
    ("ticket.opened", b'{"ticket_id": "\\u0000"}', None),
    ("ticket.opened", gzip.compress(b'{"subject": "' + b" " * 20_000_000), "gzip"),
    ("ticket.opened", b"\x1f\x8bno gzip", "gzip"),
    ("ticket.unheard", b"{}", None),
    ("unheard.of", b"\xff" * 5_000, None),
    ("dispensation.records_submitted", b'{"records": [' + b"{}," * 2_000 + b"{}]}", None),
)


_MADE_AT = datetime(2026, 11, 24, 13, 0, tzinfo=UTC)
_PHARMACY = {"PHA01": "1234567893", "PHA02": "0700004", "PHA03": "AB1234563", "PHA04": "EXAMPLE PHARMACY"}
_DISPENSED = {
    "PAT07": "EXAMPLE", "PAT08": "ROBIN", "PAT12": "1 EXAMPLE ST", "PAT14": "HARTFORD", "PAT15": "CT", "PAT16": "06103",
    "PAT18": "19800131", "PAT19": "F", "PAT20": "01", "DSP01": "00", "DSP03": "20261120", "DSP04": "0", "DSP05": "20261121",
    "DSP06": "0", "DSP07": "01", "DSP08": "00093005801", "DSP09": "30", "DSP10": "10", "DSP11": "01", "DSP12": "05",
    "DSP13": "00", "DSP16": "04", "PRE01": "1234567893", "PRE02": "AB1234563", "PRE05": "PRESCRIBER", "PRE06": "SAM",
}  # fmt: skip


@dataclass(slots=True)
class _Writer:
    round: Round
    chance: random.Random
    number: int = 0

    def next_name(self) -> str:
        self.number += 1
        return f"{self.round.seed}-{self.number}"

    def send(self, message_id: str, kind: str, content: dict[str, Any], *effects: str, at: float | None = None) -> None:
        body = json.dumps(content).encode()
        at = self.chance.uniform(0, SECONDS) if at is None else at
        self.round.sendings.append(Sending(message_id, kind, body, effects, at))

    def ticket(self, *, message_id: str = "") -> None:
        """Open a ticket. Every third one also gets an answer, perhaps before it is open."""
        name = self.next_name()
        message_id = message_id or name
        content = {
            "ticket_id": name, "category": "low", "requester_name": "Bo Lee", "requester_email": f"{name}@example.org",
            "subject": "A question", "description": "It does not open.",
        }  # fmt: skip
        self.send(
            message_id, "ticket.opened", content, f"message {message_id} done", f"answer accepted for {message_id}",
            f"ticket {name} opened", f"event ticket.opened {name}", f"email ticket.opened to {name}",
        )  # fmt: skip
        if self.chance.random() < 1 / 3 and message_id == name:
            step = {"ticket_id": name, "actor": "administrators@example.org", "answer": "Try again."}
            self.send(
                f"{name}.1", "ticket.answered", step, f"message {name}.1 done", f"answer accepted for {name}.1",
                f"ticket {name} answered", f"event ticket.answered {name}", f"email ticket.answered to {name}",
            )  # fmt: skip

    def records(self) -> None:
        """Send the records of a pharmacy."""
        name = self.next_name()
        numbers = [f"{name}.{place}" for place in range(self.chance.randint(1, 4))]
        patient = {
            "last_name": "EXAMPLE", "first_name": self.chance.choice(["ROBIN", "KIM", "LEE"]), "address": "1 EXAMPLE ST",
            "city": "HARTFORD", "state": "CT", "zip": "06103", "date_of_birth": "1980-01-31", "gender": "F",
        }  # fmt: skip
        record = {
            "dispenser": {"dea": "AB1234563"}, "patient": patient,
            "prescriber": {"dea": "AB1234563", "last_name": "PRESCRIBER", "first_name": "SAM"},
            "written_on": "2026-11-20", "refills_authorized": 0, "filled_on": "2026-11-21", "fill_number": 0,
            "product_id": "00093005801", "quantity": "30", "days_supply": 10, "payment_type": "04",
        }  # fmt: skip
        content = {
            "transaction": name,
            "created_at": "2026-11-24T13:00:00Z",
            "records": [record | {"prescription_number": number} for number in numbers],
        }
        self.send(
            name, "dispensation.records_submitted", content, f"message {name} done", f"answer accepted for {name}",
            *(f"record {number}" for number in numbers),
        )  # fmt: skip

    def files(self, gateway: int, number: int) -> None:
        """Send files at one moment, so that they form a backlog. Some come twice, and some are large."""
        at = self.chance.uniform(0, SECONDS)
        for _ in range(number):
            name = self.next_name()
            numbers = [f"{name}.{place}" for place in range(self.chance.choice([1, 5, 40]))]
            records = [Dispensing(_DISPENSED | {"DSP02": one}) for one in numbers]
            body = write_transaction("4.2B", name, _MADE_AT, [(_PHARMACY, records)])
            is_large = self.chance.random() < 0.1  # Empty lines make it a turn of its own, and cost little to check.
            body = gzip.compress(body + b"\r\n" * 600_000) if is_large else body
            effects = (f"message {name} done", f"answer accepted for {name}", *(f"record {one}" for one in numbers))
            first = Sending(name, FILE, body, effects, at, "gzip" if is_large else None, gateway)
            self.round.sendings.append(first)
            if self.chance.random() < 0.1:
                self.round.odd_messages["the same message again"] += 1
                self.round.sendings.append(replace(first, effects=(), at=self.chance.uniform(at, SECONDS)))

    def sequences(self) -> None:
        """Send steps whose order decides their ending."""
        prefix = f"order{self.round.seed}-"
        self.round.sequences += sequences.without_accounts(prefix)
        # With a clock that jumps back, a redelivered reinstatement seems older than the suspension before it, and is rejected.
        if not any(fault.name == WRONG_CLOCK for fault in self.round.faults):
            self.round.sequences += sequences.with_accounts(prefix)
        for sequence in self.round.sequences:
            at = self.chance.uniform(0, SECONDS)
            for place, (kind, body) in enumerate(sequence.steps):
                name = f"{self.round.seed}-{sequence.name}.{place}"
                effects = (f"message {name} done", f"answer accepted for {name}")
                self.round.sendings.append(Sending(name, kind, body, effects, at, sequence=sequence.name))

    def repeated(self) -> None:
        """Send one of the messages again, once or more."""
        self.round.odd_messages["the same message again"] += 1
        first = self.chance.choice(self.round.sendings)
        for _ in range(self.chance.randint(1, 3)):
            at = self.chance.choice([first.at, self.chance.uniform(0, SECONDS)])
            again = Sending(first.message_id, first.kind, first.body, (), at)
            self.round.sendings.append(again)

    def two_contents(self) -> None:
        """Use one id for two contents. Either one takes effect, and the other is refused."""
        self.round.odd_messages[TWO_CONTENTS] += 1
        message_id = self.next_name()
        self.ticket(message_id=message_id)
        self.ticket(message_id=message_id)

    def hostile(self) -> None:
        """Send a message that no program should send."""
        self.round.odd_messages["a hostile message"] += 1
        name = self.next_name()
        kind, body, encoding = self.chance.choice(HOSTILE)
        effects = (f"message {name} refused", f"answer refused for {name}")
        self.round.sendings.append(Sending(name, kind, body, effects, self.chance.uniform(0, SECONDS), encoding))
