"""Submit dispensation records as JSON, alone or in a list."""

import json
from datetime import datetime
from typing import Any

from handlers.outcomes import Done, Outcome, Refuse
from messages.dispensation import DispensationRecordsSubmitted, DispensationRecordSubmitted
from tests.unit.handlers.bench import HandlerBench


def message(
    transaction: str, *records: dict[str, Any], created_at: datetime | None = None
) -> DispensationRecordsSubmitted:
    """Return a list from a gateway."""
    body: dict[str, Any] = {"transaction": transaction, "records": records}
    if created_at is not None:
        body["created_at"] = created_at.isoformat()
    return DispensationRecordsSubmitted.model_validate_json(json.dumps(body))


async def hand_in_list(bench: HandlerBench, *args: Any, **more: Any) -> dict[str, Any]:
    """Send a list. Return the report."""
    outcome = await bench.send(message(*args, **more), sender="gateway")
    assert isinstance(outcome, Done | Refuse)
    assert outcome.result is not None
    return dict(outcome.result)


async def hand_in_one(bench: HandlerBench, record: dict[str, Any], *, sender: str = "gateway") -> Outcome:
    """Send one record as its own message."""
    return await bench.send(DispensationRecordSubmitted.model_validate_json(json.dumps(record)), sender=sender)
