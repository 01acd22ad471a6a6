"""An operator at three in the morning.

A gateway sent a message that nobody can read. It got an answer, so no operator is needed. A laboratory that the
settings do not name sent two tickets. Ana is on call and has only the command line. She reads the status and both
dead letters, without personal data. She follows one message, and finds the address that refuses emails. She replays
one dead letter, and it fails again. Then she discards both. The audit trail names her (rules 27, 60, 61).
"""

import asyncio
import json
import os
import re
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any

from messages.mail import MailBounced
from messages.ticket import TicketOpened
from tests.helpers.forked import run_pmp
from tests.helpers.site import example_ticket
from tests.stories.conftest import Settle
from tests.stories.system import RunningSystem

GATEWAY, LABORATORY = f"gateway-{os.getpid()}", f"laboratory-{os.getpid()}"  # other processes use the same broker
UNSPEAKABLE = "Quillfeather"
UNREADABLE = b'{"ticket_id": "T-2", "category": "dreadful", "subject": "Quillfeather", "requester_name": "Robinia"}'
REASON = "The laboratory sends to the wrong program; its makers know."


@dataclass(frozen=True, slots=True)
class Printed:
    """The output and the exit code of a command."""

    code: int
    out: str
    err: str

    @property
    def document(self) -> Any:
        """Return the JSON document on standard output."""
        return json.loads(self.out)


async def pmp(system: RunningSystem, *argv: str) -> Printed:
    """Run a command as Ana. Its output must not name a patient."""
    shown = Printed(*await run_pmp(argv, system.site.environment | {"PMP_OPERATOR": "ana"}, seconds=30))
    assert UNSPEAKABLE not in shown.out + shown.err
    return shown


async def test_an_operator_at_three_in_the_morning(settle: Settle) -> None:
    """Play the whole story."""
    both = {GATEWAY: ("ticket.*", "mail.*"), LABORATORY: ("ticket.*",)}
    allowed = {"guest": ["*"], GATEWAY: both[GATEWAY]}
    system = await settle(datetime.now(UTC), senders=both, PMP_PUBLISHERS=json.dumps(allowed))
    await a_bad_night(system)
    await reads_the_status(system)
    await reads_each_dead_letter(system)
    await follows_one_message(system)
    await replays_one_message(system)
    await discards_both(system)
    await finds_the_address_that_refuses_mail(system)
    await was_written_down(system)
    await system.is_in_order()


async def a_bad_night(system: RunningSystem) -> None:
    """The senders of bad messages get an answer. Good messages are handled meanwhile."""
    ticket = example_ticket("T-1").model_dump()
    laboratory, gateway = system.senders[LABORATORY], system.senders[GATEWAY]
    unknown = await laboratory.ask(TicketOpened, **ticket, message_id="lab-1")
    assert (unknown.status, unknown.code) == ("failed", "not_authorised")
    again = await laboratory.ask_body("ticket.opened", UNREADABLE, message_id="lab-2")
    assert (again.status, again.code) == ("failed", "not_authorised")
    unreadable = await gateway.ask_body("ticket.opened", UNREADABLE, message_id="gw-1")
    assert (unreadable.status, unreadable.code) == ("refused", "invalid")
    assert [fault.field for fault in unreadable.faults] == ["category", "requester_email", "description"]
    await gateway.does(MailBounced, address=ticket["requester_email"], permanence="permanent", status="5.1.1")
    await gateway.does(TicketOpened, **ticket | {"ticket_id": "T-3"}, message_id="gw-3")
    await system.settled()


async def reads_the_status(system: RunningSystem) -> None:
    """The status names the causes and the next commands. Each queue has a worker."""
    async with asyncio.timeout(60):  # The workers' last samples may still count finished messages.
        while re.search(r"^pmp\.\w+ +[1-9u]", (shown := await pmp(system, "status", "--all")).out, re.MULTILINE):
            await system.sampler.run_once()
    assert (shown.code, shown.err) == (0, "")
    assert "(invalid)" not in shown.out, "the gateway was told; no operator can mend its message"
    assert "2 messages failed" in shown.out
    assert "→ `pmp dead-letters list`" in shown.out
    assert "pmp outbox list" not in shown.out, "an address that does not exist is no task for an operator"
    queues = [line.split()[:3] for line in shown.out.splitlines() if line.startswith("pmp.")]
    assert ["pmp.ticket", "0", "1"] in queues
    assert {tuple(numbers) for _, *numbers in queues} == {("0", "1")}


async def reads_each_dead_letter(system: RunningSystem) -> None:
    """The output has names and shapes of fields. It shows values only for a reason."""
    listed, refused, first, second, curious = await asyncio.gather(
        pmp(system, "dead-letters", "list"), pmp(system, "dead-letters", "list", "--state", "refused"),
        pmp(system, "dead-letters", "show", "1"),
        pmp(system, "dead-letters", "show", "2", "--json"), pmp(system, "dead-letters", "show", "2", "--reveal"),
    )  # fmt: skip
    assert listed.code == 0
    assert [line.split()[3:6] for line in listed.out.splitlines()[2:4]] == [
        ["ticket.opened", LABORATORY, "lab-1"], ["ticket.opened", LABORATORY, "lab-2"],
    ]  # fmt: skip
    assert f"{GATEWAY}: 1 invalid" in refused.out
    assert "This sender is not authorized to send this message type (rule 61)." in first.out
    assert second.document["sender"] == LABORATORY
    assert second.document["body_shapes"]["category"] == "'AAAAAAAA' (length 8)"
    assert (curious.code, curious.out) == (2, "")
    assert "a reason is required. Add --why" in curious.err


async def follows_one_message(system: RunningSystem) -> None:
    """The trace shows what happened to a message, and its answer. It knows no other ids."""
    known, unknown = await asyncio.gather(pmp(system, "trace", "lab-2"), pmp(system, "trace", "lab-9"))
    assert known.code == 0
    assert steps(known) == ["received", "dead", "answered"]
    assert (unknown.code, unknown.out) == (1, "")
    assert "No message with this ID" in unknown.err


def steps(trace: Printed) -> list[str]:
    """Return what happened to a message, in order."""
    events = trace.out.partition("Attempts:\n")[0]
    return [match[1] for match in re.finditer(r"[AP]M E[SD]T  (\S+)", events)]


async def replays_one_message(system: RunningSystem) -> None:
    """Nothing was repaired, so the message fails again. The trace says who replayed it, and why."""
    careless = await pmp(system, "dead-letters", "replay", "2")
    assert (careless.code, careless.out) == (2, "")
    replayed = await pmp(system, "dead-letters", "replay", "2", "--why", "The laboratory says that it is mended.")
    assert (replayed.code, replayed.out) == (0, "Replayed: 1.\n")
    await system.comes(datetime.now(UTC))
    shown, listed = await asyncio.gather(
        pmp(system, "trace", "lab-2"), pmp(system, "dead-letters", "list", "--state", "any")
    )
    assert steps(shown) == ["received", "dead", "answered", "replayed", "dead", "answered"]
    assert "Operator: ana. Reason: The laboratory says that it is mended." in shown.out
    assert shown.out.count("(not_authorised, field type)") == 2
    assert [line.split()[0:1] + line.split()[3:4] for line in listed.out.splitlines()[2:6]] == [
        ["1", "open"], ["2", "replayed"], ["3", "refused"], ["4", "open"],
    ]  # fmt: skip


async def discards_both(system: RunningSystem) -> None:
    """A dead letter can be discarded once, with a reason."""
    numbers = ("1", "4", "--why", REASON)
    rehearsed = await pmp(system, "dead-letters", "discard", *numbers, "--dry-run")
    audience = f"Final reply to: {LABORATORY}. Email to: nobody.\n"
    assert (rehearsed.code, rehearsed.out) == (0, f"Would be discarded: 2. Nothing was changed.\n{audience}")
    discarded = await pmp(system, "dead-letters", "discard", *numbers)
    assert (discarded.code, discarded.out) == (0, f"Discarded: 2.\n{audience}")
    again, left = await asyncio.gather(
        pmp(system, "dead-letters", "discard", *numbers), pmp(system, "status", "--json")
    )
    assert again.code == 1
    assert again.out.startswith("Discarded: 0.\nNot discarded: 1, 4. ")
    assert left.document["failures"] == []


async def finds_the_address_that_refuses_mail(system: RunningSystem) -> None:
    """The refused email has the reason. The trace of its message has it, too."""
    listed, shown = await asyncio.gather(
        pmp(system, "outbox", "list", "--state", "refused", "--json"), pmp(system, "trace", "gw-3")
    )
    (refused,) = listed.document
    assert (refused["name"], refused["state"]) == ("ticket.opened", "refused")
    assert "earlier emails to this address bounced" in refused["reply"]
    assert "earlier emails to this address bounced" in shown.out
    assert not [mail for mail in system.sink.mails if mail.recipient == refused["destination"]]


async def was_written_down(system: RunningSystem) -> None:
    """The audit trail has all acts of Ana (rule 60)."""
    acts = await pmp(system, "audit", "show", "--actor", "operator:ana", "--json")
    assert acts.code == 0
    assert len(acts.document) == 3, [act["act"] for act in acts.document]
