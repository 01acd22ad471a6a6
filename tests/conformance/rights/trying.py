"""Make the message of any kind for any sort of person, and try it without a lasting effect."""

import json
from datetime import timedelta
from functools import cache
from importlib import resources

import pytest

from handlers.context import PrepareContext
from handlers.outcomes import Refuse
from handlers.registry import handlers
from messages.envelope import Envelope
from messages.message import kinds, sealed_fields
from tests.conformance.rights.people import CASE, PROGRAMME, SUPERVISORS, address
from tests.helpers.authenticator import generate_code
from tests.helpers.contexts import handler_context
from tests.helpers.histories import a_key
from tests.helpers.records import NOW

BY_ID = {
    "account_id",
    "applicant",
    "author",
    "change_id",
    "link_id",
    "reader",
    "registration_id",
    "requester",
    "reset_id",
    "reviewer",
}
"""The acting fields that hold an id. The others hold an address."""
SUBJECTS = {
    "account_id": "pharmacist", "registration_id": "applicant", "delegate": address("delegate"),
    "supervisor": address("physician"),
}  # fmt: skip
"""Whom a message is about, if that is not the actor."""
SEED = "A" * 32
SECRETS = {
    "seed": SEED,
    "code": generate_code(SEED, NOW),
    "recovery_codes": " ".join(f"{one}" * 16 for one in range(10)),
}


class RolledBack(Exception):
    """Ends a transaction, so that each try finds the same store."""


@cache
def sample(kind):
    body = json.loads(resources.files("messages.samples").joinpath(f"{kind}.json").read_text("utf-8"))
    return body | ({"answer_key": a_key().model_dump()} if "answer_key" in body else {})


def message_of(kind, field, sort, **given):
    """Return the kind's sample as this person sends it, with all that the person's role must add."""
    model = kinds()[kind]
    about = {name: value for name, value in SUBJECTS.items() if name in sample(kind)}
    if sort == "applicant" and field != "registration_id":
        about |= {"registration_id": "delegate"} if "registration_id" in about else {}
    others = dict.fromkeys(name for name in model.acted_by if not model.model_fields[name].is_required())
    added = {
        "by": field, "request_id": sort, "on_behalf_of": SUPERVISORS.get(sort), "case_number": CASE,
        "date_of_death": (NOW - timedelta(days=1)).date().isoformat(), "is_current_patient": True, "reason": "A reason.",
        "reviewed_at": NOW.isoformat(), "pharmacy": None,
        "prescriber": None if sort in ("physician", "veterinarian") else "AS1234563",
    }  # fmt: skip
    if kind == "registration.withdrawn":
        del added["reason"]
    added = {name: value for name, value in added.items() if name in model.model_fields}
    seal = PROGRAMME.vault.sealing_key.seal
    secrets = {
        name: seal(SECRETS.get(name, "Right-Horse-7"), sender="portal", kind=kind, message_id="m", sealed_at=NOW)
        for name in sealed_fields(model) & sample(kind).keys()
    }
    actor = {field: sort if field in BY_ID else address(sort)}
    return model.model_validate_json(json.dumps(sample(kind) | about | others | added | secrets | given | actor))


async def outcome_of(store, message):
    """Return the message's outcome, and leave the store as it was."""
    handler, envelope = handlers()[message.kind], Envelope("m", message.kind, "portal", b"", reply_to="answers")

    async def unit(tx):
        snapshot = await handler.read_first(tx, message) if handler.read_first else None
        prepared = handler.prepare and handler.prepare(message, PrepareContext(envelope, PROGRAMME, NOW, NOW, snapshot))
        if isinstance(prepared, Refuse):
            raise RolledBack(prepared)
        context = handler_context(tx, envelope, message, PROGRAMME, seq=1, now=NOW, prepared=prepared)
        (outcome,) = await handler.handle_all([context])
        raise RolledBack(outcome)

    with pytest.raises(RolledBack) as ended:
        await store.write(unit)
    return ended.value.args[0]


async def code_of(store, message):
    return (await outcome_of(store, message)).code
