"""Messages of each family, by the round in which they arrive, and the people that they need."""

import json
import re
from dataclasses import replace
from functools import partial
from importlib import resources

from handlers.program.publishers import Publishers
from messages.envelope import JSON, Envelope
from messages.message import GROUPS
from tests.conformance.rights import people, trying
from tests.helpers.databases import change

SENDERS = Publishers({"portal": ("*",), "gateway": ("dispensation.*",)}, speaks_for={"portal": GROUPS})
PROGRAMME = replace(people.PROGRAMME, publishers=SENDERS)


def envelope(kind, body, sender="portal", content_type=JSON):
    body = re.sub(rb"2026(-?)11(?=-?[0-3]\d)", rb"2026\g<1>05", body)  # The samples are later than the helpers' clock.
    return Envelope(kind, kind, sender, body, content_type, "", trying.NOW, reply_to=f"{sender}.replies")


def sample(kind, sender="portal"):
    return envelope(kind, json.dumps(trying.sample(kind)).encode(), sender)


def sent_by(person, kind, field):
    return envelope(kind, trying.message_of(kind, field, person).model_dump_json(exclude_none=True).encode())


def registration():
    kind = "registration.submitted"
    form = trying.sample(kind)
    seal = partial(PROGRAMME.vault.sealing_key.seal, sender="portal", kind=kind, message_id=kind, sealed_at=trying.NOW)
    return envelope(kind, json.dumps(form | {"password": seal("Right-Horse-7")}).encode())


def asap_file():
    kind = "dispensation.file_submitted"
    return envelope(
        kind, resources.files("messages.samples").joinpath(f"{kind}.dat").read_bytes(), "gateway", "text/x-asap"
    )


MESSAGES = {
    "registration": lambda: {0: [registration()]},
    "approval": lambda: {0: [sent_by("admin", "approval.administrator_decided", "administrator")]},
    "dispensation": lambda: {
        0: [sample("dispenser.registered")],
        1: [sample("dispensation.record_submitted", "gateway")],
    },
    "ticket": lambda: {0: [sample("ticket.opened")]},
    # The answer is tried, deferred again, and finally woken by its ticket.
    "deferred message": lambda: {1: [sent_by("admin", "ticket.answered", "actor")], 4: [sample("ticket.opened")]},
    "file": lambda: {0: [sample("dispenser.registered")], 1: [asap_file()]},
}


async def bring_people(store):
    await people.bring_everybody(store)
    role = people.ROLES["registry"]  # It requires no documents, so the applicant can be approved.
    await change(store, f"UPDATE registrations SET role = '{role}' WHERE registration_id = 'applicant'")
