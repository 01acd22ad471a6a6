"""Handle misconduct cases, from the complaint to the outcome (rules 25, 64).

A case is opened by a complaint that someone misused the system. Each later action is stored as a step: a note, a
referral to an outside agency, or the outcome that closes the case. People know a case by its ``reference`` number.
"""

from dataclasses import replace
from typing import Any, Final

from handlers.context import HandlerContext
from handlers.help_desk.states import NEXT_CASE_STATE
from handlers.outcomes import DONE, Defer, Done, Refuse
from handlers.registry import handles
from handlers.rights.conduct_cases import announce_case, publish_case_event
from messages.conduct import ConductNoted, ConductOutcomeRecorded, ConductReferred, ConductReported
from store.accounts import addresses
from store.help_desk import conduct
from store.help_desk.conduct import Act, Case, CaseStep, Complaint

CASE_UNKNOWN: Final = Defer("case_unknown", "No complaint with this ID has been filed.")


@handles(ConductReported)
async def open_case(context: HandlerContext[ConductReported]) -> Done:
    """Open a case and email the administrators at once. The email does not contain the report (rules 25, 27)."""
    message = context.message
    # ``what`` is the type of misconduct.
    complaint = Complaint(
        case_id=message.case_id,
        what=message.what,
        text=message.text,
        account_id=await _find_accused_account_id(context),
        reporter_name=message.reporter_name,
        reporter_email=message.reporter_email,
        account_email=message.account_email,
    )
    case = await conduct.insert(
        context.tx, complaint, year=context.today.year, now=context.received_at, seq=context.seq
    )
    if case is None:
        raise Refuse("case_exists", "A complaint with this ID has already been filed.", field="case_id")
    # This emails the administrators and publishes the event.
    await announce_case(context, case)
    return Done({"reference": case.reference}, provides=(f"case_id:{case.case_id}",))


async def _find_accused_account_id(context: HandlerContext[ConductReported]) -> str | None:
    """Return the account that the report names. For an address, that is its open account, or else its latest one."""
    message = context.message
    if message.account_id is not None or message.account_email is None:
        return message.account_id
    candidates = await addresses.list_accounts(context.tx, message.account_email)
    if not candidates:
        return None
    # The accounts come newest first, and ``is_present`` marks the one that has the address now.
    return max(candidates, key=lambda account: account.is_present).account_id


@handles(ConductReferred)
async def refer_case(context: HandlerContext[ConductReferred]) -> Done:
    """Refer a case to an agency. The email to it has no details (rules 27, 64)."""
    message = context.message
    case = await _store_step(context, "referred", message.reason, agency=message.agency, email=message.agency_email)
    context.notify(
        "conduct.referred",
        message.agency_email,
        {"reference": case.reference, "agency": message.agency, "referred_on": context.today.isoformat()},
        dedup_key=f"{case.reference}:{case.revision}",
    )
    publish_case_event(context, "referred", case)
    return DONE


@handles(ConductNoted)
async def add_case_note(context: HandlerContext[ConductNoted]) -> Done:
    """Add a note to a case, also after its outcome."""
    await _store_step(context, "noted", context.message.note)
    return DONE


@handles(ConductOutcomeRecorded)
async def record_case_outcome(context: HandlerContext[ConductOutcomeRecorded]) -> Done:
    """Close a case with its outcome (rule 25)."""
    case = await _store_step(context, "outcome_recorded", context.message.text)
    publish_case_event(context, "outcome_recorded", case)
    return DONE


async def _store_step(
    context: HandlerContext[Any], action: Act, text: str | None, *, agency: str | None = None, email: str | None = None
) -> Case:
    """Store a step of the case, and return the case after it.

    ``agency`` and ``email`` say to whom the case is referred, if the step is a referral.

    Raises:
        Defer: there is no such case yet.
        Refuse: the case allows no such step.
    """
    message = context.message
    case = await conduct.get(context.tx, message.case_id)
    if case is None:
        raise CASE_UNKNOWN
    next_state = NEXT_CASE_STATE[case.state][action]
    if isinstance(next_state, Refuse):
        raise next_state
    step = CaseStep(
        act=action, actor=message.actor, at=context.now, seq=context.seq, text=text, agency=agency, agency_email=email
    )
    outcome = message.outcome if action == "outcome_recorded" else None
    return await conduct.store_step(context.tx, replace(case, state=next_state), step, outcome=outcome)
