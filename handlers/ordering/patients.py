"""Declare what messages decide about which records belong to one patient.

A message that runs late, such as a replayed dead letter, does not undo what a later one has decided. For example, an old message
merges A with B and C, but A and B were split since. ``leave_out`` then removes B from the message, and only C is merged.
"""

from collections.abc import AsyncIterator
from typing import Final

from handlers.context import HandlerContext
from handlers.ordering.declarations import Decision, decides, without
from messages.patient import (
    PatientMerged,
    PatientMergeDeclined,
    PatientMergeUndone,
    PatientMixReopened,
    PatientRejoined,
    PatientSplit,
    PatientToldApart,
)
from store.messaging.decisions import Subject
from store.patients import proposals

# A message that is rejected with one of these error codes still counts as a decision.
_ALREADY_SPLIT: Final = "not_merged"
_ALREADY_SEPARATE: Final = "told_apart"
_ALREADY_JOINED: Final = "not_told_apart"


@decides(PatientMerged)
async def _declare_merge(context: HandlerContext[PatientMerged]) -> AsyncIterator[Decision]:
    for other_id in context.message.same_as:
        yield Decision(_pair_subject(context.message.patient_id, other_id), leave_out=without("same_as", other_id))


@decides(PatientSplit)
async def _declare_split(context: HandlerContext[PatientSplit]) -> AsyncIterator[Decision]:
    yield Decision(_pair_subject(context.message.patient_id, context.message.split_off), despite=_ALREADY_SPLIT)


@decides(PatientMergeDeclined, PatientMergeUndone, PatientMixReopened)
async def _declare_proposal_outcome(
    context: HandlerContext[PatientMergeDeclined | PatientMergeUndone | PatientMixReopened],
) -> AsyncIterator[Decision]:
    proposal = await proposals.get(context.tx, context.message.proposal)
    if proposal is None:
        return
    if proposal.is_mix:
        yield Decision(_namesakes_subject(proposal.patient_id))
    else:
        yield Decision(_pair_subject(proposal.patient_id, proposal.other_id))


@decides(PatientToldApart)
async def _declare_separation(context: HandlerContext[PatientToldApart]) -> AsyncIterator[Decision]:
    yield Decision(_namesakes_subject(context.message.patient_id), despite=_ALREADY_SEPARATE)


@decides(PatientRejoined)
async def _declare_rejoining(context: HandlerContext[PatientRejoined]) -> AsyncIterator[Decision]:
    yield Decision(_namesakes_subject(context.message.patient_id), despite=_ALREADY_JOINED)


def _namesakes_subject(patient_id: str) -> Subject:
    """Return the question whether the records with one patient's name and birth date belong to several people."""
    return Subject("namesakes", patient_id)


def _pair_subject(patient_id: str, other_id: str) -> Subject:
    """Return the question whether two patients are the same person. It does not depend on their order."""
    return Subject("same patient", min(patient_id, other_id), max(patient_id, other_id))
