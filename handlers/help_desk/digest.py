"""Build the sections of the administrators' daily digest email that cover tickets and misconduct cases (rules 25, 74)."""

from __future__ import annotations

from typing import get_args

from handlers.digest import DigestContext, DigestEntry, SectionRows, digest_section, first_rows, format_on_demand
from handlers.program.dates import format_long_date
from handlers.rights.conduct_cases import is_case_about
from messages.ticket import Category
from store.help_desk import conduct, ticket_targets, tickets
from store.help_desk.ticket_targets import MissedTarget

_STEP_TEXTS = {"opened": "opened", "reopened": "reopened", "reply_received": "the requester replied"}


@digest_section(
    1,
    "Tickets awaiting the help desk",
    "Respond to each ticket, and resolve those that are past their resolution deadline.",
    page="admin_ticket",
    is_for_support_staff=True,
)
async def _tickets_awaiting(context: DigestContext) -> SectionRows:
    """Return the tickets that await a response or are overdue, by priority, and then the overdue and oldest first (rule 74)."""
    steps = {step.number: step for step in await tickets.list_unanswered_steps(context.tx)}
    missed_targets: dict[str, MissedTarget] = {}
    async for page in ticket_targets.iter_missed(context.tx, context.now):
        for target in page:
            missed_targets.setdefault(target.number, target)  # A ticket's earliest deadline comes first.
    categories = {number: target.category for number, target in missed_targets.items()}
    for step in sorted(steps.values(), key=lambda step: (step.acted_at, step.number)):
        categories.setdefault(step.number, step.category)

    def describe(number: str) -> DigestEntry:
        phrases = [f"{categories[number]} priority"]
        if step := steps.get(number):
            phrases.append(f"{_STEP_TEXTS[step.act]} {context.ago(step.acted_at)}")
        if target := missed_targets.get(number):
            phrases.append(f"{target.what} was due on {format_long_date(context.policy.local_date(target.due_at))}")
        return DigestEntry(", ".join(phrases), reference=number)

    priorities = get_args(Category)
    return format_on_demand(sorted(categories, key=lambda number: priorities.index(categories[number])), describe)


@digest_section(
    9,
    "Open complaints",
    "Review each open complaint. A referred complaint remains on this list until its outcome is recorded.",
    page="admin_conduct",
    depends_on_reader=True,
)
async def conduct_open(context: DigestContext) -> SectionRows:
    """Return the misconduct cases without an outcome, oldest first (rule 25)."""
    cases = [case async for page in conduct.open_cases(context.tx) for case in page]
    cases.sort(key=lambda case: case.state == "referred")  # These wait for another agency, often for months.
    return await _build_case_rows(
        context, [(case.reference, f"filed {context.ago(case.reported_at)} (status: {case.state})") for case in cases]
    )


@digest_section(
    72,
    "Closed complaints",
    "Verify that no administrator closed a complaint about their own conduct.",
    page="admin_conduct",
    needs_you=False,
    depends_on_reader=True,
)
async def conduct_closed(context: DigestContext) -> SectionRows:
    """Return the cases closed since the last digest.

    They need a second look, because an administrator who is named only in the text of a complaint can close it.
    """
    cases = await conduct.closed_between(context.tx, *context.since_last)
    return await _build_case_rows(context, [(reference, f"closed as {outcome}") for reference, outcome in cases])


async def _build_case_rows(context: DigestContext, cases: list[tuple[str, str]]) -> SectionRows:
    """Return a row for each case reference and text, except for cases about the reader, who may not see them (rule 25)."""
    rows = []
    for reference, text in cases:
        if context.reader is None or not await is_case_about(context, reference, context.reader):
            rows.append(DigestEntry(text, reference=reference, name=f"Complaint {reference}"))
    return first_rows(rows)
