"""Patients that administrators merged or split: several names can stand for one patient."""

from dataclasses import dataclass, field

from messages.patient import PatientMerged, PatientSplit
from tests.simulation.model.book import Book
from tests.simulation.sent import SentMessage


@dataclass(slots=True)
class Patients:
    """Names that stand for another patient."""

    book: Book
    stands_for: dict[str, str] = field(default_factory=dict)
    left: dict[str, list[str]] = field(default_factory=dict)
    """The patients to whom each name belonged before its merges."""

    def of(self, name: str) -> str:
        """Return the patient that a name stands for now."""
        return self.stands_for.get(name, name)

    def merged(self, sent: SentMessage, message: PatientMerged) -> str:
        if not self.book.is_administrator(message.administrator):
            return "refused"
        self.merge(sent.patient, *sent.same_as)
        return "done"

    def split(self, sent: SentMessage, message: PatientSplit) -> str:
        (name,) = sent.same_as
        if not self.book.is_administrator(message.administrator):
            return "refused"
        return "done" if self.split_off(sent.patient, name) else "refused"

    def merge(self, patient: str, *others: str) -> None:
        """Let all names that stand for any of them stand for the first."""
        into = self.of(patient)
        merging = {self.of(name) for name in others} - {into}
        moved = [name for name, other in self.stands_for.items() if other in merging]
        for name in [*moved, *merging]:
            self.left.setdefault(name, []).append(self.of(name))
        self.stands_for |= dict.fromkeys([*moved, *merging], into)

    def split_off(self, patient: str, name: str) -> bool:
        """Make the name a patient again, with the names that it had, and return whether the two were one."""
        if self.stands_for.get(name) != self.of(patient):
            return False
        for other, before in self.left.items():
            if name in before:
                del before[before.index(name) :]
                self.stands_for[other] = name
        del self.stands_for[name]
        return True
