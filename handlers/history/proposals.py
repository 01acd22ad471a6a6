"""Show administrators who may be one person, and let users report two persons in one report (rules 117, 118)."""

from __future__ import annotations

import sys
from collections import defaultdict
from collections.abc import Callable, Container, Sequence
from datetime import date, datetime, timedelta
from typing import Final

from handlers.context import HandlerContext
from handlers.history.answers import answer, public_key, sealed_answer
from handlers.history.people import identities_of, pharmacies_of, prescribers_of, reported_patient
from handlers.history.supplies import Dispensed, dispensed_to
from handlers.outcomes import DONE, Done, Refuse
from handlers.patients.keys import key_and_part, part_of
from handlers.patients.model import Counts, best_of
from handlers.patients.namesakes import entries_in, forms_in, namesakes
from handlers.patients.search import Search
from handlers.patients.value_frequencies import read_counts
from handlers.program.policy import Policy
from handlers.registry import handles
from messages.history_report import Proposal, ProposedPerson
from messages.patient import PatientMixReported, PatientProposalsListed
from store.contract import Transaction
from store.history import requests
from store.patients import patients, proposals
from store.reviews import treatments

_PAGE: Final = 20
_RECENT: Final = timedelta(days=90)


@handles(PatientMixReported)
async def mix_reported(context: HandlerContext[PatientMixReported]) -> Done:
    """Store that a user saw two persons in the report of one patient. Administrators see it in their digest."""
    message = context.message
    request = await requests.get(context.tx, message.request_id)
    if request is None or message.requester not in (request.requester_id, request.on_behalf_of):
        raise Refuse("request_unknown", "This user has no request of this id.", field="request_id")
    if not request.patient_ids:
        raise Refuse("no_report", "This request has no report.", field="request_id")
    for released in request.patient_ids:
        _, patient_id = await patients.resolve(context.tx, *key_and_part(released))
        await proposals.propose(
            context.tx, patient_id, "", [f"two persons in one report: request {request.request_id}"], now=context.now,
            text=message.text or "",
        )  # fmt: skip
    return DONE


@handles(PatientProposalsListed, private_answer=sealed_answer)
async def proposals_listed(context: HandlerContext[PatientProposalsListed]) -> Done:
    """Return a page of proposals, with both persons of each. Only the asking program can open it (rule 117)."""
    public_key(context.message.answer_key)
    found = await _selected(context.tx, context.message)
    shown = [await describe(context.tx, one, context.policy, now=context.now) for one in found]
    seen = " ".join(str(proposal.no) for proposal in shown)  # the audit trail has decisions under this number too
    return await answer(context, "", "complete", record=seen, proposals=tuple(shown))


async def _selected(tx: Transaction, message: PatientProposalsListed) -> Sequence[proposals.Proposal]:
    before = min(message.before or sys.maxsize, sys.maxsize)
    if message.only is not None:
        proposal = await proposals.get(tx, min(message.only, sys.maxsize))
        return [proposal] if proposal else []
    if message.patient is None:
        return await proposals.ranked(tx, message.state, before=before, limit=_PAGE)
    matches = [key_and_part(match.patient_id) for match in await Search(tx).persons(message.patient) if match.is_exact]
    keys = await patients.keys_of(tx, [(await patients.resolve(tx, *match))[1] for match in matches])
    ids = {patient_id for known in keys.values() for patient_id in known}
    found = await proposals.naming(tx, ids | {key_and_part(patient_id)[0] for patient_id in ids})
    return [proposal for proposal in found if proposal.no < before][:_PAGE]


async def describe(tx: Transaction, one: proposals.Proposal, policy: Policy, *, now: datetime) -> Proposal:
    """Return a proposal with its persons, as their fills describe them now."""
    named = [one.patient_id, *([] if one.is_mix else [one.other_id])]
    current = list(dict.fromkeys([await patients.patient_of(tx, patient_id) for patient_id in named]))
    people = [await _supplies(tx, {patient_id}, policy, now) for patient_id in current]
    merges: set[int] = set()
    if one.is_mix:
        ids = set(current)
        if one.state == "told_apart":  # each person has an own id now
            ids = {key + part_of(key, zip_code) for key, zip_code in await treatments.zips_of(tx, current)}
            people = [await _supplies(tx, ids, policy, now)]
        people = _told_apart(people[0])
        keys = await patients.keys_of(tx, ids)
        merges = {no for patient_id in ids for key in keys[patient_id] for no in await proposals.merges_of(tx, key)}
    elif one.state == "merged":
        before = await patients.moved_by(tx, one.merge_seq or 0)
        people = _grouped(people[0], lambda fill: before.get(_id_of(fill, before), ""))
    persons = [await _person(tx, found, policy, now) for found in people if found]
    is_decided = one.state != "open"  # a proposal that has returned still has its earlier decision
    return Proposal(
        no=one.no,
        kind="tell_apart" if one.is_mix else "merge",
        state=one.state,
        patient_ids=tuple(current),
        found_at=one.found_at,
        evidence=(*one.evidence, *(() if one.is_mix else await _further_facts(tx, people, one.evidence))),
        text=one.text,
        persons=tuple(await _with_ids(tx, one.patient_id, persons) if one.state == "told_apart" else persons),
        merges=tuple(sorted(merges)),
        decided_at=one.decided_at if is_decided else None,
        decided_by=one.decided_by if is_decided else None,
        reason=one.reason if is_decided else None,
    )


async def _with_ids(tx: Transaction, key: str, persons: Sequence[ProposedPerson]) -> list[ProposedPerson]:
    """Return the persons who share a key. Each who is alone in a ZIP code gets the present id."""
    ids = [key + part_of(key, person.zip) for person in persons]
    present = await patients.patients_of(tx, ids)
    return [
        person.model_copy(update={"patient_id": present[own]}) if ids.count(own) == 1 else person
        for person, own in zip(persons, ids, strict=True)
    ]


async def _further_facts(tx: Transaction, people: Sequence[Sequence[Dispensed]], stored: Sequence[str]) -> list[str]:
    """Return what differs between two persons, and whether they have one phone. Stored, it would count as new evidence."""
    if len(people) != 2 or not all(people):
        return []
    forms, others = (forms_in(entries_in(fill.row for fill in person)) for person in people)
    counts = Counts()
    await read_counts(tx, forms | others, counts)
    verdict = best_of(forms, others, counts)
    differing = [fact for fact in verdict.differs if f"similar {fact}" not in stored and f"same {fact}" not in stored]
    return [*(["same phone"] if "phone" in verdict.agrees else []), *(f"different {fact}" for fact in differing)]


def _told_apart(found: Sequence[Dispensed]) -> list[Sequence[Dispensed]]:
    """Return the fills as ``patient.told_apart`` separates them: by ZIP code, then by middle name and identity number."""
    people: list[Sequence[Dispensed]] = []
    for some in _grouped(found, lambda fill: fill.record.zip[:5]):
        for group in namesakes(entries_in(one.row for one in some)):
            records = {one.record for one in group.entries}
            people.append([one for one in some if one.record.key in records])
    return people


def _grouped(found: Sequence[Dispensed], by: Callable[[Dispensed], str]) -> list[Sequence[Dispensed]]:
    groups: dict[str, list[Dispensed]] = defaultdict(list)
    for one in found:
        groups[by(one)].append(one)
    return list(groups.values())


def _id_of(fill: Dispensed, ids: Container[str]) -> str:
    """Return the id of the person in a record: the patient key, or the id of one of the persons who share it."""
    key = fill.record.patient_key
    shared = key + part_of(key, fill.record.zip)
    return shared if shared in ids else key


async def _supplies(tx: Transaction, ids: set[str], policy: Policy, now: datetime) -> Sequence[Dispensed]:
    """Return all fills of these patients, newest first; only recent ones if there are thousands."""
    try:
        found = await dispensed_to(tx, ids, born_on=(), from_on=date.min, to_on=date.max, policy=policy)
    except Refuse:
        found = await dispensed_to(
            tx, ids, born_on=(), from_on=policy.local_date(now) - _RECENT, to_on=date.max, policy=policy
        )
    return found.supplies


async def _person(tx: Transaction, found: Sequence[Dispensed], policy: Policy, now: datetime) -> ProposedPerson:
    identities = tuple(identities_of(found).values())
    newest = reported_patient(found[0], identities, None, policy.local_date(now))
    return ProposedPerson(
        **newest.model_dump(exclude={"identities"}),
        identities=identities,
        phone=found[0].original("PAT17"),
        prescribers=tuple(one.name for one in prescribers_of(found).values()),
        pharmacies=tuple(one.name for one in (await pharmacies_of(tx, found)).values()),
        fills=len(found),
    )
