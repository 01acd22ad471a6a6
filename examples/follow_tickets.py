"""Open a help desk ticket with asyncio, and receive its event. See docs/publishing/python.md."""

import asyncio
import os

from pmp_client import Publisher, new_message_id
from pmp_client.events import TicketOpenedEvent
from pmp_client.messages.ticket import TicketOpened

TICKET = {
    "ticket_id": new_message_id(),
    "category": "low",
    "requester_name": "Lee Example",
    "requester_email": "lee@example.org",
    "subject": "Change of address",
    "description": "Our pharmacy has moved.",
}


async def main() -> None:
    """Open a ticket, and wait for its event."""
    async with Publisher(os.environ["PMP_AMQP_URL"], app_id="portal") as pmp:
        queue = f"{pmp.user}.tickets"
        await pmp.subscribe(queue, "ticket.*")
        ticket = await pmp.call(TicketOpened, TICKET)
        async for event in pmp.events(queue, "ticket.*"):
            match event:
                case TicketOpenedEvent(number=ticket.number):
                    print(f"{event.number} was opened with the category {event.category}.")
                    break


asyncio.run(main())
