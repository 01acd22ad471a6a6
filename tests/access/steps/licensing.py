"""The licensing office reports on credentials, by message and by list (rule 21)."""

from datetime import date, timedelta

from messages.account import AccountRenewalRecorded
from messages.credential import CredentialChanged, CredentialRosterReceived
from messages.import_ import ImportLicenses, ImportLicensesFinished
from tests.access.cast import Account
from tests.access.credentials import AccountsCredential, Credential, Statement
from tests.access.steps.step import step
from tests.access.story import Story
from tests.simulation.story.script import CHIEF

_DAY = timedelta(days=1)


def _has_credentials(story: Story, account: Account) -> bool:
    return bool(account.credentials) and (account.exists or account.is_applicant)


def _has_csp(story: Story, account: Account) -> bool:
    return _has_credentials(story, account) and "csp" in account.credentials


def _find_same_numbers(story: Story, kind: str, number: str) -> set[Credential]:
    licensees = (one for one in story.cast.accounts if kind in one.credentials)
    holders = {one for one in licensees if one.credentials[kind].value.number == number}
    story.subjects |= holders
    return {holder.credentials[kind].value for holder in holders}


def _choose_open_end(status: str) -> date | None:
    """An active credential that never expires must say so."""
    return date.max if status == "active" else None


@step(CredentialChanged, when=_has_credentials, weight=6)
async def report_credential(story: Story, account: Account) -> None:
    site = story.site
    kind = story.choose(*account.credentials)
    credential = account.credentials[kind].value
    status = story.choose("active", "active", "revoked", "suspended", "lapsed")
    valid_days = story.choose(None, 3, 400) if status == "active" else None
    expires_on = site.today + valid_days * _DAY if valid_days else _choose_open_end(status)
    account_id, number = story.choose(
        (None, credential.number), (account.account_id, credential.number), (account.account_id, None)
    )
    if (
        account_id is None
        and status != "active"
        and kind == "license"
        and len(_find_same_numbers(story, kind, number)) > 1
    ):
        account_id = account.account_id  # The end of a shared license suspends nobody unless it names the account.
    fields = {
        "account_id": account_id,
        "number": number,
        "expires_on": expires_on,
        "as_of": story.maybe(site.clock.now),
    }
    if account_id:
        # A sanction counts even if its holder is still an applicant.
        subjects = {AccountsCredential(account.credentials[kind], credential if number else None, status != "active")}
    else:
        subjects = _find_same_numbers(story, kind, number)
    statement = Statement(
        "message", status, expires_on and expires_on - _DAY, fields["as_of"],
        names_account=account_id is not None, is_ambiguous=len(subjects) > 1,
    )  # fmt: skip
    named = ", ".join(name for name, value in fields.items() if value)
    duration = f" for {valid_days} days" if valid_days else ""
    await story.send(
        f"The licensing system says that {account}'s {kind} is {status}{duration} (with {named}).",
        site.write(CredentialChanged, credential=kind, status=status, **fields),
        dict.fromkeys(subjects, statement),
    )


def _list_first_numbers(story: Story, account: Account) -> list[str]:
    """Return the kinds of which the account still has the number on its form. Shared license numbers are left alone."""
    has_own_license = account not in (story.cast.ben, story.cast.gus) and not story.cast.list_namesakes(account)
    kinds = ("csp", "license") if has_own_license else ("csp",)
    first_kinds = [
        kind for kind in kinds if kind in account.credentials and account.credentials[kind].received_at is None
    ]
    return first_kinds if account.is_open else []


@step(CredentialChanged, when=_list_first_numbers, weight=3)
async def issue_number(story: Story, account: Account) -> None:
    """The user gets a new CSP number, or renews a second license."""
    kind = story.choose(*_list_first_numbers(story, account))
    credential = Credential(f"{'CSP' if kind == 'csp' else 'RN'}.{8000 + story.new_number()}")
    as_of = story.maybe(story.site.clock.now)
    fields = {"account_id": account.account_id, "number": credential.number, "as_of": as_of}
    subject = AccountsCredential(account.credentials[kind], credential, counts_while_waiting=False)
    account.other_credentials.append((kind, account.credentials[kind].value))
    await story.send(
        f"The licensing system reports {account}'s other {kind} {credential.number}{' (with as_of)' if as_of else ''}.",
        story.site.write(CredentialChanged, credential=kind, status="active", **fields),
        {subject: Statement("message", "active", as_of=as_of, names_account=True)},
        then=lambda: account.other_credentials.append((kind, credential)),
    )


@step(CredentialChanged, when=lambda _, account: account.exists and account.other_credentials, weight=5)
async def report_other_number(story: Story, account: Account) -> None:
    await _report_by_number(story, account, *story.choose(*account.other_credentials))


@step(CredentialChanged, when=lambda _, account: account.exists and "license" in account.credentials, weight=2)
async def report_other_spelling(story: Story, account: Account) -> None:
    """The board writes the number with more leading zeros than the user did."""
    number = account.credentials["license"].value.number
    zeros = "0" * (story.new_number() % 20 + 2)
    spelling = number.replace(".", f".{zeros}") if "." in number else zeros + number
    reported = (credential for other in story.cast.accounts for _, credential in other.other_credentials)
    credential = next((credential for credential in reported if credential.number == spelling), Credential(spelling))
    account.other_credentials.append(("license", credential))
    await _report_by_number(story, account, "license", credential)


async def _report_by_number(story: Story, account: Account, kind: str, credential: Credential) -> None:
    status = story.choose("revoked", "suspended", "active", "lapsed")
    end = _choose_open_end(status)
    await story.send(
        f"The licensing system says that {account}'s {kind} {credential.number} is {status} (without the account).",
        story.site.write(CredentialChanged, credential=kind, status=status, number=credential.number, expires_on=end),
        {credential: Statement("message", status, end and end - _DAY)},
    )


def _choose_row(story: Story, *statuses: str | None) -> tuple[str | None, date | None, str]:
    status = story.choose("active", "active", "active", "revoked", "lapsed", "active_in_renewal", *statuses)
    days = story.choose(400, 3, -3, None, None)
    expires_on = story.site.today + days * _DAY if days else None
    expiration = f"expires {expires_on:%b %d, %Y}" if expires_on else "no expiration date"
    return status, expires_on, f"{status or 'no status'}, {expiration}"


def _write_row(account: Account, status: str | None, expires_on: date | None) -> dict[str, object]:
    row = {"csp_number": account.credentials["csp"].value.number, "name": f"{account.name} Example"}
    return row | {name: value for name, value in {"status": status, "expires_on": expires_on}.items() if value}


@step(CredentialRosterReceived, when=_has_csp, weight=2)
async def send_license_list(story: Story, account: Account) -> None:
    status, expires_on, text = _choose_row(story, None)
    now = story.site.clock.now
    message = story.site.write(CredentialRosterReceived, as_of=now, holders=(_write_row(account, status, expires_on),))
    decisions = {account.credentials["csp"].value: Statement("list", status, expires_on, now)}
    await story.send(f"The licensing system's list has {account}: {text}.", message, decisions)


@step(ImportLicenses, ImportLicensesFinished, when=_has_csp, weight=2)
async def import_license_list(story: Story, account: Account) -> None:
    await load_license_list(story, account, *_choose_row(story))


async def load_license_list(story: Story, account: Account, status: str, expires_on: date | None, text: str) -> None:
    now = story.site.clock.now
    source, as_of = story.choose(("list", now), ("list", now), ("undated list", None))
    message = story.site.write(ImportLicenses, rows=(_write_row(account, status, expires_on) | {"as_of": as_of},))
    decisions = {account.credentials["csp"].value: Statement(source, status, expires_on, as_of)}
    await story.send(f"An imported {source} has {account}: {text}.", message, decisions)
    await story.send("", story.site.write(ImportLicensesFinished), is_prompt=True)


def _can_renew(story: Story, account: Account) -> bool:
    if not (account.is_open and _has_csp(story, account)):
        return False
    csp = account.credentials["csp"].value
    never_expires = csp.last_valid_on is not None and csp.last_valid_on.year == date.max.year
    return not never_expires and csp.assess(story.site.today) != "sanctioned"


@step(AccountRenewalRecorded, when=_can_renew)
async def record_renewal(story: Story, account: Account) -> None:
    expires_on = story.site.today + story.choose(400, 3) * _DAY
    expires_on = max(expires_on, account.credentials["csp"].value.last_valid_on or date.min)  # It cannot be shortened.
    fields = {"account_id": account.account_id, "administrator": CHIEF, "reason": "We saw the certificate."}
    subject = AccountsCredential(account.credentials["csp"], named=None, counts_while_waiting=False)
    await story.send(
        f"An administrator records that {account}'s csp is renewed until {expires_on:%b %d, %Y}.",
        story.site.write(AccountRenewalRecorded, expires_on=expires_on, **fields),
        {subject: Statement("administrator", "active", expires_on)},
    )
