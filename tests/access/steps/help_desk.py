"""People open tickets and file complaints (rules 25 and 70 to 75). These decide no access, so they are never delayed."""

from messages.conduct import ConductOutcomeRecorded, ConductReported
from messages.ticket import TicketAnswered, TicketOpened, TicketRecategorised, TicketReplyReceived, TicketResolved
from tests.access.cast import Account, Ticket
from tests.access.steps.step import step
from tests.access.story import Story
from tests.access.values import Decided
from tests.simulation.story.script import CHIEF, DEPUTY


@step(TicketOpened, when=lambda _, account: account.stage.value != "unknown" and account.ticket is None)
async def open_ticket(story: Story, account: Account) -> None:
    ticket_id, category = f"T{story.new_number()}", story.choose("low", "low", "high")
    message = story.site.write(
        TicketOpened, ticket_id=ticket_id, category=category, requester_name=f"{account.name} Example",
        requester_email=account.address.value, subject="A question", description="How do I search?",
    )  # fmt: skip
    letter = await story.send(f"{account} opens a ticket of {category} priority.", message, is_prompt=True)
    account.ticket = Ticket(ticket_id, letter.result["number"], category, turn=Decided("help desk"))


def _has_turn(account: Account, turn: str) -> bool:
    return account.ticket is not None and account.ticket.turn.value == turn


@step(TicketAnswered, when=lambda _, account: _has_turn(account, "help desk"), weight=3)
async def ask_requester(story: Story, account: Account) -> None:
    ticket = account.ticket
    message = story.site.write(TicketAnswered, ticket_id=ticket.ticket_id, actor=CHIEF, answer="Which page?")
    await story.send(f"The help desk asks {account} a question.", message, {ticket.turn: "requester"}, is_prompt=True)


@step(TicketReplyReceived, when=lambda _, account: _has_turn(account, "requester"), weight=3)
async def reply_to_help_desk(story: Story, account: Account) -> None:
    ticket = account.ticket
    message = story.site.write(TicketReplyReceived, ticket_id=ticket.ticket_id, reply="The first one.")
    await story.send(f"{account} replies to the help desk.", message, {ticket.turn: "help desk"}, is_prompt=True)


@step(when=lambda _, account: account.ticket)
async def reprioritize_or_resolve(story: Story, account: Account) -> None:
    ticket = account.ticket
    fields = {"ticket_id": ticket.ticket_id, "actor": CHIEF}
    if story.choose(True, True, False):
        ticket.category = "high" if ticket.category == "low" else "low"
        message = story.site.write(TicketRecategorised, **fields, category=ticket.category, reason="We checked.")
        await story.send(f"{account}'s ticket gets {ticket.category} priority.", message, is_prompt=True)
    else:
        account.ticket = None
        message = story.site.write(TicketResolved, **fields, resolution="It works now.")
        await story.send(f"{account}'s ticket is resolved.", message, is_prompt=True)


@step(ConductReported, when=lambda story, account: account.exists and not story.cast.complaints)
async def complain(story: Story, account: Account) -> None:
    accused = story.choose(DEPUTY, account.address.value)
    fields = {"case_id": "K1", "what": "policy_violation", "text": "A password was shared.", "account_email": accused}
    letter = await story.send(
        f"Someone complains of {accused}.", story.site.write(ConductReported, **fields), is_prompt=True
    )
    story.cast.complaints[letter.result["reference"]] = True


@step(ConductOutcomeRecorded, when=lambda story, _: any(story.cast.complaints.values()))
async def close_complaint(story: Story, account: Account) -> None:
    message = story.site.write(ConductOutcomeRecorded, case_id="K1", actor=CHIEF, outcome="unfounded")
    await story.send("An administrator closes the complaint.", message, is_prompt=True)
    story.cast.complaints = dict.fromkeys(story.cast.complaints, False)
