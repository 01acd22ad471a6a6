"""Read the dispensing records which suggest that two patients are one person (rule 117)."""

from collections.abc import Sequence

from store.contract import Row, Transaction
from store.reviews.spans import Span


async def load_shared_prescriptions(tx: Transaction, span: Span) -> Sequence[Row]:
    """Return the prescriptions in a range of the record stream that were reported under two names or birth dates."""
    return await tx.rows("proposals.shared_prescriptions", **span.parameters)


async def load_replaced_patients(tx: Transaction, span: Span) -> Sequence[Row]:
    """Return the patient columns of the records that a range of the record stream revised or voided, as they were before."""
    return await tx.rows("proposals.replaced_patients", **span.parameters)
