"""Open a help desk ticket with asyncio, and receive its event. See docs/publishing/python.md."""

import asyncio
import os

from pmp_client import Publisher, new_message_id

TICKET = {
    "ticket_id": new_message_id(),
    "category": "low",
    "requester_name": "Lee Example",
    "requester_email": "lee@example.org",
    "subject": "Change of address",
    "description": "Our pharmacy has moved.",
}


async def main() -> None:
    """Print the tickets' events, up to the one that our own message has caused."""
    async with Publisher(os.environ["PMP_AMQP_URL"], app_id="portal") as pmp:
        queue = f"{pmp.user}.tickets"
        await pmp.subscribe(queue, "ticket.*")
        message_id = await pmp.publish("ticket.opened", TICKET)
        async for event in pmp.events(queue, "ticket.*"):
            print(event.kind, event.fields)
            if (event.sender, event.correlation_id) == (pmp.user, message_id):
                break


asyncio.run(main())
