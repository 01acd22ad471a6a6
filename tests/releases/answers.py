"""Let today's handlers answer messages of every sort, and return the JSON as a portal receives it."""

import json
from dataclasses import replace
from datetime import timedelta
from pathlib import Path

import pytest

from handlers.program.publishers import Publishers
from messages.account import AccountLoginAttempted
from messages.answer_sealing import make_key, open_sealed, public_part
from messages.envelope import ASAP, Envelope
from messages.message import GROUPS, kinds
from messages.samples import load_sample
from tests.helpers.databases import sqlite_store
from tests.helpers.histories import OFFICE, SearchOffice
from tests.helpers.people import DELEGATE, PRESCRIBER, apply, link, open_account
from tests.helpers.records import BENZODIAZEPINE, NOW, UNKNOWN, know_drugs, record
from tests.unit.handlers.bench import PASSWORD, HandlerBench, example_programme
from workers.projection.projection import TreatmentsProjection

FILES = Path(__file__).parents[1] / "samples" / "asap"
ADMINISTRATOR = "a@example.org"
BORN = "1980-01-01"
ROBIN = {"first_name": "Robin", "last_name": "Example", "date_of_birth": BORN}
READERS = {
    "reviews_due": "reader", "alerts": "reader", "delegates": "reader", "tickets": "reader", "submissions": "reader",
    "open_errors": "reader", "missing_days": "reader", "registration": "applicant", "registrations": "administrator",
    "open_tickets": "administrator", "conduct_cases": "administrator", "posted_alerts": "administrator",
}  # fmt: skip


async def plain_answers(bench):
    """Return the answers to each sample file and to the sample of each kind, and the events, each with its name."""
    sent = [("dispensation.file_submitted", file.read_bytes(), ASAP) for file in sorted(FILES.glob("*.dat"))]
    sent += [(kind, load_sample(model).encode(), model.content_type) for kind, model in sorted(kinds().items())]
    senders = [f"sender-{number}" for number in range(len(sent))]  # the files share their transaction numbers
    publishers = Publishers(dict.fromkeys(senders, ("*",)), dict.fromkeys(senders, GROUPS))
    bench.processor.programme = replace(bench.processor.programme, publishers=publishers)
    for sender, (kind, body, content_type) in zip(senders, sent, strict=True):
        await bench.process(Envelope("m1", kind, sender, body, content_type, reply_to="answers"))
    rows = bench.counted.rows("SELECT channel, name, facts FROM outbox ORDER BY no")
    answers = [json.loads(facts) for channel, _, facts in rows if channel == "answer"]
    events = [(name, json.loads(facts)) for channel, name, facts in rows if channel == "event"]
    return [(answer["kind"], answer) for answer in answers], events


async def login_result(bench):
    """Return what a portal learns about a user who gives the right password."""
    await bench.open_account()
    return (await bench.send(AccountLoginAttempted(address="robin@example.org", password=bench.seal(PASSWORD)))).result


async def busy_office(store):
    """Return an office in which every list has a row, and Robin's report has every part."""
    await know_drugs(store)
    await open_account(store, "ADA", PRESCRIBER, last_name="Prescriber", dea="AS1234563")
    await open_account(store, "LEE", DELEGATE)
    await open_account(store, "REGISTRY", "Medical Marijuana Registry")
    await link(store, "LEE", "ADA")
    await apply(store, "JO", "Medical Marijuana Registry", agency_name="Sample Office")
    office = SearchOffice(store, replace(OFFICE, policy=OFFICE.policy.model_copy(update={"alert_daily_mme": 50})))
    await office.fills("Robin", "Example", BORN, 4)
    await office.fills("Robin", "Example", BORN, quantity="360")
    for product_id in (BENZODIAZEPINE, UNKNOWN):
        await office.fills("Robin", "Example", BORN, product_id=product_id)
    await office.fills("Robyn", "Example", BORN)
    patient = {"facts": ROBIN | {"gender": "F", "zip": "06103"}}
    for kind, fields in {
        "dispenser.registered": {
            "dea": "AB1234563", "name": "Example Pharmacy", "dispenser_kind": "pharmacy", "submitters": ["portal"],
            "contact_email": "ada@example.org",
        },
        "dispensation.records_submitted": {
            "transaction": "T1", "records": [record("1", patient={"last_name": "OTHER"}), record("2", patient={"gender": "Q"})],
        },
        "patient.alert_posted": {"alert_id": "A-1", "author": "ADA", "patient": patient, "concern": "misuse", "text": "Look."},
        "conduct.reported": {"case_id": "C-1", "what": "policy_violation", "text": "Shared a password."},
        "ticket.opened": {
            "ticket_id": "T-1", "category": "low", "requester_name": "Ada", "requester_email": "ada@example.org",
            "subject": "A question", "description": "It does not open.",
        },
        "ticket.answered": {"ticket_id": "T-1", "actor": ADMINISTRATOR, "answer": "Try again."},
    }.items():  # fmt: skip
        await office.send(kinds()[kind].model_validate_json(json.dumps(fields)))
    projection = TreatmentsProjection(store, office.programme, lambda: office.now, "one")
    while await projection.run_once():
        pass
    office.now = NOW + timedelta(days=14)
    return office


async def history_answers(office):
    """Return the opened answers to searches and other questions about patients, each with its name."""
    asks = {"requester": "ADA", "is_current_patient": True}
    questions = [
        ("report", "history.requested", asks | {"request_id": "P-1", "patient": ROBIN}),
        ("choice", "history.requested", asks | {"request_id": "P-2", "patient": ROBIN | {"first_name": "Robbin"}}),
        ("chosen", "history.person_chosen", {"requester": "ADA", "request_id": "P-2", "persons": [1]}),
        ("nobody", "history.requested", asks | {"request_id": "P-3", "patient": ROBIN | {"date_of_birth": "1955-07-23"}}),
        ("reopened", "history.report_reopened", {"requester": "ADA", "request_id": "P-1", "reason": "An audit."}),
        ("activity", "history.activity_requested", {"requester": "ADA", "request_id": "P-4"}),
        ("requests", "history.requests_listed", {"requester": "ADA"}),
        ("proposals", "patient.proposals_listed", {"administrator": ADMINISTRATOR}),
        ("card", "card.checked", {"requester": "REGISTRY", "request_id": "P-5", "number": "MM-1", "date_of_birth": BORN}),
    ]  # fmt: skip
    return [(name, await _opened(office, kind, fields)) for name, kind, fields in questions]


async def list_pages(office):
    """Return the opened first page of each list, with its name."""
    people = {"reader": "ADA", "applicant": "JO", "administrator": ADMINISTRATOR}
    return [
        (name, await _opened(office, "list.requested", {"list": name, who: people[who]}))
        for name, who in READERS.items()
    ]


async def _opened(office, kind, fields):
    key = make_key()
    outcome = await office.send(
        kinds()[kind].model_validate_json(json.dumps(fields | {"answer_key": public_part(key)}))
    )
    assert outcome.result, outcome
    return json.loads(open_sealed(outcome.result["sealed"], key))


def keys_of(value, path=""):
    """Yield the path of each value in a JSON document, with its type: ``.faults[].check str``."""
    if isinstance(value, dict):
        for key, inner in value.items():
            yield from keys_of(inner, f"{path}.{key}")
    elif isinstance(value, list):
        for inner in value:
            yield from keys_of(inner, f"{path}[]")
    if path:
        yield path
        if isinstance(value, bool | str | int | float):
            yield f"{path} {'number' if type(value) in (int, float) else type(value).__name__}"


@pytest.fixture
async def answered(bench, tmp_path):
    """Return real answers and events, each with the name of its schema and its own."""
    answers, events = await plain_answers(bench)
    async with sqlite_store(tmp_path / "office.db") as store:
        office = await busy_office(store)
        histories, pages = await history_answers(office), await list_pages(office)
    async with sqlite_store(tmp_path / "login.db") as store:
        login = await login_result(HandlerBench(store, example_programme()))
    return [
        *(("Answer", *one) for one in answers),
        ("result", "account.login_attempted", login),
        *(("HistoryAnswer", *one) for one in histories),
        *(("ListPage", *one) for one in pages),
        *((name, "event", event) for name, event in events),
    ]


def answer_keys(answered):
    """Return a line for each key. Schemas say nothing about the inside of ``result``, such as the report on a file."""
    keys = {f"{schema} {name} {key}" for schema, name, answer in answered for key in keys_of(answer)}
    return {line for line in keys if not line.startswith("Answer") or " .result." in line}
