"""Let the service loops of an idle process rest: one query a second replaces their separate polls."""

from collections import defaultdict
from dataclasses import dataclass, field

from store.messaging.due_work import WorkKind, load_kinds
from workers.infrastructure.service_loop import WakeSignal
from workers.recovery.change_records import ChangeRecordWriter


@dataclass(slots=True)
class DueWork:
    """Wakes the loops that have work. Unlike ``Process.new_work``, its signals never leave the process."""

    journal: ChangeRecordWriter
    machine: str
    signals: defaultdict[WorkKind, WakeSignal] = field(default_factory=lambda: defaultdict(WakeSignal))

    async def run_once(self) -> int:
        """Send the signal of each kind of work that is due. Return 0, so that the service loop sleeps."""
        try:
            kinds = await self._load_kinds()
        except Exception:  # noqa: BLE001 - The loops then poll for themselves, and report what is wrong with the database.
            kinds = list(self.signals)
        for kind in kinds:
            self.signals[kind].send()
        return 0

    async def _load_kinds(self) -> list[WorkKind]:
        position, now = self.journal.position, self.journal.clock()
        return await self.journal.store.read(
            lambda tx: load_kinds(
                tx,
                now=now,
                machine=self.machine,
                seen_note_no=position.cursor.note_no,
                taken_to=position.cursor.taken_to,
                confirmed_number=position.confirmed_number,
            )
        )
