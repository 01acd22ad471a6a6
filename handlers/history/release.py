"""Release a patient report to a user, and record who got it (rules 85, 88, 104–106)."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from dataclasses import replace
from typing import Any

from handlers.context import HandlerContext
from handlers.history.answers import store_repeated_reply, store_reply
from handlers.history.approved_records import load_approved_records
from handlers.history.cases import select_former_users_cases, write_withholding_warning
from handlers.history.included_patients import find_included_ids, find_unmerged_ids
from handlers.history.oversight import find_withheld_cases
from handlers.history.permission import Asker
from handlers.history.report import ReportRequest, build_report
from handlers.history.review_status import ReportReview, is_current_period, is_for_prescriber, mark_alerts_viewed
from handlers.outcomes import Done, Refuse
from handlers.patients.keys import Person, patient_key, split_patient_id
from handlers.patients.views import record_listed_persons, record_view
from handlers.reviews.reviews import key_without_sex
from messages.history import Animal, Criteria
from messages.history_report import HistoryReport, ListedPerson, ReportedPatient, ReviewStatus, Similar
from store.accounts import accounts
from store.contract import Row
from store.history import releases, requests
from store.history.requests import Request
from store.history.views import View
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
    review: ReportReview | None = None,
    split_warning: str | None = None,
    possible_matches: tuple[int, ...] | None = None,
) -> Done:
    """Reply with the report of these patients. For prescribers, it counts as a review (rules 85, 88, 105).

    Args:
        context: The message that is being handled.
        asker: The user, with the access level and the period.
        request: The stored request.
        patient_ids: The patients whose fills the report combines.
        similar: Other persons who may be the same patient, and whom the user may add to the report.
        born_on: The patients' birth dates. Records that are not indexed by patient yet can be found only by birth date.
        listed: All persons that the replies to this request have listed, as JSON.
        animal: The animal that the report is about, if any.
        records: All of the patients' records, if the caller has already read them.
        review: What the report means for the prescriber's duty to review.
        split_warning: A text for the administrator who makes a patient's copy. It must not become part of the report.
        possible_matches: The numbers of the possible patient matches that this text is about.
    """
    review = review or ReportReview()
    similar = tuple(similar)
    approved_records = None
    if asker.sees == "investigator":  # An approval covers one patient.
        approved_records = await load_approved_records(context.tx, request, patient_ids[0])
        records = records if approved_records is None else approved_records
    parameters = await build_report_request(context, asker, request, patient_ids, similar)
    parameters = replace(parameters, born_on=born_on, records=records)
    # A request has patient IDs once it has produced a report. The user is then adding a person to that report.
    extends_earlier_report = bool(request.patient_ids)
    if extends_earlier_report:
        # The extended report needs its own ID, so the number of patients is appended.
        parameters = replace(parameters, report_id=f"{parameters.report_id}-{len(patient_ids)}")
    try:
        report = await build_report(context.tx, parameters, context.policy, now=context.now)
    except Refuse as too_many:  # There are more fills than a report can hold.
        if not extends_earlier_report:  # Store the failure as the request's outcome.
            await requests.settle(context.tx, request.request_id, "error", now=context.now)
        return await store_reply(context, request.request_id, "error", text=too_many.text)
    if approved_records:
        included_ids = await find_unmerged_ids(context.tx, approved_records)
    else:
        included_ids = await find_included_ids(context.tx, patient_ids, records, born_on)
    if not review.is_withheld:
        additional_key = _choose_additional_review_key(report.patient, similar)
        await record_review(context, asker, sorted(included_ids), also_key=additional_key)
        await mark_alerts_viewed(context, review)
    warning = review.status.text if review.status else None
    if warning:  # Every format of the report has its notices, including FHIR and a saved file.
        report = report.model_copy(update={"notices": (warning, *report.notices)})
    await record_listed_persons(context, request, listed, {person.no for person in similar})
    # A report without fills has no `patient` to hold the similar persons, so the reply lists them.
    similar_in_reply = similar if report.patient is None else ()
    return await send_report(
        context,
        asker,
        request,
        report,
        patient_ids,
        split_warning or warning,
        possible_matches=possible_matches,
        listed=listed,
        similar=similar_in_reply,
        animal=animal,
        review=review.status,
        included_ids=included_ids,
    )


def _choose_additional_review_key(patient: ReportedPatient | None, similar: Sequence[ListedPerson]) -> str:
    """Return the key of the records that lack the patient's sex. The review counts for them, unless they may be another's."""
    # A person's ``likeness`` says how sure the match is: "weak", "probable" or "same".
    has_close_match = any(person.likeness != "weak" for person in similar)
    if patient is None or patient.animal_name is not None or has_close_match:
        return ""
    key = key_without_sex(_build_person(patient, patient.zip))
    # The key may be that of a weak match, for example one that an administrator has declined.
    is_another_persons = any(patient_key(_build_person(person, patient.zip)) == key for person in similar)
    return "" if is_another_persons else key


def _build_person(person: ReportedPatient | ListedPerson, zip_code: str) -> Person:
    return Person(person.last_name, person.first_name, person.date_of_birth.isoformat(), person.gender, zip_code)


async def build_report_request(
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
        made_for=asker.actor.name or await _load_user_name(context, asker.actor.account_id),
        role=asker.actor.role.name,
        on_behalf_of=await _load_user_name(context, asker.on_behalf_of) if asker.on_behalf_of else None,
        similar=tuple(Similar(**person.model_dump(exclude={"is_exact"})) for person in similar),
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
    review: ReviewStatus | None = None,
    included_ids: Collection[str] = (),
    possible_matches: tuple[int, ...] | None = None,
) -> Done:
    """Store that the user got these patients' fills, and answer with the report (rules 104, 109).

    The access is logged under ``included_ids``, the IDs from before any merge, or else under ``patient_ids``.
    """
    # An investigator collects an approved report, and that is a state of its own.
    state = "collected" if asker.sees == "investigator" else "complete"
    if report.next_page:
        state = "approved"
    # A request without search criteria is for a prescriber's or pharmacy's fills. It may have thousands of patients, so only
    # the releases name those.
    stored_ids = patient_ids if request.criteria else ()
    await requests.settle(
        context.tx, request.request_id, state, persons=listed, patient_ids=stored_ids, now=context.now
    )
    logged_ids = included_ids or patient_ids
    await record_release(context, request, logged_ids, asker.actor.account_id, asker.actor.role.name, request.reason)
    withholding_cases = None
    if asker.audience == "patient":
        withheld_cases = await find_withheld_cases(context.tx, patient_ids)
        withholding_cases = await select_former_users_cases(context.tx, withheld_cases) or None
    if withholding_cases:
        text = " ".join(filter(None, (text, write_withholding_warning(withholding_cases))))
    audit_reference = request.subject or " ".join(patient_ids)
    return await store_reply(
        context,
        request.request_id,
        "complete",
        record=audit_reference,
        report=report,
        text=text,
        persons=similar,
        animal=animal,
        review=review,
        possible_matches=possible_matches,
        withholding_cases=withholding_cases,
    )


async def record_release(
    context: HandlerContext[Any], request: Request, patient_ids: Iterable[str], account_id: str, role: str, reason: str
) -> None:
    """Store that a user got these patients' fills, and why (rules 104, 112)."""
    view = View(
        kind="report",
        request_id=request.request_id,
        viewer_id=account_id,
        role=role,
        on_behalf_of=request.on_behalf_of if account_id == request.requester_id else "",
        case_number=request.case_number,
        reason=reason,
    )
    await record_view(context.tx, view, patient_ids, now=context.now, seq=context.seq)


async def release_again(context: HandlerContext[Any], asker: Asker, request: Request) -> Done:
    """Answer a new message that repeats a request. The user gets the fills once more, so that is stored (rule 112)."""
    outcome = await store_repeated_reply(context, request)  # This comes first, because it may refuse.
    reason = "The same request was sent again."
    stated_reason = getattr(context.message, "reason", None)
    if stated_reason:
        reason = f"{reason} {stated_reason}"
    patient_ids = await releases.patients(context.tx, request.request_id)
    await record_release(context, request, patient_ids, asker.actor.account_id, asker.actor.role.name, reason)
    return outcome


async def _load_user_name(context: HandlerContext[Any], account_id: str) -> str:
    account = await accounts.get(context.tx, account_id)
    return f"{account.first_name} {account.last_name}" if account else account_id


async def record_review(
    context: HandlerContext[Any], asker: Asker, patient_ids: Iterable[str], *, also_key: str = ""
) -> None:
    """Store that the prescriber, or a delegate for the prescriber, reviewed these patients (rules 105, 106).

    ``also_key`` is another patient key for which the review counts. Nothing is stored for a period in the past.
    """
    if not is_current_period(asker.period, context.today):
        return
    numbers = await asker.load_numbers(context.tx)
    # The "treating" audience is prescribers, pharmacists and their delegates.
    if asker.audience != "treating" or not (any(numbers) or await is_for_prescriber(context, asker)):
        return
    for patient_id in patient_ids:
        key, suffix = split_patient_id(patient_id)
        await reviews.insert(
            context.tx,
            key,
            part=suffix,
            reviewer_id=asker.actor.account_id,
            prescriber_id=asker.actor.acts_for,
            numbers=numbers,
            reviewed_on=context.today,
            reviewed_at=context.now,
            seq=context.seq,
            also_key=also_key,
        )


def keys_without_fills(patient: Criteria) -> list[str]:
    """Return the keys under which this person's first fill may be reported, so that a review counts in advance (rule 106)."""
    sexes: list[str]
    if patient.gender in ("F", "M"):
        sexes = [patient.gender]
    elif patient.zip:  # In the key of a patient of unknown sex, the ZIP code replaces the sex.
        sexes = ["F", "M", "U"]
    else:
        sexes = ["F", "M"]
    born_on = patient.date_of_birth.isoformat()
    return [
        patient_key(Person(patient.last_name, patient.first_name, born_on, sex, patient.zip or "")) for sex in sexes
    ]
