"""Store records the way a message does, one message for each record."""

import json
from collections.abc import Awaitable, Callable
from datetime import UTC, date, datetime
from typing import Any

from handlers.context import ProgramSettings
from handlers.dispensing.intake.records import record_submitted_all
from handlers.outcomes import Done, Outcome
from handlers.program.policy import Policy
from handlers.secrets import Vault
from messages.codec import Limits, decode
from messages.envelope import Envelope
from store.contract import Store, Transaction
from store.dispensing import drugs
from store.dispensing.drugs import Composition, Drug
from store.messaging import inbox
from tests.helpers.contexts import handler_context
from tests.helpers.drug_table import put_drugs
from tests.helpers.seeds import SerialNumbers

NOW = datetime(2026, 6, 15, 15, 0, tzinfo=UTC)
PROGRAMME = ProgramSettings(Policy(check_severities={"R22": "warning"}), Vault({}), ("a@example.org",))
"""Prescribers without a DEA number are let through, so that tests may know one by the NPI alone."""
OPIOID, BENZODIAZEPINE, UNKNOWN = "00093005801", "00093083201", "99999999999"
_NUMBERS = SerialNumbers()


def record(number: str = "1", *, filled_on: date = date(2026, 6, 1), **fields: Any) -> dict[str, Any]:
    """Return a JSON record that passes every check. ``patient`` has the values that differ from Robin Example."""
    patient = {
        "last_name": "EXAMPLE", "first_name": "ROBIN", "address": "1 EXAMPLE ST", "city": "HARTFORD", "state": "CT",
        "zip": "06103", "date_of_birth": "1980-01-01", "gender": "F",
    } | fields.pop("patient", {})  # fmt: skip
    return {
        "dispenser": {"dea": "AB1234563"}, "patient": patient,
        "prescriber": {"dea": "AS1234563", "last_name": "PRESCRIBER", "first_name": "SAM"},
        "prescription_number": number, "written_on": filled_on.isoformat(), "refills_authorized": 0,
        "filled_on": filled_on.isoformat(), "fill_number": 0, "product_id": OPIOID, "quantity": "60", "days_supply": 30,
        "payment_type": "04",
    } | fields  # fmt: skip


def envelope(body: dict[str, Any]) -> Envelope:
    """Return the record as a message with its own id."""
    return Envelope(f"r{next(_NUMBERS)}", "dispensation.record_submitted", "portal", json.dumps(body).encode())


async def receive(tx: Transaction, message: Envelope) -> int:
    """Store the message in the inbox and return its number."""
    return (await inbox.claim_all(tx, [message], NOW))[message.key]


async def handle(tx: Transaction, message: Envelope, seq: int, now: datetime = NOW) -> Outcome:
    """Store the record of a message from the inbox."""
    context = handler_context(tx, message, decode(message, Limits()), PROGRAMME, seq=seq, now=now)
    (outcome,) = await record_submitted_all([context])
    return outcome


def brings(*bodies: dict[str, Any], now: datetime = NOW) -> Callable[[Transaction], Awaitable[None]]:
    """Return a transaction that stores each record with its message."""

    async def unit(tx: Transaction) -> None:
        for body in bodies:
            message = envelope(body)
            assert isinstance(await handle(tx, message, await receive(tx, message), now), Done)

    return unit


async def bring(store: Store, *bodies: dict[str, Any], now: datetime = NOW) -> None:
    """Store the records."""
    await store.write(brings(*bodies, now=now))


def drug(ndc: str, schedule: str, drug_class: str, composition: Composition = drugs.UNKNOWN) -> Drug:
    """Return a monitored drug."""
    return Drug(ndc, "Made-up", schedule, drug_class, "over_48_hours", for_animals=False, composition=composition)


async def know_drugs(store: Store) -> None:
    """Store two monitored drugs: a package of Schedule II and a product of Schedule IV."""

    async def unit(tx: Transaction) -> None:
        opioid = drug(OPIOID, "II", "opioid", Composition("oxycodone", "10 mg", "tablet"))
        benzodiazepine = drug(BENZODIAZEPINE[:9], "IV", "benzodiazepine", Composition("alprazolam", "0.5 mg", "tablet"))
        await put_drugs(tx, [opioid, benzodiazepine], now=NOW)

    await store.write(unit)
