"""Check that the person behind a message has permission to send it, before its handler runs.

Each message model declares its ``rights``. ``acted_by`` lists the fields that can identify the acting person, and
``acting`` is the one that is set in a given message. For each such field, ``rights.required_roles`` names the required role,
which selects a check below. ``rights.never_own`` names a subject, such as ``account``, on which nobody may decide for
themselves. ``rights.is_query`` marks a request for patient data, whose refusals are recorded.
"""

from collections.abc import Awaitable, Callable, Mapping
from types import MappingProxyType
from typing import Final

from handlers.context import AnyContext
from handlers.outcomes import Refuse
from handlers.rights import patients, staff, subjects, users
from handlers.rights.refused_queries import record_refused_query
from messages.errors import Misconfigured
from messages.message import Message
from messages.rights import Standing
from store.accounts import suspensions

type Check = Callable[[AnyContext, str, str], Awaitable[object]]
"""Takes the acting person's ID or address and the name of its field. It only reads, and raises ``Refuse`` or ``Defer``."""

_CHECK_BY_REQUIRED_ROLE: Final[Mapping[Standing, Check | None]] = MappingProxyType({
    "anyone": None,
    "applicant": users.check_applicant,
    "applicant_or_user": users.check_applicant_or_user,
    "holder": users.check_holder,
    "active_holder": users.check_active_holder,
    "holder_by_address": users.check_holder_by_address,
    "user": users.check_user,
    "contact": users.check_contact,
    "supervisor": users.check_supervisor,
    "delegate": users.check_delegate,
    "reviewer": patients.check_reviewer,
    "investigator": patients.check_investigator,
    "card_checker": patients.check_card_checker,
    "record_reader": patients.check_record_reader,
    "history_reader": patients.check_history_reader,
    "request_reader": patients.check_request_reader,
    "staff": staff.check_staff,
    "administrator": staff.check_administrator,
    "programme_manager": staff.check_programme_manager,
})  # fmt: skip


async def check_rights(context: AnyContext) -> None:
    """Return if the acting person may send this message now.

    Raises:
        Refuse: the person may not, or the decision is about the person.
        Defer: the account that the message needs does not exist yet.
    """
    message = context.message
    try:
        await check_person(context)
    except Refuse as refusal:
        if not message.rights.is_query:
            raise
        requester = getattr(message, message.acting)
        supervisor = getattr(message, "on_behalf_of", None)
        # This logs the attempt for audits, and returns the refusal to raise.
        raise await record_refused_query(context, refusal, requester, supervisor) from None


async def check_person(context: AnyContext) -> None:
    """Check the acting person's permission without recording a refusal."""
    message = context.message
    rights = message.rights
    field = message.acting
    person = getattr(message, field) if field else None
    if person is None:  # The broker user acts on its own behalf, and its permission for this type is already checked.
        return
    # This check comes first, because an applicant is rarely an administrator and "your own registration" is the clearer reason.
    if rights.never_own == "registration":
        await subjects.check_not_own_registration(context, person, field)
    required_role = rights.required_roles[field]
    check = _CHECK_BY_REQUIRED_ROLE[required_role]
    if check is not None and not await _is_overtaken_withdrawal(context, person, required_role):
        await check(context, person, field)
    if rights.never_own in subjects.SELF_DECISION_CHECKS:
        await subjects.SELF_DECISION_CHECKS[rights.never_own](context, person, field)


async def _is_overtaken_withdrawal(context: AnyContext, person: str, required_role: Standing) -> bool:
    """Return whether a user has given up some access, and lost the rest before that was processed (rule 20).

    The message must still take effect, because a reinstatement would otherwise restore that access too.
    """
    if required_role != "user" or not context.message.is_withdrawal:
        return False
    return bool(await suspensions.list_withdrawals_after(context.tx, person, context.sent_by))


def validate_rights_declaration(model: type[Message]) -> None:
    """Return if the model says who may send it.

    Raises:
        Misconfigured: ``rights`` is missing, or does not fit the model.
    """
    rights = model.rights
    model_location = f"{model.__name__} in messages/{model.family}.py"
    if rights is None:
        raise Misconfigured(f"{model_location} does not say who may send it. Set `rights = allow(…)`.")
    if rights.required_roles.keys() != model.acted_by.keys():
        raise Misconfigured(f"`rights` and `acted_by` of {model_location} must name the same fields.")
    if unknown := set(rights.required_roles.values()) - _CHECK_BY_REQUIRED_ROLE.keys():
        raise Misconfigured(f"`rights` of {model_location} names an unknown standing: {', '.join(sorted(unknown))}.")
    if rights.never_own is not None and f"{rights.never_own}_id" not in model.model_fields:
        raise Misconfigured(f"`never_own` of {model_location} needs the field {rights.never_own}_id.")
