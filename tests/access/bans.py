"""Check that a ban follows the person: a barred person has no access, or is in a task that is open or was decided since."""

from tests.access.cast import Account
from tests.access.credentials import Credential
from tests.access.story import Story, Subjects

ACCESS_TASKS = "access-to-verify"


def list_bans(story: Story, account: Account) -> set[Account | Credential]:
    """Return the user's accounts that an administrator has barred, and the user's credentials that are under a sanction."""
    own_accounts = [one for one in story.cast.list_own_accounts(account) if one.exists]
    barred = {one for one in own_accounts if _is_barred_by_administrator(story, one)}
    return barred | {
        credential for one in own_accounts for credential in one.list_credentials() if credential.is_sanctioned
    }


def _is_barred_by_administrator(story: Story, account: Account) -> bool:
    state = account.standing.value.state
    if state == "deactivated":
        return story.site.today < account.standing.suspended_until
    return state != "active"


async def check_bans(story: Story, subjects: Subjects) -> list[str]:
    """A barred user's active account needs a task. An active account whose user was never in doubt must have none."""
    for account in story.cast.accounts:
        account.verified_bans &= list_bans(story, account)  # A ban that returns is a new one.
    names = {subject.name for subject in subjects}
    accounts = [account for account in story.cast.accounts if account.name in names and account.is_active]
    listed_ids = await story.site.list_tasks(ACCESS_TASKS) if accounts else set()
    problems = []
    for account in accounts:
        bans = list_bans(story, account)
        if account.account_id not in listed_ids:
            missed = [_describe(ban) for ban in bans - account.verified_bans if _is_plain(ban)]
            problems += [f"{account} has access and no task, although {text}." for text in sorted(missed)]
        elif not bans and not _has_doubtful_number(story, account):
            problems.append(f"{account} is wrongly in the tasks '{ACCESS_TASKS}'.")
    return problems


def _is_plain(ban: Account | Credential) -> bool:
    return isinstance(ban, Account) or ban.is_plainly_sanctioned


def _describe(ban: Account | Credential) -> str:
    return f"{ban} is barred" if isinstance(ban, Account) else f"the number {ban.number} is under a sanction"


def _has_doubtful_number(story: Story, account: Account) -> bool:
    """Return whether a sanction was ever reported for the user, or for the digits of one of the user's numbers."""
    own_accounts = story.cast.list_own_accounts(account)
    own_numbers = {credential.digits for one in own_accounts for credential in one.list_credentials()}
    own_numbers |= {credential.digits for one in own_accounts for credential in one.corrected_credentials}
    everyones = (
        credential
        for one in story.cast.accounts
        for credential in (*one.list_credentials(), *one.corrected_credentials)
    )
    return any(credential.was_ever_sanctioned and credential.digits in own_numbers for credential in everyones)
