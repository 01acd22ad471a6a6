"""Define the lists of registrations: an applicant's own, and all of them for administrators (rules 6, 11, 62)."""

from collections.abc import Sequence
from datetime import date
from typing import get_args

from handlers.context import AnyContext
from handlers.lists import owners
from handlers.lists.reading import oldest_first, row_to_model
from handlers.lists.word_patterns import build_name_parameters
from handlers.registration.form import find_form_warnings, hash_form, warn_of_missing_npi
from handlers.registration.states import (
    PENDING_STATES,
    WAITS_ON_PROGRAMME,
    Pending,
    Requirement,
    list_unmet_requirements,
)
from handlers.registration.transitions import (
    get_requested_role,
    load_progress,
    load_registration_expiry,
    load_with_new_state,
)
from messages.list import AskedSupervisor, ListedDocument, ListedRegistration, ListRequested, Question
from messages.lists.registrations import FormWarning, Need
from messages.values.date_display import format_date
from store.accounts import delegates
from store.contract import Row, Transaction
from store.registration import agencies, documents
from store.registration import registrations as stored


@oldest_first(owners.applicant, page=1, query="lists_registrations.own")
async def registration(context: AnyContext, rows: Sequence[Row]) -> Sequence[ListedRegistration]:
    """Your registration, with its status and any missing items."""
    return [await _describe_registration(context, row, is_for_administrator=False) for row in rows]


def _choose_query(request: ListRequested) -> str:
    if request.only:
        return "lists_registrations.one"
    if request.search:
        return "lists_registrations.found"
    if request.state == "all":
        return "lists_registrations.all"
    if request.state == "pending":
        return "lists_registrations.pending"
    return "lists_registrations.in_state" if request.state else "lists_registrations.waiting"


@oldest_first(
    owners.administrator,
    page=20,
    query=_choose_query,
    states=("all", "pending", *get_args(Pending), *get_args(stored.Closed)),
    is_searchable=True,
    values=lambda request: build_name_parameters(request.search or ""),
    is_slow=True,
)
async def registrations(context: AnyContext, rows: Sequence[Row]) -> Sequence[ListedRegistration]:
    """Registrations with their forms, documents and warnings. Without a filter, only those pending a decision."""
    items = [await _describe_registration(context, row, is_for_administrator=True) for row in rows]
    is_queue = (
        _choose_query(context.message) == "lists_registrations.waiting" or context.message.state in WAITS_ON_PROGRAMME
    )
    if is_queue and not context.message.only:
        return [item for item in items if item.state in WAITS_ON_PROGRAMME]
    return items


async def _describe_registration(context: AnyContext, row: Row, *, is_for_administrator: bool) -> ListedRegistration:
    """Return a registration with its unmet requirements. Only administrators see warnings and the names of staff."""
    tx = context.tx
    registration_id = row["registration_id"]
    application = await stored.get(tx, registration_id)
    assert application is not None, "the query found it"
    role = get_requested_role(context, application)
    if role.supervisor:  # The stored state does not follow a supervisor's suspension until the next morning.
        application = await load_with_new_state(context, registration_id) or application

    unmet: Sequence[Requirement] = ()
    other_agencies = None
    warnings = None
    if application.state in PENDING_STATES:
        # The progress is the facts that decide the state, such as the documents and approvals received so far.
        progress = await load_progress(tx, application)
        unmet = list_unmet_requirements(progress, role)
        if role.agency_list:
            # Each agency sends a roster of its staff. ``listed_by`` has the agencies whose roster includes the applicant, but
            # only if the form names none of them.
            other_agencies = progress.listed_by or None
        if is_for_administrator:
            warnings = [warning async for warning in find_form_warnings(context, application)]
            warnings += warn_of_missing_npi(role, application.applicant.npi)
            warnings += await _warn_of_replaced_identity(tx, application)

    # Fields that are not passed here come from the columns of ``row``. ``missing`` has only the texts of ``needs``.
    return row_to_model(
        ListedRegistration,
        row,
        state=application.state,
        form=application.applicant,  # the completed registration form
        form_version=hash_form(application.applicant),  # lets an approval detect that the form has changed since
        missing=[requirement.text for requirement in unmet],
        needs=[Need(field=requirement.field, code=requirement.code, text=requirement.text) for requirement in unmet],
        warnings=warnings,
        cursor=row["mark"] if is_for_administrator else None,
        listed_by=other_agencies,
        trained=await agencies.is_trained(tx, registration_id) if role.training else None,
        decided_by=row["decided_by"] if is_for_administrator else None,
        expires_on=await load_registration_expiry(context, application),
        supervisors=await _list_supervisors(tx, registration_id),
        documents=await _list_documents(tx, registration_id, is_for_administrator=is_for_administrator),
        questions=await _list_questions(tx, registration_id),
    )


async def _warn_of_replaced_identity(tx: Transaction, application: stored.Registration) -> list[FormWarning]:
    """Return a warning with the old value of each name or birth date that was changed after its verification (rule 4)."""
    replaced = await stored.get_replaced_identity(tx, application.registration_id)
    warnings = []
    for name, value in replaced.model_dump(exclude_none=True).items() if replaced else ():
        if str(value).casefold() != str(getattr(application.applicant, name)).casefold():
            old_value = format_date(value) if isinstance(value, date) else value
            text = f"The applicant changed this value after it was verified. It was “{old_value}”."
            warnings.append(FormWarning(field=name, code="not_valid", text=text))
    return warnings


async def _list_supervisors(tx: Transaction, registration_id: str) -> list[AskedSupervisor]:
    links = await delegates.list_supervisors(tx, registration_id)
    return [
        AskedSupervisor(
            id=link.supervisor_id,
            name=link.name,
            email=link.email,
            state=link.state,
            is_active=link.is_supervisor_active,
        )
        for link in links
    ]


async def _list_documents(tx: Transaction, registration_id: str, *, is_for_administrator: bool) -> list[ListedDocument]:
    blanked_fields = {} if is_for_administrator else {"added_by": None}
    items = []
    for row in await documents.list_all(tx, registration_id):
        deficiencies = (row["lacks"] or "").split()
        items.append(
            row_to_model(ListedDocument, row, lacks=deficiencies, is_stored=bool(row["is_stored"]), **blanked_fields)
        )
    return items


async def _list_questions(tx: Transaction, registration_id: str) -> list[Question]:
    rows = await stored.questions(tx, registration_id)
    return [row_to_model(Question, row, is_open=row["answered_at"] is None) for row in rows]
