"""`pmp admin`: open the account of a site's first administrator, who has nobody to approve it in a portal (rule 10)."""

from __future__ import annotations

from typing import Annotated

from cyclopts import App, Parameter
from pydantic import ValidationError

from handlers.program.roles import load_roles
from messages.approval import ApprovalAdminAuthorised, ApprovalAdministratorDecided
from messages.errors import Permanent
from messages.list import ListedRegistration, ListPage, ListRequested
from messages.message import Message, normalise_address
from workers.cli.app import AT_FAULT, GOOD, AsJson, Why, WrongUse, broker_url, decision, site_settings
from workers.cli.output import print_json, say_folded
from workers.cli.program_staff.submissions import show_answer
from workers.client import Publisher
from workers.command_support.files import APP_ID
from workers.history_client import NotAnswered, ask_privately
from workers.settings import Settings

app = App(name="admin", help="Approve the first administrator's registration.")


@app.command
async def approve(
    address: Annotated[str, Parameter(help="The e-mail address of someone who registered as Admin and confirmed it.")],
    /,
    *,
    why: Why,
    by: Annotated[
        str,
        Parameter(
            name="--as", help="The administrator who decides. Default: the first other one in PMP_ADMINISTRATORS."
        ),
    ] = "",
    json: AsJson = False,
) -> int:
    """Authorize and approve a registration as Admin. This is recorded, with your name and reason.

    Exit code 1: there is no such registration, or it was refused.
    """
    settings = site_settings()
    decision(settings, why)
    by = by or next(
        (one for one in settings.administrators if normalise_address(one) != normalise_address(address)), ""
    )
    if not by:
        raise WrongUse("Nobody approves their own registration. Add another address to PMP_ADMINISTRATORS.")
    try:
        async with Publisher(broker_url(settings), app_id=APP_ID) as publisher:
            registration = await _registration(publisher, settings, address, by)
            reason = f"{why} (pmp admin approve, by {settings.operator})"
            await _send(publisher, _approvals(registration, settings, by, reason))
    except ValidationError:
        raise WrongUse("ADDRESS and --as need e-mail addresses, and --why a short reason.") from None
    except NotAnswered as refused:
        if json:
            print_json(refused.answer.model_dump(mode="json", exclude_none=True))
        else:
            show_answer("Approval", refused.answer)
        return AT_FAULT
    if json:
        print_json({"status": "accepted", "account_id": registration.registration_id})
    else:
        say_folded(f"{registration.email} is an administrator now, and can sign in.")
    return GOOD


async def _send(publisher: Publisher, messages: list[Message]) -> None:
    for message in messages:
        if (answer := await publisher.ask(message)).status != "accepted":
            raise NotAnswered(answer)


async def _registration(publisher: Publisher, settings: Settings, address: str, by: str) -> ListedRegistration:
    """Return the open registration of an address, if it is ready to become an administrator's account."""
    page = await ask_privately(
        publisher, ListRequested, ListPage, list="registrations", administrator=by, state="pending", search=address
    )
    for one in page.items:
        if isinstance(one, ListedRegistration) and normalise_address(one.email) == normalise_address(address):
            if not load_roles(settings.roles_file).named(one.role).is_admin:
                raise Permanent(
                    f"This registration is for the role {one.role}. An administrator decides it in the portal."
                )
            if one.verified_at is None:
                raise Permanent("The address is not confirmed yet. Open the link in the e-mail first.")
            return one
    raise Permanent("This address has no open registration. Register with the role Admin first.")


def _approvals(registration: ListedRegistration, settings: Settings, by: str, reason: str) -> list[Message]:
    approval = ApprovalAdministratorDecided(
        registration_id=registration.registration_id,
        administrator=by,
        decision="approve",
        reason=reason,
        form_version=registration.form_version,
    )
    if all(need.code != "not_authorised" for need in registration.needs):
        return [approval]
    manager = settings.programme_manager or by
    return [ApprovalAdminAuthorised(registration_id=registration.registration_id, programme_manager=manager), approval]
