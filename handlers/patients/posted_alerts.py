"""Let users post and withdraw patient alerts, which report suspected misuse or diversion (rule 28)."""

from handlers.context import HandlerContext
from handlers.outcomes import DONE, Done, Refuse
from handlers.patients.lookup import resolve_patient
from handlers.registry import handles
from messages.patient import (
    PatientAlertPosted,
    PatientAlertWithdrawn,
)
from store.patients import posted_alerts


@handles(PatientAlertPosted)
async def alert_posted(context: HandlerContext[PatientAlertPosted]) -> Done:
    """Store the alert with its author. Only the administrators see it, in their digest (rule 28)."""
    message = context.message
    patient = await resolve_patient(context.tx, message.patient)
    is_new = await posted_alerts.post(
        context.tx, message, patient_key=patient.key, part=patient.part, now=context.now, seq=context.seq
    )
    if not is_new:
        raise Refuse("alert_exists", "A patient alert with this ID has already been posted.", field="alert_id")
    return DONE


@handles(PatientAlertWithdrawn)
async def alert_withdrawn(context: HandlerContext[PatientAlertWithdrawn]) -> Done:
    """Withdraw an alert, but keep it in the store. Its author and every administrator may do this (rule 28)."""
    message = context.message
    alert = await posted_alerts.get(context.tx, message.alert_id)
    if alert is None:
        raise Refuse("alert_unknown", "There is no patient alert with this ID.", field="alert_id")
    if message.administrator is None and message.author != alert.author_id:
        raise Refuse(
            "not_the_author",
            "Only the author or an administrator can withdraw a patient alert (rule 28).",
            field="author",
        )
    withdrawn_by = message.administrator or alert.author_id
    if not await posted_alerts.withdraw(context.tx, message.alert_id, by=withdrawn_by, now=context.now):
        raise Refuse("alert_withdrawn", "This patient alert has already been withdrawn.", field="alert_id")
    return DONE
