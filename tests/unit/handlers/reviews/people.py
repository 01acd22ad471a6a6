"""The patient of a review, and the training that an officer needs to make one."""

from messages.patient import NamedPatient
from store.registration import agencies
from tests.unit.handlers.bench import NOW, HandlerBench

ROBIN = NamedPatient.model_validate_json(
    '{"facts": {"last_name": "Example", "first_name": "Robin", "date_of_birth": "1980-01-31", "gender": "F", "zip": "06103"}}'
)


async def train(bench: HandlerBench, officer: str) -> None:
    """The officer has completed the training."""
    await bench.store.write(
        lambda tx: agencies.record_training(tx, officer, trained_on=NOW.date(), by="a@example.org", now=NOW)
    )
