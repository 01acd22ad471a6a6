"""Describe the user of a session, including the permissions that a portal uses to decide what to offer (rules 120, 121).

The description is computed for each request and never stored.
"""

from typing import Literal

from handlers.context import Context
from handlers.program.roles import History, Role
from handlers.rights.administrators import is_address_listed, is_administrator
from handlers.rights.patients import find_delegate_access, is_off_roster
from handlers.rights.review_duty import has_review_duty, lacks_needed_npi
from handlers.rights.users import has_full_access, is_barred, needs_confirmation
from messages.session import Right, SignedIn
from store.accounts import accounts, applicants, delegates, factors, sessions, terms
from store.accounts.accounts import Account
from store.accounts.sessions import Session
from store.history import approvals
from store.reviews import reviews


async def describe_session_user(context: Context, session: Session, seconds_left: int) -> SignedIn | None:
    """Return the user of a session, or None if they are not signed in."""
    match session.holder:
        case "account" | "launch":
            account = await accounts.get(context.tx, session.holder_id)
            if account is None or account.state != "active" or account.email != session.address:
                return None
            if session.holder == "launch":
                return await _describe_launch_user(context, account, seconds_left)
            return await _describe_account_user(context, account, seconds_left)
        case "applicant":
            return await _describe_applicant(context, session, seconds_left)
        case "link":
            return await _describe_link_user(context, session.address, seconds_left)
        case "code":
            return None


async def _describe_account_user(context: Context, account: Account, seconds_left: int) -> SignedIn:
    """Describe a user who signed in with a password. They have no permissions until they set up MFA, if that is required."""
    role = context.programme.roles.named(account.role)
    factor = await factors.get(context.tx, account.account_id)
    needs_factor = factor is None and context.policy.second_factor_required
    days_left = (account.password_expires_on - context.today).days
    new_terms = await find_unaccepted_terms(context, account)
    history = await _find_report_access(context, account.account_id, role)
    is_limited = not await has_full_access(context.tx, account.account_id, role)
    usable_history = "none" if is_limited else history
    permissions = () if needs_factor else await _list_permissions(context, account, role, usable_history)
    has_prescriber_number = is_npi_missing = None
    if "search" in permissions:
        numbers = await reviews.load_prescriber_numbers(context.tx, account.account_id)
        has_prescriber_number = any(numbers)
        is_npi_missing = lacks_needed_npi(role, numbers) or None
    return SignedIn(
        holder="account",
        id=account.account_id,
        name=account.name,
        address=account.email,
        role=account.role,
        history=history,
        rights=permissions,
        grounds=await _list_grounds(context, account, role),
        has_prescriber_number=has_prescriber_number,
        is_npi_missing=is_npi_missing,
        is_limited=is_limited,
        terms_to_accept=new_terms.version if new_terms else None,
        password_expires_on=account.password_expires_on,
        days_left=days_left,
        remind=days_left <= context.policy.password_warning_days,  # whether to warn that the password expires
        factor=_mfa_status(is_enrolled=factor is not None, is_required=needs_factor),
        recovery_codes_left=len(factor.recovery_hashes) if factor else None,
        seconds_left=seconds_left,
    )


async def _find_report_access(context: Context, account_id: str, role: Role) -> History:
    """Return the role's kind of report or, for a delegate, the widest kind that one of the supervisors allows."""
    if not role.is_delegate:
        return role.history
    links = await delegates.list_supervisors(context.tx, account_id)
    supervisor_roles = [context.programme.roles.named(link.role) for link in links if link.is_in_force]
    histories = {find_delegate_access(role, supervisor) for supervisor in supervisor_roles if supervisor.delegates}
    if not histories or "treating" in histories:  # Without a supervisor, the search page says how to add one.
        return role.history
    return "animals" if "animals" in histories else "none"


async def _list_grounds(context: Context, account: Account, role: Role) -> tuple[str, ...] | None:
    """Return texts of which one disappears whenever a link, case, approval or place on a roster ends (rules 8, 23, 97)."""
    grounds: list[str] = []
    if role.is_delegate:
        links = await delegates.list_supervisors(context.tx, account.account_id)
        grounds += [f"supervisor {link.supervisor_id}" for link in links if link.is_in_force]
    if role.queries == "with_case":
        grounds.append(f"{await approvals.count_ended(context.tx, account.account_id)} ended")
    if role.agency_list and not await is_off_roster(context, account):
        grounds.append("on roster")
    return tuple(grounds) or None


def _mfa_status(*, is_enrolled: bool, is_required: bool) -> Literal["enrolled", "needed", "none"]:
    """Return ``needed`` if the user must still set up MFA, and ``none`` if it is neither set up nor required."""
    if is_enrolled:
        return "enrolled"
    return "needed" if is_required else "none"


async def _describe_launch_user(context: Context, account: Account, seconds_left: int) -> SignedIn:
    """Describe a user who came from an EHR: no permissions, and nothing about their password or MFA (rule 123)."""
    role = context.programme.roles.named(account.role)
    new_terms = await find_unaccepted_terms(context, account)
    return SignedIn(
        holder="account",  # The reply has no separate value for a launch.
        id=account.account_id,
        name=account.name,
        address=account.email,
        role=account.role,
        history=await _find_report_access(context, account.account_id, role),
        grounds=await _list_grounds(context, account, role),
        terms_to_accept=new_terms.version if new_terms else None,
        seconds_left=seconds_left,
    )


async def _list_permissions(context: Context, account: Account, role: Role, history: History) -> tuple[Right, ...]:
    """Return the permissions of a user who can get this kind of report at present."""
    may_administer = await is_administrator(context, account.email)
    # The search of administrators comes with their own permission.
    may_search = history in ("treating", "animals") or (history == "administrator" and not may_administer)
    permissions: dict[Right, bool] = {
        "tickets": True,
        "pharmacy": await is_submission_contact(context, account.email),
        "search": may_search,
        "reviews": may_search and (role.is_delegate or has_review_duty(role)),
        "supervise": role.delegates,
        "delegate": role.is_delegate,
        # Law enforcement roles may look up patients only for a case.
        "cases": role.queries == "with_case",
        # This role may only verify medical marijuana cards.
        "cards": history == "cards",
        "support": may_administer or is_address_listed(account.email, context.programme.support_staff),
        "administer": may_administer,
    }
    return tuple(right for right, is_granted in permissions.items() if is_granted)


async def _describe_applicant(context: Context, session: Session, seconds_left: int) -> SignedIn | None:
    registration = await applicants.find_by_address(context.tx, session.address)
    if registration is None or registration.registration_id != session.holder_id:
        return None
    is_verified = registration.verified_at is not None  # until then, the tickets of the address may be a stranger's
    return SignedIn(
        holder="applicant",
        id=registration.registration_id,
        name=registration.name,
        address=registration.email,
        role=registration.role,
        rights=("registration", "tickets") if is_verified else ("registration",),
        is_verified=is_verified,
        seconds_left=seconds_left,
    )


async def _describe_link_user(context: Context, address: str, seconds_left: int) -> SignedIn:
    """Describe a user who opened a one-time link.

    Only a contact without an account gets access to a pharmacy's submissions, so that a link cannot bypass MFA or a
    revocation.
    """
    has_account = await accounts.find_by_address(context.tx, address) is not None
    is_excluded = has_account or await is_barred(context, address) or await needs_confirmation(context, address)
    may_report = not is_excluded and await is_submission_contact(context, address)
    return SignedIn(
        holder="link",
        address=address,
        rights=("tickets", "pharmacy") if may_report else ("tickets",),
        needs_admin_account=not has_account and is_address_listed(address, context.programme.administrators),
        seconds_left=seconds_left,
    )


async def is_submission_contact(context: Context, address: str) -> bool:
    """Return whether the address is a pharmacy's contact, or receives a sender's file status reports (rule 47)."""
    report_recipients = context.programme.submitters.values()
    return is_address_listed(address, report_recipients) or await sessions.is_pharmacy_contact(context.tx, address)


async def find_unaccepted_terms(context: Context, account: Account) -> terms.Terms | None:
    """Return the terms in force, if the user has not accepted them (rule 26)."""
    current_terms = await terms.get_current(context.tx, context.today)
    if (
        current_terms is None
        or await terms.accepted_at(context.tx, account.account_id, current_terms.version) is not None
    ):
        return None
    return current_terms
