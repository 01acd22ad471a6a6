"""Release the fills of patients to a user, and store who got them (rules 85, 88, 104–106)."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from dataclasses import replace
from typing import Any

from handlers.context import HandlerContext
from handlers.history.answers import answer, answer_again
from handlers.history.permission import Asker
from handlers.history.report import ReportRequest, build_report
from handlers.outcomes import Done, Refuse
from handlers.patients.keys import Person, key_and_part, patient_key
from handlers.reviews.reviews import key_without_sex
from messages.history import Animal, Criteria
from messages.history_report import HistoryReport, ListedPerson, ReportedPatient, Similar
from store.accounts import accounts
from store.contract import Row
from store.history import releases, requests
from store.history.releases import Release
from store.history.requests import Request
from store.reviews import reviews


async def release(
    context: HandlerContext[Any],
    asker: Asker,
    request: Request,
    patient_ids: Sequence[str],
    similar: Iterable[ListedPerson],
    *,
    born_on: Collection[str] = (),
    listed: str = "",
    animal: Animal | None = None,
    records: Sequence[Row] | None = None,
) -> Done:
    """Answer with the history of these persons. For prescribers it counts as a review (rules 85, 88, 105).

    ``listed`` has all persons that the answers to this request have named, as it is stored.
    """
    similar = tuple(similar)
    made_for = replace(
        await report_request(context, asker, request, patient_ids, similar), born_on=born_on, records=records
    )
    if request.patient_ids:  # persons are added to an earlier report
        made_for = replace(made_for, report_id=f"{made_for.report_id}-{len(patient_ids)}")
    try:
        report = await build_report(context.tx, made_for, context.policy, now=context.now)
    except Refuse as too_many:
        if not request.patient_ids:
            await requests.settle(context.tx, request.request_id, "error", now=context.now)
        return await answer(context, request.request_id, "error", text=too_many.text)
    is_doubtful = any(person.likeness != "weak" for person in similar)
    await count_review(context, asker, patient_ids, also_key="" if is_doubtful else _key_without_sex(report.patient))
    beside = similar if report.patient is None else ()
    return await send_report(context, asker, request, report, patient_ids, listed=listed, similar=beside, animal=animal)


def _key_without_sex(patient: ReportedPatient | None) -> str:
    if patient is None or patient.animal_name is not None:
        return ""
    born_on = patient.date_of_birth.isoformat()
    return key_without_sex(Person(patient.last_name, patient.first_name, born_on, patient.gender, patient.zip))


async def report_request(
    context: HandlerContext[Any],
    asker: Asker,
    request: Request,
    patient_ids: Sequence[str] = (),
    similar: Iterable[ListedPerson] = (),
) -> ReportRequest:
    """Return what a report needs to know about its request."""
    return ReportRequest(
        report_id=f"H{context.policy.local_date(request.asked_at).year}-{request.no:06}",
        people=patient_ids,
        criteria=Criteria.model_validate_json(request.criteria) if request.criteria else None,
        subject=request.subject,
        period=asker.period,
        audience=asker.audience,
        made_for=await _name_of(context, asker.actor.account_id),
        role=asker.actor.role.name,
        on_behalf_of=await _name_of(context, asker.on_behalf_of) if asker.on_behalf_of else None,
        similar=tuple(Similar(**one.model_dump(exclude={"is_exact"})) for one in similar),
    )


async def send_report(
    context: HandlerContext[Any],
    asker: Asker,
    request: Request,
    report: HistoryReport,
    patient_ids: Sequence[str],
    text: str | None = None,
    *,
    listed: str = "",
    similar: tuple[ListedPerson, ...] = (),
    animal: Animal | None = None,
) -> Done:
    """Store that the user got these patients' fills, and answer with the report (rules 104, 109)."""
    state = "collected" if asker.sees == "investigator" else "complete"
    named = patient_ids if request.criteria else ()  # a pharmacy may have thousands; the releases name them
    await requests.settle(context.tx, request.request_id, state, persons=listed, patient_ids=named, now=context.now)
    await note_release(context, request, patient_ids, asker.actor.account_id, asker.actor.role.name, request.reason)
    record = request.subject or " ".join(patient_ids)
    return await answer(
        context, request.request_id, "complete", record=record, report=report, text=text, persons=similar, animal=animal
    )


async def note_release(
    context: HandlerContext[Any], request: Request, patient_ids: Iterable[str], account_id: str, role: str, reason: str
) -> None:
    """Store that a user got these patients' fills, and why (rules 104, 112)."""
    release = Release(
        request_id=request.request_id,
        account_id=account_id,
        role=role,
        on_behalf_of=request.on_behalf_of if account_id == request.requester_id else "",
        case_number=request.case_number,
        reason=reason,
    )
    await releases.insert(context.tx, release, patient_ids, now=context.now, seq=context.seq)


async def release_again(context: HandlerContext[Any], asker: Asker, request: Request) -> Done:
    """Answer a new message that repeats a request. The user gets the fills once more, so that is stored (rule 112)."""
    outcome = await answer_again(context, request)  # it may refuse
    reason = " ".join(filter(None, ("The same request was sent again.", getattr(context.message, "reason", None))))
    released = await releases.patients(context.tx, request.request_id)
    await note_release(context, request, released, asker.actor.account_id, asker.actor.role.name, reason)
    return outcome


async def _name_of(context: HandlerContext[Any], account_id: str) -> str:
    account = await accounts.get(context.tx, account_id)
    return f"{account.first_name} {account.last_name}" if account else account_id


async def count_review(
    context: HandlerContext[Any], asker: Asker, patient_ids: Iterable[str], *, also_key: str = ""
) -> None:
    """Store that the prescriber, or a delegate for the prescriber, looked at these patients (rules 105, 106)."""
    numbers = await reviews.numbers_of(context.tx, asker.actor.acts_for)
    if asker.audience != "treating" or not list(numbers):
        return
    for patient_id in patient_ids:
        key, part = key_and_part(patient_id)
        await reviews.insert(
            context.tx,
            key,
            part=part,
            reviewer_id=asker.actor.account_id,
            prescriber_id=asker.actor.acts_for,
            numbers=numbers,
            reviewed_on=context.today,
            reviewed_at=context.now,
            seq=context.seq,
            also_key=also_key,
        )


def keys_without_fills(patient: Criteria) -> list[str]:
    """Return the keys under which the first fill of this person can come. So the review counts already (rule 106)."""
    sexes = [patient.gender] if patient.gender in ("F", "M") else ["F", "M", "U"]
    person = Person(patient.last_name, patient.first_name, patient.date_of_birth.isoformat(), "", patient.zip or "")
    return [patient_key(person._replace(gender=sex)) for sex in sexes if sex != "U" or patient.zip]
