"""Declare what messages decide about which records belong to one patient."""

from __future__ import annotations

from collections.abc import AsyncIterator

from handlers.context import HandlerContext
from handlers.replays.declarations import Decision, decides, without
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


@decides(PatientMerged)
async def _merged(context: HandlerContext[PatientMerged]) -> AsyncIterator[Decision]:
    for other_id in context.message.same_as:
        yield Decision(_name_pair(context.message.patient_id, other_id), leave_out=without("same_as", other_id))


@decides(PatientSplit)
async def _split(context: HandlerContext[PatientSplit]) -> AsyncIterator[Decision]:
    yield Decision(_name_pair(context.message.patient_id, context.message.split_off), despite="not_merged")


@decides(PatientMergeDeclined, PatientMergeUndone, PatientMixReopened)
async def _proposal(
    context: HandlerContext[PatientMergeDeclined | PatientMergeUndone | PatientMixReopened],
) -> AsyncIterator[Decision]:
    proposal = await proposals.get(context.tx, context.message.proposal)
    if proposal is None:
        return
    if proposal.is_mix:
        yield Decision(Subject("namesakes", proposal.patient_id))
    else:
        yield Decision(_name_pair(proposal.patient_id, proposal.other_id))


@decides(PatientToldApart, PatientRejoined)
async def _namesakes(context: HandlerContext[PatientToldApart | PatientRejoined]) -> AsyncIterator[Decision]:
    code = "not_told_apart" if isinstance(context.message, PatientRejoined) else "told_apart"
    yield Decision(Subject("namesakes", context.message.patient_id), despite=code)


def _name_pair(patient_id: str, other_id: str) -> Subject:
    return Subject("same patient", min(patient_id, other_id), max(patient_id, other_id))
