"""Open the misconduct cases that the system itself reports, and decide who hears of a case (rules 20, 24, 25)."""

from hashlib import sha256

from handlers.context import Context
from handlers.program.dates import format_local_datetime
from handlers.rights.administrators import classify_address, list_administrator_addresses
from handlers.rights.subjects import is_same_person
from messages.conduct import WHAT_NAMES, What
from store.help_desk import conduct
from store.help_desk.conduct import Case, Complaint


async def open_automatic_case(
    context: Context, what: What, *, ground: str, about: str, text: str, account_id: str | None = None
) -> bool:
    """Open a case that the system itself reports. Return False if one exists with the same ground, subject and day.

    Many events of one kind therefore cause only one case a day. ``what`` is the category of misconduct, ``ground`` is
    one word for the event, such as ``query_without_case``, and ``about`` is the subject's ID. ``text`` must contain
    only IDs, no names.

    A handler that calls this must not refuse the message afterward, unless the refusal commits its writes (rules 24,
    25).
    """
    deduplication_key = f"{ground}:{about}:{context.today.isoformat()}"
    case_id = f"raised-{sha256(deduplication_key.encode()).hexdigest()[:24]}"
    report = Complaint(case_id, what, text, account_id, occasion=deduplication_key)
    case = await conduct.insert(context.tx, report, year=context.today.year, now=context.now, seq=context.seq or 0)
    if case is not None:
        await announce_case(context, case)
    return case is not None


async def announce_case(context: Context, case: Case) -> None:
    """Email the administrators who may read a new case, and publish it. The email does not contain the report (rule 27)."""
    template_vars = {
        "reference": case.reference,
        "reported_at_text": format_local_datetime(case.reported_at, context.policy),
        "kind": WHAT_NAMES[case.what],
    }
    reviewers = await _list_reviewers(context, case)
    for administrator in reviewers:
        context.notify("conduct.reported", administrator, template_vars, dedup_key=case.reference)
    if not reviewers:
        await _ask_for_reviewer(context, case)
    publish_case_event(context, "reported", case)


async def report_cases_without_reviewer(context: Context) -> None:
    """Ask for another administrator while a case has no outcome and no administrator may read it."""
    async for page in conduct.open_cases(context.tx):
        for case in page:
            if not await _list_reviewers(context, case):
                await _ask_for_reviewer(context, case)


async def lacks_reviewer(context: Context, reference: str) -> bool:
    """Return whether a case has no outcome, and no administrator may read it."""
    cases = [case async for page in conduct.open_cases(context.tx) for case in page if case.reference == reference]
    return bool(cases) and not await _list_reviewers(context, cases[0])


async def is_case_about(context: Context, reference: str, address: str) -> bool:
    """Return whether a case is about the person with this address, who must learn nothing of it (rule 20)."""
    accused_id, accused_email = await conduct.person_by_reference(context.tx, reference)
    return await is_same_person(context, address, account_id=accused_id, account_email=accused_email)


async def _list_reviewers(context: Context, case: Case) -> list[str]:
    administrators = await list_administrator_addresses(context)
    return [address for address in administrators if not await is_case_about(context, case.reference, address)]


async def _ask_for_reviewer(context: Context, case: Case) -> None:
    """Email somebody who can have an administrator appointed, at most once a week for each case."""
    reported_on = context.policy.local_date(case.reported_at)
    week = max((context.today - reported_on).days, 0) // 7
    template_vars = {"reference": case.reference, "reported_on": reported_on.isoformat()}
    for address in await _list_substitutes(context, case):
        context.notify("conduct.needs_reviewer", address, template_vars, dedup_key=f"{case.reference}:{week}")


async def _list_substitutes(context: Context, case: Case) -> list[str]:
    """Return the first group of the program's staff that has members with access, without the person whom the case is about."""
    programme = context.programme
    groups = (
        [programme.programme_manager] if programme.programme_manager else [],
        programme.operators_on_call,
        [*programme.on_call, *programme.support_staff],
        [programme.office.email] if programme.office else [],  # This comes last, because the accused may read it too.
    )
    for group in groups:
        with_access = [address for address in group if await classify_address(context, address) != "ended"]
        substitutes = [address for address in with_access if not await is_case_about(context, case.reference, address)]
        if substitutes:
            return substitutes
    return []


def publish_case_event(context: Context, action: str, case: Case) -> None:
    """Publish a step of a case."""
    payload = {"case_id": case.case_id, "reference": case.reference, "what": case.what, "state": case.state}
    context.publish(f"conduct.{action}", payload)
