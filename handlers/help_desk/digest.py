"""Build the sections of the administrators' daily digest email that cover tickets and misconduct cases (rules 25, 74).

A section's decorator gives its position in the email, its title, the action to take and the portal page that its rows
link to. ``needs_you=False`` marks a section as informational. A "target" is a ticket's deadline for the first response
or for the resolution. The portal shows the same sections, and then ``context.reader`` is the administrator who is
viewing them.

A ``DigestEntry`` is one row: a text, the ID that it is about (``reference``), and optionally a display ``name`` for that ID. A
section has room for a limited number of rows, which ``first_rows`` and ``collect_rows`` return.

Rule numbers refer to docs/rules.md.
"""

from __future__ import annotations

from handlers.digest import DigestContext, DigestEntry, SectionRows, collect_rows, digest_section, first_rows
from handlers.program.dates import format_long_date
from handlers.rights.subjects import is_same_person
from store.help_desk import conduct, ticket_targets, tickets


@digest_section(70, "Overdue tickets", "Respond to, resolve, or escalate each ticket.", page="admin_ticket")
async def tickets_past_target(context: DigestContext) -> SectionRows:
    """Return the targets that were overdue when the day began and are still not met, most overdue first (rule 74)."""
    # A target's ``what`` is "response" or "resolution", and its ``number`` is the ticket's.
    pages = ticket_targets.iter_missed(context.tx, context.policy.day_begins(context.today))
    return await collect_rows(
        pages,
        lambda target: DigestEntry(
            f"{target.what} was due on {format_long_date(context.policy.local_date(target.due_at))} ({target.category} priority)",
            reference=target.number,
        ),
    )


@digest_section(
    71,
    "New tickets",
    "These tickets are awaiting a response. If your program has no help desk staff, please respond to them yourself.",
    page="admin_ticket",
    needs_you=False,
)
async def tickets_opened(context: DigestContext) -> SectionRows:
    """Return the new medium and low tickets that have no answer. There was no email about them (rule 74)."""
    since, until = context.since_last
    opened = await tickets.opened_since(context.tx, since, until)
    return first_rows([DigestEntry(f"{category} priority", reference=number) for number, category in opened])


@digest_section(
    20,
    "Open complaints",
    "Review each open complaint. A referred complaint remains on this list until its outcome is recorded.",
    page="admin_conduct",
)
async def conduct_open(context: DigestContext) -> SectionRows:
    """Return the misconduct cases without an outcome, oldest first (rule 25)."""
    cases = [case async for page in conduct.open_cases(context.tx) for case in page]
    return await _build_case_rows(
        context, [(case.reference, f"filed {context.ago(case.reported_at)} (status: {case.state})") for case in cases]
    )


@digest_section(
    72,
    "Closed complaints",
    "Verify that no administrator closed a complaint about their own conduct.",
    page="admin_conduct",
    needs_you=False,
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
        if context.reader:
            accused_id, accused_email = await conduct.person_by_reference(context.tx, reference)
            if await is_same_person(context, context.reader, account_id=accused_id, account_email=accused_email):
                continue
        rows.append(DigestEntry(text, reference=reference, name=f"Complaint {reference}"))
    return first_rows(rows)
