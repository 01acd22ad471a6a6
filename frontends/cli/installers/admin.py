"""`pmp admin`: approve a site's first administrator, for whom nobody in the portal could do it (rule 10).

An administrator's registration needs two steps: the program manager authorizes it, and another administrator approves it.
This command sends both messages through RabbitMQ, as the portal would.
"""

from typing import Annotated

from cyclopts import App, Parameter
from pydantic import ValidationError

from frontends.cli.app import (
    EXIT_FAILURE,
    EXIT_OK,
    AsJson,
    ReasonOption,
    WrongUse,
    load_site_settings,
    require_broker_url,
)
from frontends.cli.bulk_actions import build_decision
from frontends.cli.output import print_json, print_wrapped
from frontends.cli.replies import print_reply
from frontends.command_support.files import APP_ID
from handlers.program.roles import load_roles
from messages.approval import ApprovalAdminAuthorised, ApprovalAdministratorDecided
from messages.errors import Permanent
from messages.list import ListedRegistration, ListPage, ListRequested
from messages.message import Message, normalize_address
from workers.client import Publisher
from workers.history_client import NotAnswered, ask_privately
from workers.settings import Settings

app = App(name="admin", help="Approve the first administrator's registration.")


@app.command
async def approve(
    address: Annotated[
        str, Parameter(help="The verified email address of a person who registered with the Admin role.")
    ],
    /,
    *,
    why: ReasonOption,
    by: Annotated[
        str,
        Parameter(
            name="--as",
            help="The approving administrator. Default: the first address in "
            "PMP_ADMINISTRATORS other than the applicant's.",
        ),
    ] = "",
    json: AsJson = False,
) -> int:
    """Authorize and approve a registration for the Admin role. Your name and reason are recorded.

    Exit code 1: the registration was not found, or the approval was rejected.
    """
    settings = load_site_settings()
    build_decision(settings, why)  # This raises an error if the reason is empty.
    approver = by or _choose_approver(settings, address)
    if not approver:
        raise WrongUse(
            "Administrators cannot approve their own registration. Add another email address to PMP_ADMINISTRATORS."
        )
    try:
        async with Publisher(require_broker_url(settings), app_id=APP_ID) as publisher:
            registration = await _find_registration(publisher, settings, address, approver)
            reason = f"{why} (pmp admin approve, by {settings.operator})"
            await _send_all(publisher, _build_approval_messages(registration, settings, approver, reason))
    except ValidationError:
        raise WrongUse("ADDRESS and --as must be email addresses, and --why must be a short reason.") from None
    except NotAnswered as refused:  # The workers did not accept one of the messages.
        if json:
            print_json(refused.answer.model_dump(mode="json", exclude_none=True))
        else:
            print_reply("Approval", refused.answer)
        return EXIT_FAILURE
    if json:
        print_json({"status": "accepted", "account_id": registration.registration_id})
    else:
        print_wrapped(f"{registration.email} is now an administrator and can sign in.")
    return EXIT_OK


def _choose_approver(settings: Settings, applicant_address: str) -> str:
    """Return the first administrator in the settings who is not the applicant, or an empty string."""
    for administrator in settings.administrators:
        if normalize_address(administrator) != normalize_address(applicant_address):
            return administrator
    return ""


async def _send_all(publisher: Publisher, messages: list[Message]) -> None:
    for message in messages:
        if (answer := await publisher.ask(message)).status != "accepted":
            raise NotAnswered(answer)


async def _find_registration(
    publisher: Publisher, settings: Settings, address: str, approver: str
) -> ListedRegistration:
    """Return the open registration of an address, if it is ready to become an administrator's account."""
    # This sends a ``ListRequested`` with the keywords as its fields, and decrypts the reply into a ``ListPage``.
    page = await ask_privately(
        publisher,
        ListRequested,
        ListPage,
        list="registrations",
        administrator=approver,
        state="pending",
        search=address,
    )
    for item in page.items:
        if isinstance(item, ListedRegistration) and normalize_address(item.email) == normalize_address(address):
            if not load_roles(settings.roles_file).named(item.role).is_admin:
                raise Permanent(
                    f"This registration is for the role {item.role}. An administrator must review it in the portal."
                )
            if item.verified_at is None:
                raise Permanent(
                    "The email address has not been verified yet. Open the link in the verification email first."
                )
            return item
    raise Permanent("There is no pending registration for this email address. Register with the Admin role first.")


def _build_approval_messages(
    registration: ListedRegistration, settings: Settings, approver: str, reason: str
) -> list[Message]:
    approval = ApprovalAdministratorDecided(
        registration_id=registration.registration_id,
        administrator=approver,
        decision="approve",
        reason=reason,
        # The approval is rejected if the applicant has changed the form since it was read.
        form_version=registration.form_version,
    )
    # ``needs`` lists what the registration still lacks. "not_authorised" is the program manager's authorization.
    unmet_requirements = {requirement.code for requirement in registration.needs}
    if "not_authorised" not in unmet_requirements:
        return [approval]
    manager = settings.programme_manager or approver
    return [ApprovalAdminAuthorised(registration_id=registration.registration_id, programme_manager=manager), approval]
