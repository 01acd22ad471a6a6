"""Show administrators possible patient matches, and let users report a possible patient mix-up (rules 117, 118).

Both are stored as proposals. A match proposes to merge two patients. A mix-up (``is_mix``) proposes to split the
records of one patient that may be two people's.
"""

from __future__ import annotations

import sys
from collections import defaultdict
from collections.abc import Callable, Container, Sequence
from datetime import date, datetime, timedelta
from itertools import product
from typing import Final

from handlers.context import HandlerContext
from handlers.history.answers import sealed_answer, store_reply, validate_reply_key
from handlers.history.included_patients import list_viewed_ids
from handlers.history.people import build_identities, build_prescribers, load_pharmacies, reported_patient
from handlers.history.supplies import Dispensed, load_patient_fills
from handlers.outcomes import DONE, Done, Refuse
from handlers.patients.keys import hash_id_suffix, split_patient_id
from handlers.patients.model import ValueFrequencies, compare, compare_patients
from handlers.patients.namesakes import collect_name_variants, group_by_traits, parse_records
from handlers.patients.search import Search
from handlers.patients.value_frequencies import load_value_frequencies
from handlers.patients.views import record_message_view
from handlers.program.policy import Policy
from handlers.registry import ReplyPolicy, handles
from messages.history_report import Proposal, ProposedPerson
from messages.patient import PatientMixReported, PatientProposalsListed
from store.contract import Transaction
from store.history import requests
from store.patients import patients, proposals
from store.reviews import treatments

_PAGE: Final = 20
_RECENT: Final = timedelta(days=90)
_PATIENT_PHONE: Final = "PAT17"
"""The code of the phone number in ASAP, the format in which pharmacies report."""
_CORRECTABLE_FIELDS: Final = frozenset({"identity number", "street", "ZIP code"})
"""The fields in a match's evidence that can change while both patients keep their keys."""


@handles(PatientMixReported)
async def mix_reported(context: HandlerContext[PatientMixReported]) -> Done:
    """Store that a user saw two persons in the report of one patient. Administrators see it in their digest."""
    message = context.message
    request = await requests.get(context.tx, message.request_id)
    if request is None or message.requester not in (request.requester_id, request.on_behalf_of):
        raise Refuse("request_unknown", "No request with this ID was found for this user.", field="request_id")
    if not request.patient_ids:
        raise Refuse("no_report", "This request did not produce a patient report.", field="request_id")
    for released_id in request.patient_ids:
        _, current_id = await patients.resolve(context.tx, *split_patient_id(released_id))
        evidence = [f"two persons in one report: request {request.request_id}"]
        # Without another patient, this proposes a mix-up instead of a match.
        await proposals.propose_match(
            context.tx, current_id, other_patient="", evidence=evidence, now=context.now, text=message.text or ""
        )
    return DONE


# The reply has patient data, so ``sealed_answer`` encrypts it to the client's key, and it bypasses the outbox.
@handles(PatientProposalsListed, reply=ReplyPolicy.private(sealed_answer))
async def proposals_listed(context: HandlerContext[PatientProposalsListed]) -> Done:
    """Return a page of proposals, with both persons of each. Only the asking program can open it (rule 117)."""
    validate_reply_key(context.message.answer_key)  # Refuses a key to which the reply cannot be encrypted.
    page = await _select_proposals(context.tx, context.message, context.today)
    described = [await describe(context.tx, proposal, context.policy, now=context.now) for proposal in page]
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


async def _select_proposals(
    tx: Transaction, message: PatientProposalsListed, today: date
) -> Sequence[proposals.Proposal]:
    """Return the one proposal that the message names, a page of all proposals, or a page of one patient's."""
    before = min(message.before or sys.maxsize, sys.maxsize)
    if message.only is not None:
        proposal = await proposals.get(tx, min(message.only, sys.maxsize))
        return [proposal] if proposal else []
    if message.patient is None:
        return await proposals.load_ranked_page(tx, message.state, before=before, limit=_PAGE, today=today)

    current_ids = []
    for match in await Search(tx).persons(message.patient):
        if match.is_exact:
            _, current_id = await patients.resolve(tx, *split_patient_id(match.patient_id))
            current_ids.append(current_id)
    merged_ids_by_patient = await patients.load_keys(tx, current_ids)
    patient_ids = {patient_id for merged_ids in merged_ids_by_patient.values() for patient_id in merged_ids}
    patient_keys = {key for key, _ in map(split_patient_id, patient_ids)}
    patient_proposals = await proposals.load_by_keys(tx, patient_ids | patient_keys)
    return [proposal for proposal in patient_proposals if proposal.no < before][:_PAGE]


async def find_compared_ids(tx: Transaction, compared: Sequence[proposals.Proposal]) -> list[str]:
    """Return the IDs of all patients whom the descriptions of these proposals show."""
    proposed_ids = {proposal.patient_id for proposal in compared} | {proposal.other_id for proposal in compared}
    current_ids = {await patients.find_patient_id(tx, patient_id) for patient_id in proposed_ids if patient_id}
    return await list_viewed_ids(tx, current_ids)


async def describe(tx: Transaction, one: proposals.Proposal, policy: Policy, *, now: datetime) -> Proposal:
    """Return the stored proposal ``one`` with its persons, as their fills describe them now."""
    proposed_ids = [one.patient_id] if one.is_mix else [one.patient_id, one.other_id]
    resolved_ids = [await patients.find_patient_id(tx, patient_id) for patient_id in proposed_ids]
    current_ids = list(dict.fromkeys(resolved_ids))  # After a merge, both resolve to the same ID.
    fills_by_person = [await _supplies(tx, {patient_id}, policy, now) for patient_id in current_ids]

    merge_numbers: set[int] = set()
    if one.is_mix:
        patient_ids = set(current_ids)
        (mixed_fills,) = fills_by_person
        if one.state == "told_apart":
            patient_ids = await _load_separated_ids(tx, current_ids)
            mixed_fills = await _supplies(tx, patient_ids, policy, now)
        fills_by_person = _separate_persons(mixed_fills)
        merge_numbers = await _find_merge_numbers(tx, patient_ids)
    elif one.state == "merged":
        fills_by_person = await _group_as_before_merge(tx, one, merged_fills=fills_by_person[0])

    persons = [await _describe_person(tx, fills, policy, now) for fills in fills_by_person if fills]
    evidence = one.evidence if one.is_mix else await _compare_persons(tx, fills_by_person, one.evidence)
    if one.state == "told_apart":
        persons = await _add_patient_ids(tx, one.patient_id, persons)
    is_decided = one.state != "open"  # A reopened proposal still stores its earlier decision.
    return Proposal(
        no=one.no,
        kind="tell_apart" if one.is_mix else "merge",
        state=one.state,
        patient_ids=tuple(current_ids),
        found_at=one.found_at,
        evidence=tuple(evidence),
        text=one.text,
        persons=tuple(persons),
        # These are the earlier merges that an administrator could undo to resolve a mix-up.
        merges=tuple(sorted(merge_numbers)),
        decided_at=one.decided_at if is_decided else None,
        decided_by=one.decided_by if is_decided else None,
        reason=one.reason if is_decided else None,
    )


async def _load_separated_ids(tx: Transaction, patient_keys: list[str]) -> set[str]:
    """Return the IDs of the persons whose records were separated. Each has a suffix after the key."""
    zip_codes = await treatments.load_zip_codes(tx, patient_keys)
    return {key + hash_id_suffix(key, zip_code) for key, zip_code in zip_codes}


async def _group_as_before_merge(
    tx: Transaction, proposal: proposals.Proposal, merged_fills: Sequence[Dispensed]
) -> list[Sequence[Dispensed]]:
    """Group the fills of a merged patient by the person to whom they belonged before the proposal's merge."""
    former_id_by_key = await patients.load_moved_keys(tx, proposal.merge_seq or 0)
    return _group_fills(merged_fills, lambda fill: former_id_by_key.get(_derive_patient_id(fill, former_id_by_key), ""))


async def _find_merge_numbers(tx: Transaction, patient_ids: set[str]) -> set[int]:
    """Return the proposal numbers of the merges into these patients that can be undone."""
    keys_by_patient = await patients.load_keys(tx, patient_ids)
    merge_numbers: set[int] = set()
    for patient_id in patient_ids:
        for key in keys_by_patient[patient_id]:
            merge_numbers.update(await proposals.load_merge_numbers(tx, key))
    return merge_numbers


async def _add_patient_ids(tx: Transaction, key: str, persons: Sequence[ProposedPerson]) -> list[ProposedPerson]:
    """Return the persons who share a key. Each one who is alone in a ZIP code gets their current patient ID."""
    suffixed_ids = [key + hash_id_suffix(key, person.zip) for person in persons]
    current_ids = await patients.find_patient_ids(tx, suffixed_ids)
    identified = []
    for person, suffixed_id in zip(persons, suffixed_ids, strict=True):
        if suffixed_ids.count(suffixed_id) == 1:
            identified.append(person.model_copy(update={"patient_id": current_ids[suffixed_id]}))
        else:
            identified.append(person)
    return identified


async def _compare_persons(
    tx: Transaction, fills_by_person: Sequence[Sequence[Dispensed]], stored_evidence: Sequence[str]
) -> Sequence[str]:
    """Return the stored evidence that still holds for two persons, what differs, and whether they share a phone number.

    This is only displayed. If it were stored, it would count as new evidence.
    """
    if len(fills_by_person) != 2 or not all(fills_by_person):
        return stored_evidence
    first_fills, second_fills = fills_by_person
    first_variants = collect_name_variants(parse_records(fill.row for fill in first_fills))
    second_variants = collect_name_variants(parse_records(fill.row for fill in second_fills))
    value_frequencies = ValueFrequencies()
    await load_value_frequencies(tx, first_variants | second_variants, value_frequencies)
    pairs = product(first_variants, second_variants)
    agreeing_fields = {name for one, other in pairs for name in compare(one, other, value_frequencies).agrees}
    # A pharmacy may have corrected a record since the evidence was stored.
    outdated = {f"same {name}" for name in _CORRECTABLE_FIELDS - agreeing_fields}
    evidence = [fact for fact in stored_evidence if fact not in outdated]
    # The result describes the closest pair of name variants, and names the fields that agree and those that differ.
    comparison = compare_patients(first_variants, second_variants, value_frequencies)
    if "phone" in comparison.agrees:
        evidence.append("same phone")
    for attribute in comparison.differs:
        if f"similar {attribute}" not in evidence and f"same {attribute}" not in evidence:
            evidence.append(f"different {attribute}")
    return evidence


def _separate_persons(fills: Sequence[Dispensed]) -> list[Sequence[Dispensed]]:
    """Group the fills as ``patient.told_apart`` separates them: by ZIP code, then by middle name and identity number."""
    fills_by_person: list[Sequence[Dispensed]] = []
    for zip_fills in _group_fills(fills, lambda fill: fill.record.zip[:5]):
        for person in group_by_traits(parse_records(fill.row for fill in zip_fills)):
            record_keys = {entry.record for entry in person.entries}
            fills_by_person.append([fill for fill in zip_fills if fill.record.key in record_keys])
    return fills_by_person


def _group_fills(fills: Sequence[Dispensed], group_key: Callable[[Dispensed], str]) -> list[Sequence[Dispensed]]:
    groups: dict[str, list[Dispensed]] = defaultdict(list)
    for fill in fills:
        groups[group_key(fill)].append(fill)
    return list(groups.values())


def _derive_patient_id(fill: Dispensed, existing_ids: Container[str]) -> str:
    """Return the ID of a fill's patient: the key with the suffix of the ZIP code if that ID exists, or else the key alone."""
    key = fill.record.patient_key
    suffixed_id = key + hash_id_suffix(key, fill.record.zip)
    return suffixed_id if suffixed_id in existing_ids else key


async def _supplies(tx: Transaction, ids: set[str], policy: Policy, now: datetime) -> Sequence[Dispensed]:
    """Return all fills of these patients, newest first, or only the recent ones if there are too many for a report."""
    try:
        history = await load_patient_fills(tx, ids, born_on=(), from_on=date.min, to_on=date.max, policy=policy)
    except Refuse:  # There are too many fills.
        recent_start = policy.local_date(now) - _RECENT
        history = await load_patient_fills(tx, ids, born_on=(), from_on=recent_start, to_on=date.max, policy=policy)
    return history.supplies


async def _describe_person(
    tx: Transaction, fills: Sequence[Dispensed], policy: Policy, now: datetime
) -> ProposedPerson:
    newest_fill = fills[0]
    identities = tuple(build_identities(fills).values())
    patient = reported_patient(newest_fill, identities, similar=None, today=policy.local_date(now))
    prescribers = build_prescribers(fills)
    pharmacies = await load_pharmacies(tx, fills)
    return ProposedPerson(
        **patient.model_dump(exclude={"identities"}),
        identities=identities,
        phone=newest_fill.original(_PATIENT_PHONE),
        prescribers=tuple(prescriber.name for prescriber in prescribers.values()),
        pharmacies=tuple(pharmacy.name for pharmacy in pharmacies.values()),
        fills=len(fills),
    )
