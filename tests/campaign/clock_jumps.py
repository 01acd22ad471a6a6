"""Plan records and their corrections, with a jump of the clock between them. They name no time, so only their receipt counts."""

import json
import random
from typing import Any, NamedTuple

from tests.campaign.plan import Sending
from tests.helpers.pharmacy_files import json_record

_HOUR = 3_600.0


class Step(NamedTuple):
    """Messages that are sent and settled while the clock is wrong by so many seconds."""

    wrong_by: float
    sendings: list[Sending]


def steps(seed: int) -> list[Step]:
    """Return the steps that follow the round of this seed. Every second seed has none."""
    if seed % 2 == 0:
        return []
    chance = random.Random(seed)
    jump = chance.choice([60.0, _HOUR, 5 * _HOUR, 24 * _HOUR])
    before, after = chance.choice([(jump, 0.0), (0.0, -jump), (jump, -jump), (-jump, jump)])
    records, corrections = [], []
    for place, (status, effect) in enumerate([("void", "voided"), ("revise", "revised")] * 2):
        number = f"{seed}-clock.{place}"
        records.append(_sending(number, json_record(number), f"record {number}", chance))
        correction = json_record(number, status=status, days_supply=20)
        corrections.append(_sending(f"{number}.1", correction, f"record {number} {effect}", chance))
    return [Step(before, records), Step(after, corrections)]


def _sending(name: str, record: dict[str, Any], effect: str, chance: random.Random) -> Sending:
    kind, content = chance.choice(
        [("record_submitted", record), ("records_submitted", {"transaction": name, "records": [record]})]
    )
    effects = (f"message {name} done", f"answer accepted for {name}", effect)
    return Sending(name, f"dispensation.{kind}", json.dumps(content).encode(), effects, 0.0)
