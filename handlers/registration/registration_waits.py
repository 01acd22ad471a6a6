"""Describe an incomplete registration as a wait, with its reminder and its expiration (rule 12)."""

from collections.abc import Sequence
from functools import partial

from pydantic import JsonValue

from handlers.accounts.delegates import list_awaited_supervisors
from handlers.context import Context
from handlers.registration.states import STEP_VERDICTS, compute_pending_state, compute_wait_start, list_applicant_tasks
from handlers.registration.transitions import load_progress, name_registration_wait
from handlers.registration.waits import Reminder, Wait
from store.accounts import delegates
from store.registration import registrations
from store.registration.registrations import Registration


async def load_registration_wait(context: Context, registration_id: str) -> Wait | None:
    """Return the wait of a registration. Return None if it is closed, awaits the program, or has an outdated state."""
    registration = await registrations.get(context.tx, registration_id)
    if registration is None or STEP_VERDICTS["time_is_up"][registration.state] != "possible":
        return None
    role = context.programme.roles.named(registration.role)
    progress = await load_progress(context.tx, registration)
    if compute_pending_state(progress, role) != registration.state:
        return None
    # Supervisors are asked, and named to the applicant, only after the address is verified (rules 13, 127).
    needs_approval = role.supervisor and progress.is_verified and not progress.is_supervisor_approved
    supervisor_names = await list_awaited_supervisors(context, registration_id) if needs_approval else None
    missing_texts = list_applicant_tasks(progress, role)
    return Wait(
        key=name_registration_wait(registration_id),
        since=registration.state_since,
        requester_id=registration_id,
        requester_email=registration.email,
        reminder_days=context.policy.registration_reminder_days,
        is_stranded=needs_approval and not supervisor_names,
        remind=partial(_remind, registration, missing_texts, supervisor_names),
        expire=partial(_expire, registration, missing_texts),
    )


async def _remind(
    registration: Registration,
    missing_texts: Sequence[str],
    supervisor_names: Sequence[str] | None,
    context: Context,
    reminder: Reminder,
) -> None:
    """Tell the applicant what is missing. ``supervisor_names`` is None if no supervisor's approval is outstanding."""
    template_vars: dict[str, JsonValue] = {
        "name": registration.verified_name,
        "reference": registration.registration_id,
        "missing": [*missing_texts],
        "expires_on": reminder.expires_on.isoformat(),
    }
    if supervisor_names is not None:
        template_vars["supervisors"] = [*supervisor_names]
    context.notify(
        "registration.reminder",
        registration.email,
        template_vars,
        dedup_key=f"{registration.registration_id}:{registration.state_since.isoformat()}:{reminder.number}",
        is_per_address=False,
    )


async def _expire(registration: Registration, missing_texts: Sequence[str], context: Context) -> None:
    registration_id = registration.registration_id
    began_on = compute_wait_start(registration.state_since, context.policy)
    missing = "".join(f"\n- {text}" for text in missing_texts)
    reason = f"The following items were still outstanding after {(context.today - began_on).days} days:{missing}"
    if not await registrations.decide(context.tx, registration, "expired", now=context.now, by="sweep", reason=reason):
        return  # the registration changed while the sweep ran
    await delegates.end_all(context.tx, registration_id, now=context.now)
    template_vars = {"name": registration.verified_name, "reference": registration_id, "why": reason}
    context.notify(
        "registration.expired", registration.email, template_vars, dedup_key=registration_id, is_per_address=False
    )
    context.publish("registration.expired", {"registration_id": registration_id})
