"""Handle misconduct cases, from the report to the outcome (rules 25, 64)."""

from __future__ import annotations

from dataclasses import replace
from typing import Any, Final

from handlers.context import HandlerContext
from handlers.help_desk.states import NEXT_OF_CASE
from handlers.outcomes import DONE, Defer, Done, Refuse
from handlers.registry import handles
from handlers.rights.conduct_cases import announce_case, publish_step
from messages.conduct import ConductNoted, ConductOutcomeRecorded, ConductReferred, ConductReported
from store.accounts import addresses
from store.help_desk import conduct
from store.help_desk.conduct import Act, Case, Report, Step

UNKNOWN: Final = Defer("case_unknown", "No case of this id has been reported.")


@handles(ConductReported)
async def reported(context: HandlerContext[ConductReported]) -> Done:
    """Open a case and e-mail the administrators at once. The e-mail does not contain the report (rules 25, 27)."""
    message = context.message
    report = Report(
        message.case_id, message.what, message.text, await _reported_account(context), message.reporter_name,
        message.reporter_email, account_email=message.account_email,
    )  # fmt: skip
    case = await conduct.insert(context.tx, report, year=context.today.year, now=context.now, seq=context.seq)
    if case is None:
        raise Refuse("case_exists", "A case of this id was reported already.", field="case_id")
    await announce_case(context, case)
    return Done({"reference": case.reference}, brings=(f"case_id:{case.case_id}",))


async def _reported_account(context: HandlerContext[ConductReported]) -> str | None:
    """Return the account that the report names. For an address, that is its open account, or else its latest one."""
    message = context.message
    if message.account_id is not None or message.account_email is None:
        return message.account_id
    known = await addresses.accounts_of(context.tx, message.account_email)
    return max(known, key=lambda one: one.is_present).account_id if known else None


@handles(ConductReferred)
async def referred(context: HandlerContext[ConductReferred]) -> Done:
    """Refer a case to an agency. The e-mail to it has no details (rules 27, 64)."""
    message = context.message
    case = await _store_step(context, "referred", message.reason, agency=message.agency, email=message.agency_email)
    context.notify(
        "conduct.referred",
        message.agency_email,
        {"reference": case.reference, "agency": message.agency, "referred_on": context.today.isoformat()},
        occasion=f"{case.reference}:{case.revision}",
    )
    publish_step(context, "referred", case)
    return DONE


@handles(ConductNoted)
async def noted(context: HandlerContext[ConductNoted]) -> Done:
    """Add a note to a case, also after its outcome."""
    await _store_step(context, "noted", context.message.note)
    return DONE


@handles(ConductOutcomeRecorded)
async def outcome_recorded(context: HandlerContext[ConductOutcomeRecorded]) -> Done:
    """Close a case with its outcome (rule 25)."""
    case = await _store_step(context, "outcome_recorded", context.message.text)
    publish_step(context, "outcome_recorded", case)
    return DONE


async def _store_step(
    context: HandlerContext[Any], act: Act, text: str | None, *, agency: str | None = None, email: str | None = None
) -> Case:
    """Store a step of the case, and return the case after it.

    Raises:
        Defer: there is no such case yet.
        Refuse: the case allows no such step.
    """
    message = context.message
    case = await conduct.get(context.tx, message.case_id)
    if case is None:
        raise UNKNOWN
    to = NEXT_OF_CASE[case.state][act]
    if isinstance(to, Refuse):
        raise to
    step = Step(act, message.actor, context.now, context.seq, text, agency, email)
    outcome = message.outcome if act == "outcome_recorded" else None
    return await conduct.store_step(context.tx, replace(case, state=to), step, outcome=outcome)
