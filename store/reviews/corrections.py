"""Store which prescriptions a pharmacy has moved to another spelling of the same person (rules 104, 105).

For example, a pharmacy corrects JON to JOHN, which changes the patient key. The correction is *followed* if JOHN inherits what
was stored under JON's key until then, such as reviews.

The projection computes these rows from the versions of the records. ``handlers/patients/corrections.py`` has the rule.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from datetime import datetime
from typing import NamedTuple

from store.contract import Row, Transaction
from store.reviews.spans import Span

type Prescription = tuple[str, str]
"""A dispenser and a prescription number."""


class Correction(NamedTuple):
    """A prescription that was reported under ``former_key``, and is now under ``patient_key``."""

    former_key: str
    dispenser: str
    prescription_number: str
    patient_key: str
    part: str
    """The suffix of an ID that tells the patient from any namesake under ``patient_key``."""
    former_parts: str
    """The suffixes that the patient's ID may have had under the former key, separated by spaces."""
    followed_until: str = ""
    """Whatever was stored under the former key up to this time counts for the patient. If it is empty, nothing does."""

    @property
    def prescription(self) -> Prescription:
        """Return the prescription that was moved."""
        return self.dispenser, self.prescription_number

    def covers(self, patient_id: str, stored_at: str) -> bool:
        """Return whether the patient inherits something that was stored under this ID at this time."""
        former_ids = [self.former_key + part for part in ("", *self.former_parts.split())]
        return patient_id in former_ids and stored_at <= self.followed_until


async def find_changed_prescriptions(tx: Transaction, span: Span) -> set[Prescription]:
    """Return the prescriptions in a range of the record stream that have ever had a record revised or voided."""
    return {(dispenser, number) for dispenser, number in await tx.rows("corrections.prescriptions", **span.parameters)}


async def load_versions(tx: Transaction, prescriptions: Collection[Prescription]) -> Sequence[Row]:
    """Return the current and earlier records of these prescriptions. Only an earlier one has a time in "superseded_at"."""
    if not prescriptions:
        return ()
    return await tx.rows("corrections.versions", prescriptions=sorted(prescriptions))


async def load_replaced(tx: Transaction, birth_dates: Collection[str], *, since: datetime) -> Sequence[Row]:
    """Return the records with these birth dates that were revised or voided since a time, as they were before."""
    return await tx.rows("corrections.replaced", birth_dates=sorted(birth_dates), since=since)


async def load_by_former_keys(tx: Transaction, keys: Collection[str]) -> list[Correction]:
    """Return the corrections that moved a prescription away from these keys."""
    rows = await tx.rows("corrections.from_keys", keys=sorted(keys)) if keys else ()
    return [Correction._make(row) for row in rows]


async def load_followed(tx: Transaction, keys: Collection[str]) -> list[Correction]:
    """Return the corrections through which these keys inherit from a former one."""
    rows = await tx.rows("corrections.followed_to", keys=sorted(keys)) if keys else ()
    return [Correction._make(row) for row in rows]


async def replace(tx: Transaction, former_key: str, corrections: Iterable[Correction]) -> None:
    """Replace all corrections of a former key."""
    await tx.run("corrections.drop", former_key=former_key)
    await tx.insert_all("corrections.add", [tuple(correction) for correction in sorted(corrections)])


async def drop_between(tx: Transaction, keys: Collection[str]) -> None:
    """Forget each of these keys that was corrected to another of them, because they belong to different people.

    All corrections from such a former key are deleted, because it is followed only as a whole. The other former keys of its
    prescriptions are forgotten too, since they may have passed through the other person.
    """
    wrong = [correction for correction in await load_by_former_keys(tx, keys) if correction.patient_key in keys]
    prescriptions = {correction.prescription for correction in wrong}
    followed = await load_followed(tx, {correction.patient_key for correction in wrong})
    chained = [correction for correction in followed if correction.prescription in prescriptions]
    for former_key in sorted({correction.former_key for correction in (*wrong, *chained)}):
        await tx.run("corrections.drop", former_key=former_key)


async def load_review_rows(tx: Transaction, days: Mapping[str, str]) -> Sequence[Row]:
    """Return the reviews of former keys under their corrected keys. ``days`` has the first day to include for each of those."""
    return await tx.rows("corrections.reviews", days=days)
