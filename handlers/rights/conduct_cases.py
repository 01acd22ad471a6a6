"""Open the misconduct cases that the system itself reports, and announce new cases (rules 24, 25)."""

from __future__ import annotations

from hashlib import sha256

from handlers.context import Context
from handlers.program.dates import format_local_datetime
from handlers.rights.administrators import list_administrator_addresses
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
    """Email the administrators about a new case, and publish it. The email does not contain the report (rule 27)."""
    template_vars = {
        "reference": case.reference,
        "reported_at_text": format_local_datetime(case.reported_at, context.policy),
        "kind": WHAT_NAMES[case.what],
    }
    for administrator in await list_administrator_addresses(context):
        context.notify("conduct.reported", administrator, template_vars, occasion=case.reference)
    publish_case_event(context, "reported", case)


def publish_case_event(context: Context, action: str, case: Case) -> None:
    """Publish a step of a case."""
    payload = {"case_id": case.case_id, "reference": case.reference, "what": case.what, "state": case.state}
    context.publish(f"conduct.{action}", payload)
