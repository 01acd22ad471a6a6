"""The form that pauses and resumes a component, on the console pages Overview, RabbitMQ and Scheduled jobs."""

from starlette.responses import Response

from frontends.console.request_context import ConsoleContext
from handlers.sweeps import sweeps
from store.contract import Transaction
from store.operations import paused
from workers.operator_tools.operator_actions import resume_component


async def pause(context: ConsoleContext) -> Response:
    """Pause or resume a queue, a relay or a scheduled job (sweep) on all machines."""
    component = context.field("part")
    decision = context.decision()
    path = "/schedule" if component in sweeps() else "/broker"
    if context.field("from") == "overview":
        path = "/"
    if decision is None:  # The operator gave no reason for the audit trail.
        return context.refuse(path)
    is_resuming = context.field("do") == "resume"

    async def change(tx: Transaction) -> bool | paused.Pause:
        """Return whether anything changed, or else a pause that the operator has not seen."""
        if is_resuming:
            for current in await paused.pauses(tx):
                if current.part == component and current.id not in context.field("pauses").split():
                    return current
        action = resume_component if is_resuming else paused.pause
        return await action(tx, component, operator=decision.operator, reason=decision.why, now=context.now)

    outcome = await context.site.store.write(change)
    if isinstance(outcome, paused.Pause):
        newer_pause = f"{outcome.paused_by} paused {component} after you opened the page"
        return context.refuse(path, f"No changes were made, because {newer_pause}. Reason: {outcome.why}")
    if not outcome:
        return context.refuse(
            path, f"No changes were made, because {component} is {'not' if is_resuming else 'already'} paused."
        )
    effect = "has been resumed" if is_resuming else "will be paused on all servers within 10 seconds"
    return context.redirect(path, f"The component {component} {effect}.")
