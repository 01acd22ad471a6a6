"""Open a help desk ticket with the Python client, and print its number."""

import os

from pmp_client import SyncPublisher
from pmp_client.messages.ticket import TicketOpened

ticket = TicketOpened(
    ticket_id="P-4712",
    category="high",
    requester_name="Bo Example",
    requester_email="bo@example.org",
    subject="Cannot sign in",
    description="The page stays empty.",
)
with SyncPublisher(os.environ["PMP_AMQP_URL"], app_id="portal") as pmp:
    print("Opened", pmp.call(ticket).number)
