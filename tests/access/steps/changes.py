"""Changes to an account that need an administrator's approval (rule 125). An account has one such request at a time."""

from messages.account import (
    AccountChangeDecided,
    AccountChangeWithdrawn,
    AccountCorrected,
    AccountDeaNumberRequested,
    AccountEmailChangeConfirmed,
    AccountEmailChangeStarted,
    AccountRoleRequested,
)
from tests.access.cast import ROLES, Account, ChangeRequest
from tests.access.credentials import Credential, Replacement
from tests.access.steps.sign_in import make_address
from tests.access.steps.step import step
from tests.access.story import Story
from tests.simulation.story.cast import with_check
from tests.simulation.story.script import CHIEF, DEPUTY


def _can_request_role(story: Story, account: Account) -> bool:
    has_supervisor = any(supervisor.is_active for supervisor in account.list_supervisors("asked", "approved"))
    return account.is_active and (has_supervisor or account.work != "delegate")


@step(AccountRoleRequested, when=_can_request_role, weight=2)
async def request_role(story: Story, account: Account) -> None:
    role = story.choose(*ROLES[account.role.value].alternatives)
    request = ChangeRequest(f"C{story.new_number()}", f"role {role}", {account.role: role})
    fields = {"account_id": account.account_id, "change_id": request.change_id}
    message = story.site.write(AccountRoleRequested, **fields, role=role, applicant=account.write_form(role))
    await story.send(f"{account} requests the {request.text}.", message, {account.change: request})


def _prescribes(story: Story, account: Account) -> bool:
    return account.is_active and "dea" in ROLES[account.role.value].credentials


@step(AccountDeaNumberRequested, when=_prescribes)
async def request_dea_number(story: Story, account: Account) -> None:
    number = with_check("BE", story.new_number())
    request = ChangeRequest(f"C{story.new_number()}", "additional DEA number", {}, dea_number=number)
    fields = {"account_id": account.account_id, "change_id": request.change_id}
    message = story.site.write(AccountDeaNumberRequested, **fields, dea_number=number)
    await story.send(f"{account} requests an {request.text}.", message, {account.change: request})


@step(AccountEmailChangeStarted, AccountEmailChangeConfirmed, when=lambda _, account: account.is_open)
async def start_address_change(story: Story, account: Account) -> None:
    site, address = story.site, make_address(story, account)
    decisions = {account.address: address, account.requested_address: None}
    request = ChangeRequest(f"C{story.new_number()}", f"address {address}", decisions)
    fields = {"account_id": account.account_id, "administrator": CHIEF, "reason": "We called back."}
    message = site.write(AccountEmailChangeStarted, **fields, change_id=request.change_id, new_email=address)
    text = f"An administrator starts to move {account} to {address}, and its link is opened."
    letter = await story.send(text, message, {account.change: request}, is_prompt=True)
    account.requested_address.reaffirm(letter.receipt)
    change_id, token = await site.wait_for_link(address, "confirm-address")
    await story.send("", site.write(AccountEmailChangeConfirmed, change_id=change_id, token=token), is_prompt=True)


@step(AccountCorrected, when=lambda _, account: account.is_open and "license" in account.credentials)
async def correct_license(story: Story, account: Account) -> None:
    credential = Credential(f"0456{story.new_number():02}")
    fields = {"account_id": account.account_id, "administrator": CHIEF, "reason": "A typo."}
    message = story.site.write(AccountCorrected, **fields, license_number=credential.number)
    letter = await story.send(f"An administrator corrects {account}'s license number.", message, is_prompt=True)
    if "change_id" in letter.result:
        account.corrected_credentials.append(account.credentials["license"].value)
        account.credentials["license"].mention_no = letter.receipt.no
        decisions = {account.credentials["license"]: credential}
        account.change.decide(ChangeRequest(letter.result["change_id"], "license number", decisions), letter.receipt)


def _can_be_approved(story: Story, account: Account) -> bool:
    request = account.change.value
    is_correction = request is not None and request.text == "license number"
    if is_correction and account.credentials["license"].value is not account.corrected_credentials[-1]:
        return False  # Rule 125: The number has changed since the correction was started.
    return request is not None and not (
        account.role in request.decisions and story.cast.list_missing_approvals(account)
    )


@step(AccountChangeDecided, when=_can_be_approved, weight=8)
async def approve_change(story: Story, account: Account) -> None:
    request = account.change.value
    replacements = {
        Replacement(credential): None
        for kind, credential in account.credentials.items()
        if credential in request.decisions or (kind == "dea" and request.dea_number)
    }
    fields = {"account_id": account.account_id, "administrator": DEPUTY, "change_id": request.change_id}
    await story.send(
        f"An administrator approves {account}'s {request.text}.",
        story.site.write(AccountChangeDecided, **fields, decision="approve"),
        {**replacements, **request.decisions, account.change: None},
        then=lambda: _apply_consequences(story, account, request),
    )


def _apply_consequences(story: Story, account: Account, request: ChangeRequest) -> None:
    if request.dea_number:
        _add_dea_number(story, account, request.dea_number)
    if request.text == "license number":
        account.corrected_credentials += [one for kind, one in account.other_credentials if kind == "license"]
        account.other_credentials = [(kind, one) for kind, one in account.other_credentials if kind != "license"]
    if account.role not in request.decisions:
        return
    if account.work == "officer" and account.report:
        account.report.has_ended = True
    if account.work != "supervisor" or not account.roles_file.allows_delegates:
        for delegate in story.cast.accounts:
            if account in delegate.links:
                delegate.links[account].value = "none"


def _add_dea_number(story: Story, account: Account, number: str) -> None:
    """The number replaces a main one that is not valid. That ends a lapse, but not a sanction."""
    main = account.credentials["dea"]
    validity = main.value.assess(story.site.today)
    other = Credential(number, unreported="unconfirmed" if validity == "sanctioned" else "valid")
    if validity in ("expired", "sanctioned"):
        main.value, other = other, main.value
    account.other_credentials.append(("dea", other))


def _can_be_withdrawn(story: Story, account: Account) -> bool:
    return account.change.value is not None and account.change.value.text != "license number"


@step(AccountChangeWithdrawn, when=_can_be_withdrawn)
async def withdraw_change(story: Story, account: Account) -> None:
    request = account.change.value
    message = story.site.write(AccountChangeWithdrawn, account_id=account.account_id, change_id=request.change_id)
    await story.send(f"{account} withdraws the request for the {request.text}.", message, {account.change: None})
