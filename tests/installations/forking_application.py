"""An application for test_client.py, which runs in an environment that has only the client."""

import json
import os
import sys
from concurrent.futures import ThreadPoolExecutor
from importlib import import_module

from pmp_client import SealingKey, SyncPublisher

url, key_id, public_key = sys.argv[1:]
pmp = SyncPublisher(url, app_id="portal", sealing_key=SealingKey(key_id, bytes.fromhex(public_key)))


def report(*values):
    print(json.dumps(values), flush=True)


def open_ticket(ticket_id):
    person = {"requester_name": "Bo Example", "requester_email": f"{ticket_id}@example.org"}
    ticket = {"ticket_id": ticket_id, "category": "low", "subject": "Help", "description": "Please call."}
    return pmp.ask("ticket.opened", ticket | person, timeout_seconds=30).status


def open_tickets(name):
    with ThreadPoolExecutor(4) as threads:
        report(name, list(threads.map(open_ticket, (f"{name}-{number}" for number in range(8)))))


report(*(import_module(name).OWNER for name in ("messages", "store", "workers")))
open_tickets("parent")
for name in ("worker-1", "worker-2"):
    if os.fork() == 0:
        open_tickets(name)
        sys.exit()  # A web server's worker also ends like this.
    os.wait()
open_tickets("parent-again")
report(
    "sign-in", pmp.ask("account.login_attempted", {"address": "bo@example.org", "password": "Plain-Secret-99!"}).code
)
