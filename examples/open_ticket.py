"""Open a help desk ticket with this project's Python client, and print the reply."""

import asyncio
import os

from messages.ticket import TicketOpened
from workers.client import Publisher


async def main() -> None:
    """Publish the ticket and wait for the reply."""
    async with Publisher(os.environ["PMP_AMQP_URL"], app_id="portal") as publisher:
        ticket = TicketOpened(
            ticket_id="P-4712",
            category="high",
            requester_name="Bo Example",
            requester_email="bo@example.org",
            subject="Cannot sign in",
            description="The page stays empty.",
        )
        reply = await publisher.ask(ticket)
    print(reply.status, reply.result)


asyncio.run(main())
