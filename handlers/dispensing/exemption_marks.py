"""Take the mark "exempt" from the records that an exemption no longer covers (rule 43).

A record gets its marks when it is stored. If an exemption is later ended with a past date, for example because it was declared
for the wrong pharmacy, the records since that date would otherwise never cause a review duty or a clinical alert.
"""

from __future__ import annotations

from collections.abc import AsyncIterator
from functools import partial

from handlers.context import Context
from handlers.dispensing.exemptions import FACILITY_OF_TYPE
from handlers.dispensing.register_checks import EXEMPT
from handlers.dispensing.stored_marks import find_facility_exemption, find_registered_exemption, store_exemption
from handlers.program.policy import Policy
from handlers.sweeps import change
from store.contract import Row
from store.dispensing import dispensers, exempt_records, program_numbers
from store.dispensing.dispensers import Dispenser
from store.reviews import projection_progress, treatments


async def update_exemption_marks(context: Context) -> AsyncIterator[None]:
    """Check the marked records of each dispenser whose exemption was shortened."""
    projected_seq = (await projection_progress.progress(context.tx)).passed_seq
    for exemption in await exempt_records.load_shortened_exemptions(context.tx):
        dispenser = await dispensers.get(context.tx, exemption.number)
        if dispenser is None:
            continue
        if exemption.reason == "treatment":
            await change(context, partial(_leave_to_treatment_marks, exemption=exemption, dispenser=dispenser))
            yield
            continue
        is_complete = True
        async for page in exempt_records.page_marked(context.tx, dispenser, EXEMPT + exemption.reason):
            for row in page:
                if _is_still_exempt(row, exemption.reason, dispenser, context.policy):
                    continue
                if row["seq"] <= projected_seq:
                    await change(context, partial(_store_marks, row=row, dispenser=dispenser))
                else:  # The projection may be about to copy the old mark, so this record waits for the next run.
                    is_complete = False
            yield
        if is_complete:
            await change(context, partial(_finish, exemption=exemption))
        yield


def _is_still_exempt(row: Row, reason: str, dispenser: Dispenser, policy: Policy) -> bool:
    registered_reason = find_registered_exemption(row, dispenser, policy)
    if registered_reason or dispenser.facility:
        return registered_reason == reason
    # The file may have stated a type of facility, which is not stored. A mark that this could explain stays.
    return any(find_facility_exemption(row, facility, policy) == reason for facility in FACILITY_OF_TYPE.values())


async def _store_marks(context: Context, row: Row, dispenser: Dispenser) -> None:
    if patient_key := await store_exemption(context, row, dispenser, reason=None):
        await treatments.mark_for_recount(context.tx, [patient_key])


async def _leave_to_treatment_marks(
    context: Context, exemption: exempt_records.ShortenedExemption, dispenser: Dispenser
) -> None:
    await program_numbers.request_check(context.tx, dispenser.dispenser, dispenser.numbers)
    await _finish(context, exemption)


async def _finish(context: Context, exemption: exempt_records.ShortenedExemption) -> None:
    await exempt_records.finish_exemption(context.tx, exemption)
