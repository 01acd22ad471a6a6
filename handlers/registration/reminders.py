"""Check the reminders about registrations, link requests and role changes just before they are sent (rules 5, 12)."""

from collections.abc import Sequence

from pydantic import JsonValue

from handlers.registration.change_requests import describe_missing_items, load_missing_items
from handlers.registration.states import PENDING_STATES, list_applicant_tasks
from handlers.registration.transitions import load_progress
from handlers.reminders import DAY, NO_LONGER_TRUE, QueuedEmail, Variables, Withhold, reminder
from store.accounts import accounts, change_requests, credentials, csp_invitations, delegates, license_holds
from store.contract import Transaction
from store.registration import registrations


def _list_reminder_days(email: QueuedEmail) -> Sequence[str]:
    """Return the positions in a series of reminders. Each is the number of days after which that reminder is sent."""
    days_waited = int(email.key["position"])
    return [str(days) for days in sorted({days_waited, *email.policy.registration_reminder_days})]


@reminder(
    "registration.reminder", key=rf"(?P<owner>.+):(?P<since>{DAY}T.+):(?P<position>\d+)", positions=_list_reminder_days
)
async def _check_incomplete_registration(email: QueuedEmail) -> Variables | Withhold:
    registration_id = email.owner
    registration = await registrations.get(email.tx, registration_id)
    if registration is None or not await is_registration_waiting(email.tx, registration_id, email.key["since"]):
        return NO_LONGER_TRUE
    role = email.programme.roles.named(registration.role)
    progress = await load_progress(email.tx, registration)
    missing: list[JsonValue] = [*list_applicant_tasks(progress, role)]
    variables = {**email.variables, "missing": missing}
    if progress.is_supervisor_approved:
        variables.pop("supervisors", None)  # An empty list would say that nobody can approve.
    return variables


@reminder("registration.supervisor_asked", "delegate.link_asked", "delegate.link_pending")
async def _check_link_request(email: QueuedEmail) -> Variables | Withhold:
    return email.keep_if(await is_link_requested(email.tx, link_name=email.owner))


@reminder("account.change_incomplete")
async def _check_role_change(email: QueuedEmail) -> Variables | Withhold:
    change_id = email.owner
    request = await change_requests.get(email.tx, change_id)
    if request is None or not await is_change_open(email.tx, change_id):
        return NO_LONGER_TRUE
    account = await accounts.get(email.tx, request.account_id)
    assert account is not None, "accounts are never deleted"
    missing = await load_missing_items(email, account, request)
    if not missing.texts:
        return NO_LONGER_TRUE
    # Once a supervisor has approved, the new description names none, so it would not overwrite the old names.
    unchanged = {name: value for name, value in email.variables.items() if name != "supervisors"}
    return unchanged | describe_missing_items(missing)


@reminder("registration.invited")
async def _check_invitation(email: QueuedEmail) -> Variables | Withhold:
    """Discard the invitation if an account or an open registration has the prescriber's CSP number or address."""
    csp_number = email.owner
    holder = await credentials.csp_status(email.tx, csp_number)
    if holder is None or await license_holds.list_open_accounts(email.tx, holder.key):
        return NO_LONGER_TRUE
    if credentials.match_key("csp", csp_number) in await csp_invitations.list_applied_for(email.tx):
        return NO_LONGER_TRUE
    return email.keep_if(not await registrations.address_in_use(email.tx, email.mail.destination))


async def is_registration_waiting(tx: Transaction, registration_id: str, since: str) -> bool:
    """Return whether a registration is still in the state that it entered at ``since``, an ISO 8601 timestamp."""
    registration = await registrations.get(tx, registration_id)
    if registration is None or registration.state not in PENDING_STATES:
        return False
    return registration.state_since.isoformat() == since


async def is_link_requested(tx: Transaction, link_name: str) -> bool:
    """Return whether a link still awaits a decision. Its name is the IDs of the delegate and the supervisor, with a space."""
    delegate_id, _, supervisor_id = link_name.partition(" ")
    return await delegates.get_request(tx, delegate_id, supervisor_id) is not None


async def is_change_open(tx: Transaction, change_id: str) -> bool:
    """Return whether a change request has not ended."""
    request = await change_requests.get(tx, change_id)
    return request is not None and request.state == "open"
