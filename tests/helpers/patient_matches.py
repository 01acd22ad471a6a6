"""List the possible patient matches and merge them, as an administrator does."""

from handlers.outcomes import Done, Refuse
from messages.history_report import Proposal
from messages.patient import PatientMerged, PatientProposalsListed
from tests.helpers.histories import SearchOffice
from tests.helpers.idle import run_until_idle
from workers.projection.projection import TreatmentsProjection

ADMINISTRATOR = {"administrator": "a@example.org", "reason": "I asked the pharmacy."}


async def proposals(office: SearchOffice, state: str = "open") -> list[Proposal]:
    """Compare everybody who is new, and return the proposals."""
    projection = TreatmentsProjection(office.store, office.programme, lambda: office.now, "one")
    await run_until_idle(projection)
    answer = await office.open(PatientProposalsListed, administrator="a@example.org", state=state)
    return list(answer.proposals or ())


async def merge(office: SearchOffice, one: Proposal) -> Done | Refuse:
    """Merge the patients of a proposal."""
    into, *others = one.patient_ids
    return await office.send(PatientMerged(patient_id=into, same_as=tuple(others), **ADMINISTRATOR))
