"""Show administrators possible patient matches, and let users report a possible patient mix-up (rules 117, 118).

Both are stored as proposals. A match proposes to merge two patients. A mix-up (``is_mix``) proposes to split the
records of one patient that may be two people's.
"""

import sys
from collections.abc import Sequence
from datetime import date
from typing import Final

from handlers.context import HandlerContext
from handlers.history.disclosure.answers import sealed_answer, store_reply, validate_reply_key
from handlers.history.disclosure.approved_person import find_approval_choice
from handlers.history.disclosure.included_patients import list_viewed_ids
from handlers.history.searches.proposal_descriptions import describe_proposal, may_be_mixed
from handlers.outcomes import DONE, Done, Refuse
from handlers.patients.keys import split_patient_id
from handlers.patients.search import Search
from handlers.patients.views import record_message_view
from handlers.registry import ReplyPolicy, handles
from handlers.rights.users import require_active_account
from messages.history import Criteria
from messages.patient import PatientMixReported, PatientProposalsListed
from store.contract import Transaction
from store.history import requests
from store.patients import patients, proposals
from store.patients.proposals import Proposal as StoredProposal

_PAGE: Final = 20
_NUMBER_MAX: Final = sys.maxsize
"""The databases reject a larger number as a parameter, and no proposal has one."""
_DISPUTED_BITS: Final = 999
"""The highest rank in the list of open matches. A report that shows a stranger's fills must not wait behind the others."""


@handles(PatientMixReported)
async def mix_reported(context: HandlerContext[PatientMixReported]) -> Done:
    """Store that a user saw two persons in the report of one patient. Administrators see it in their digest."""
    message = context.message
    patient_ids, place = await _find_reported_patients(context)
    if not patient_ids:
        raise Refuse("no_report", "This request did not produce a patient report.", field="request_id")
    resolved = [await patients.resolve(context.tx, *split_patient_id(patient_id)) for patient_id in patient_ids]
    current_ids = {patient.patient_id for patient in resolved}
    matched_ids = await _add_note_to_matches(context, current_ids)
    for current_id in sorted(current_ids):
        if current_id in matched_ids and not await may_be_mixed(
            context.tx, current_id, context.policy, now=context.now
        ):
            continue
        evidence = [f"two persons in {place}: request {message.request_id}"]
        # Without another patient, this proposes a mix-up instead of a match.
        await proposals.propose_match(
            context.tx, current_id, other_patient="", evidence=evidence, now=context.now, text=message.text or ""
        )
    return DONE


async def _find_reported_patients(context: HandlerContext[PatientMixReported]) -> tuple[Sequence[str], str]:
    """Return the patients of the user's own report, or of an administrator's approval, and which of the two it is."""
    message = context.message
    request = await requests.get(context.tx, message.request_id)
    if request and message.requester in (request.requester_id, request.on_behalf_of):
        return request.patient_ids, "one report"
    account = await require_active_account(context, message.requester, field="requester")
    is_admin = context.programme.roles.named(account.role).is_admin
    if not (is_admin and request and request.audience == "investigator" and request.criteria):
        raise Refuse("request_unknown", "No request with this ID was found for this user.", field="request_id")
    choice = await find_approval_choice(Search(context.tx), request)
    return [match.patient_id for match in choice.approvable], "one approval"


async def _add_note_to_matches(context: HandlerContext[PatientMixReported], patient_ids: set[str]) -> set[str]:
    """Add the user's note to the open matches among the patients of a report, and return the patients of those matches."""
    message = context.message
    note = f"A user reported that a report with both records shows two people. {message.text or ''}"
    pairs = [pair for pair in await proposals.load_open_pairs(context.tx, patient_ids) if patient_ids.issuperset(pair)]
    for pair in sorted(pairs):
        # The note is no evidence, because that would count in favor of the match.
        await proposals.propose_match(context.tx, *pair, evidence=(), now=context.now, text=note, bits=_DISPUTED_BITS)
    return set().union(*pairs)


# The reply has patient data, so ``sealed_answer`` encrypts it to the client's key, and it bypasses the outbox.
@handles(PatientProposalsListed, reply=ReplyPolicy.private(sealed_answer))
async def proposals_listed(context: HandlerContext[PatientProposalsListed]) -> Done:
    """Return a page of proposals, with both persons of each. Only the asking program can open it (rule 117)."""
    validate_reply_key(context.message.answer_key)  # Refuses a key to which the reply cannot be encrypted.
    page = await _select_proposals(context.tx, context.message, context.today)
    described = [await describe_proposal(context.tx, proposal, context.policy, now=context.now) for proposal in page]
    if context.message.patient is not None:
        criteria = context.message.patient.model_dump_json(exclude_none=True)
        await record_message_view(context, "match_search", (), criteria=criteria)
    await record_message_view(context, "match", await find_compared_ids(context.tx, page))
    # Decisions are audited under these proposal numbers too.
    audit_reference = " ".join(str(proposal.no) for proposal in described)
    return await store_reply(
        # This reply belongs to no request for a patient report, so its ``request_id`` is empty.
        context,
        request_id="",
        outcome="complete",
        record=audit_reference,
        proposals=tuple(described),
    )


async def _select_proposals(tx: Transaction, message: PatientProposalsListed, today: date) -> Sequence[StoredProposal]:
    """Return the one proposal that the message names, a page of all proposals, or a page of one patient's."""
    before = min(message.before or _NUMBER_MAX, _NUMBER_MAX)
    if message.only is not None:
        proposal = await proposals.get(tx, min(message.only, _NUMBER_MAX))
        return [proposal] if proposal else []
    if message.patient is None:
        return await proposals.load_ranked_page(tx, message.state, before=before, limit=_PAGE, today=today)
    patient_proposals = await _load_patients_proposals(tx, message.patient)
    return [proposal for proposal in patient_proposals if proposal.no < before][:_PAGE]


async def _load_patients_proposals(tx: Transaction, criteria: Criteria) -> Sequence[StoredProposal]:
    """Return the proposals of the patients who match exactly, including those from before their merges."""
    current_ids = []
    for match in await Search(tx).persons(criteria):
        if match.is_exact:
            _, current_id = await patients.resolve(tx, *split_patient_id(match.patient_id))
            current_ids.append(current_id)
    merged_ids_by_patient = await patients.load_keys(tx, current_ids)
    patient_ids = {patient_id for merged_ids in merged_ids_by_patient.values() for patient_id in merged_ids}
    patient_keys = {key for key, _ in map(split_patient_id, patient_ids)}
    return await proposals.load_by_keys(tx, patient_ids | patient_keys)


async def find_compared_ids(tx: Transaction, compared: Sequence[StoredProposal]) -> list[str]:
    """Return the IDs of all patients whom the descriptions of these proposals show."""
    proposed_ids = {proposal.patient_id for proposal in compared} | {proposal.other_id for proposal in compared}
    current_ids = {await patients.find_patient_id(tx, patient_id) for patient_id in proposed_ids if patient_id}
    return await list_viewed_ids(tx, current_ids)
