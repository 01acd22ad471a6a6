"""A made-up history of traffic, for the console's pictures and its benchmark."""

import math
import random

from handlers.program.policy import Policy
from messages.message import kinds
from store.contract import format_db_timestamp
from store.operations.flow import SLOT
from workers.broker.topology import find_queue, plan_topology

PER_SLOT = {"pmp.dispensation": 2400, "pmp.files": 30, "pmp.ticket": 9, "pmp.registration": 14, "pmp.approval": 8}


def _list_slots(now, days):
    last = now.replace(minute=now.minute - now.minute % 5, second=0, microsecond=0)
    return [last - back * SLOT for back in range(days * 24 * 12)]


async def add_throughput(tx, now, *, days, per_slot=PER_SLOT):
    """Add much in the afternoons, and little at night. This also works in earlier releases."""
    chance, zone, rows = random.Random(1), Policy().zone, []
    kind_of = {find_queue(kind): kind for kind in kinds()}
    for slot in _list_slots(now, days):
        local = slot.astimezone(zone)
        share = (0.1 + math.exp(-(((local.hour + local.minute / 60 - 14) / 4) ** 2))) * min((now - slot) / SLOT, 1)
        for queue in sorted(per_slot.keys() & kind_of.keys()):
            number = math.ceil(per_slot[queue] * share * chance.uniform(0.85, 1.15))
            rows.append((format_db_timestamp(slot), kind_of[queue], "done", number))
    await tx.insert_all("flow.add", rows)


async def add_peaks(tx, now, *, days, backlog=()):
    """Add short queues. ``backlog`` has the lengths of pmp.dispensation in the last slots, the newest first."""
    chance, rows = random.Random(1), []
    names = [queue.name for queue in plan_topology().queues]
    for back, slot in enumerate(map(format_db_timestamp, _list_slots(now, days))):
        lengths = {name: chance.randint(0, min(PER_SLOT.get(name, 0), 90)) for name in names}
        if back < len(backlog):
            lengths["pmp.dispensation"] = backlog[back]
        lengths[""] = sum(lengths.values())
        rows += [(slot, name, length, slot, length // 9) for name, length in lengths.items()]
    await tx.insert_all("queue_history.add", rows)
