"""Check who may look up patients, based on their role, a delegate's link or a law enforcement case (rules 24, 94–101).

A role's ``queries`` says whether it may look up patients: ``yes``, only ``for_supervisor`` (a delegate), or only
``with_case`` (law enforcement). Its ``history`` says which kind of patient report it may see. ``examiner`` is a medical
examiner, and ``cards`` may only verify medical marijuana cards.
"""

from typing import Final

from handlers.context import AnyContext, Context
from handlers.outcomes import Refuse
from handlers.program.roles import History, Role
from handlers.rights.users import Actor, has_full_access, require_active_account, resolve_actor
from store.accounts.accounts import Account
from store.history import approvals, requests, role_changes
from store.history.requests import Request
from store.registration import agencies, registrations
from store.reviews import reviews

_CASE_BASED_ACCESS: Final = ("investigator", "examiner")
"""The kinds of report that need an open case."""


async def load_report_reader(context: AnyContext, account_id: str, on_behalf_of: str | None) -> tuple[Actor, History]:
    """Return the acting user, and what this user gets to see. A delegate sees no more than the supervisor."""
    actor = await resolve_actor(context, account_id, on_behalf_of, field="requester")
    report_access = actor.role.history
    if report_access in ("cards", "none"):
        raise Refuse(
            "no_queries", "This role is not authorized to request patient reports (rule 101).", field="requester"
        )
    if report_access not in _CASE_BASED_ACCESS:  # ``check_open_case`` checks their training.
        await _check_all_trainings(context, actor)
    if actor.supervisor_role:
        report_access = find_delegate_access(actor.role, actor.supervisor_role)
    if report_access == "none":  # The delegate is not to blame, so this refusal is not a suspicious one.
        raise Refuse("not_linked", "This supervisor's role has no patient reports (rule 7).", field="on_behalf_of")
    return actor, report_access


def find_delegate_access(delegate: Role, supervisor: Role) -> History:
    """Return the narrower kind of report of a delegate's role and the supervisor's."""
    histories = {delegate.history, supervisor.history}
    if not histories <= {"treating", "animals"}:
        return "none"
    return "animals" if "animals" in histories else "treating"


async def check_open_case(context: AnyContext, actor: Actor, report_access: History, number: str) -> None:
    """Refuse an investigator or medical examiner who lacks the training or an open case with this number (rules 8, 24)."""
    if report_access not in _CASE_BASED_ACCESS:
        return
    await check_training(context, actor.account_id, actor.role)
    if not await _has_active_case(context, actor, number):
        raise Refuse("no_active_case", "You have no open case with this case number (rule 24).", field="case_number")


async def check_reviewer(context: AnyContext, account_id: str, field: str) -> Actor:
    """Return a user who treats patients, or a delegate of one (rules 51, 56)."""
    actor = await resolve_actor(context, account_id, context.message.on_behalf_of, field=field)
    if actor.role.queries not in ("yes", "for_supervisor"):
        raise Refuse("no_reviews", "This role does not perform PMP reviews.", field=field)
    await _check_all_trainings(context, actor)
    return actor


async def check_investigator(context: AnyContext, account_id: str, field: str) -> None:
    """Refuse a user whose role has no cases (rule 24)."""
    actor = await resolve_actor(context, account_id, on_behalf_of=None, field=field)
    if actor.role.queries != "with_case":
        raise Refuse("no_cases", "Cases are not available for this role.", field=field)


async def check_card_checker(context: AnyContext, account_id: str, field: str) -> None:
    """Refuse a user who is not of the marijuana registry (rule 101)."""
    account = await require_active_account(context, account_id, field=field)
    role = context.programme.roles.named(account.role)
    if role.history != "cards":
        raise Refuse("no_cards", "Only medical marijuana registry users can verify cards (rule 101).", field=field)
    await check_training(context, account_id, role)


async def check_record_reader(context: AnyContext, account_id: str, field: str) -> None:
    """Refuse a user who may not see patients' records that a portal keeps in its own database (rule 24)."""
    # This refuses an inactive account, and a delegate who is not linked to the supervisor in ``on_behalf_of``.
    actor = await resolve_actor(context, account_id, context.message.on_behalf_of, field=field)
    if actor.role.queries in ("no", "registry"):
        raise Refuse("no_queries", "This role is not authorized to request patient records.")
    await _check_all_trainings(context, actor)
    if actor.role.queries == "with_case" and not await _has_active_case(context, actor, context.message.case_number):
        text = "A law enforcement request requires the number of one of your own active cases (rule 24)."
        raise Refuse("no_active_case", text)
    await _check_roster(context, account_id)


async def _has_active_case(context: AnyContext, actor: Actor, number: str | None) -> bool:
    return number is not None and await reviews.is_case_active(
        context.tx, number, actor.account_id, today=context.today
    )


async def check_history_reader(context: AnyContext, account_id: str, _: str) -> None:
    """Refuse a user who may not get patient reports.

    A missing case number, or a medical examiner's missing date of death, is left to the handler, which gives the
    clearer refusal.
    """
    actor, report_access = await load_report_reader(context, account_id, getattr(context.message, "on_behalf_of", None))
    case_number = getattr(context.message, "case_number", None)
    lacks_date_of_death = report_access == "examiner" and not getattr(context.message, "date_of_death", None)
    if case_number and not lacks_date_of_death:
        await check_open_case(context, actor, report_access, case_number)
    if report_access == "examiner":  # An investigator's request returns no report yet.
        await _check_roster(context, account_id)


async def check_request_reader(context: AnyContext, account_id: str, field: str) -> None:
    """Refuse a user who has lost the link or case behind an earlier request. The handler refuses other users' requests."""
    await require_active_account(context, account_id, field=field)
    await check_earlier_request(context, account_id, context.message.request_id)
    await _check_roster(context, account_id)


def build_roster_rule(context: Context) -> agencies.RosterRule:
    """Return what the store needs to compare users with their agencies' rosters today (rule 8)."""
    return agencies.RosterRule(context.programme.roles.needing_agency_list(), context.policy.first_day, context.today)


async def is_off_roster(context: Context, account: Account) -> bool:
    """Return whether a user is missing from the agency's roster, and no administrator has decided about that yet."""
    rule = build_roster_rule(context)
    if account.role not in rule.listed_roles:
        return False
    return bool(await agencies.find_dropping_agency(context.tx, account.email, rule))


async def _check_roster(context: AnyContext, account_id: str) -> None:
    """Refuse a user who is missing from the agency's roster, until an administrator has decided about that (rule 8)."""
    if await is_off_roster(context, await require_active_account(context, account_id, field="requester")):
        text = (
            "You are not on your agency's current roster. You can retrieve reports again once the program office has "
            "confirmed your eligibility (rule 8)."
        )
        raise Refuse("eligibility_unconfirmed", text)


async def check_earlier_request(context: AnyContext, account_id: str, request_id: str) -> None:
    """Refuse if the user made this request, or it was made for the user, and its link, case or approval has ended."""
    request = await requests.get(context.tx, request_id)
    if request is None or account_id not in (request.requester_id, request.on_behalf_of):
        return
    # A delegate still needs the link to the supervisor. A supervisor who reads a delegate's request acts for nobody.
    supervisor_id = request.on_behalf_of if account_id == request.requester_id else None
    actor, report_access = await load_report_reader(context, account_id, supervisor_id or None)
    if request.audience in _CASE_BASED_ACCESS or report_access in _CASE_BASED_ACCESS:
        await _check_same_position(context, account_id, request_id)
    await check_open_case(context, actor, report_access, request.case_number)
    await _check_approval_still_valid(context, request)


async def _check_approval_still_valid(context: AnyContext, request: Request) -> None:
    was_taken_back = request.state == "denied" and request.answered_at is not None
    if was_taken_back:
        raise Refuse("not_approved", "The approval of this request was taken back (rule 97).", field="request_id")
    if request.case_number and await approvals.is_case_reopened(context.tx, request.request_id):
        text = "This approval ended when the case was closed. Please submit a new request (rule 97)."
        raise Refuse("not_approved", text, field="request_id")


async def _check_same_position(context: AnyContext, account_id: str, request_id: str) -> None:
    """Refuse a user whose role or agency has changed since the request (rule 97)."""
    registration = await registrations.get(context.tx, account_id)
    own_agency = (registration and registration.applicant.agency_name) or ""
    if await role_changes.has_changed_since(context.tx, account_id, request_id):
        changed = "role"
    elif await agencies.has_moved_since(context.tx, account_id, request_id, own_agency=own_agency):
        changed = "agency"
    else:
        return
    text = f"Your access to this request ended when your {changed} changed. Please submit a new request (rule 97)."
    raise Refuse("not_approved", text, field="request_id")


async def _check_all_trainings(context: AnyContext, actor: Actor) -> None:
    await check_training(context, actor.account_id, actor.role)
    if actor.supervisor_role and not await has_full_access(context.tx, actor.acts_for, actor.supervisor_role):
        raise Refuse("training_missing", "The supervisor has not completed the required training (rule 8).")


async def check_training(context: AnyContext, account_id: str, role: Role) -> None:
    """Refuse a user who lacks the training that the role requires (rule 8)."""
    if not await has_full_access(context.tx, account_id, role):
        raise Refuse(
            "training_missing", "Full access will be granted after the required training is completed (rule 8)."
        )
