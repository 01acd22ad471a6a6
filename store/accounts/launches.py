"""Store launches (rule 123). A launch opens a patient report directly from the patient's chart in an EHR."""

from dataclasses import dataclass
from datetime import datetime

from store.contract import Transaction
from store.fields import read_one, run_with_attribute_parameters


@dataclass(frozen=True, slots=True)
class Launch:
    """One launch from an electronic health record system (EHR)."""

    request_id: str
    """The ID of the one patient report request that this launch may make."""
    session_hash: str
    account_id: str
    ehr: str
    """The name of the EHR."""
    subject: str
    """The user's ID in that EHR."""
    launched_at: datetime


async def insert(tx: Transaction, launch: Launch) -> bool:
    """Store a launch. Return False if another one has its request or its session."""
    return await run_with_attribute_parameters(tx, "launches.insert", launch) == 1


async def get_by_request(tx: Transaction, request_id: str) -> Launch | None:
    """Return the launch that may make this request, or None."""
    return await read_one(tx, Launch, "launches.of_request", request_id=request_id)


async def get_by_session(tx: Transaction, session_hash: str) -> Launch | None:
    """Return the launch that began this session, or None."""
    return await read_one(tx, Launch, "launches.of_session", session_hash=session_hash)
