"""An agency sends rosters, its officers work on cases, and users get patient reports (rules 8, 24 and 94 to 99)."""

from messages.approval import ApprovalAgencyListReceived, ApprovalTrainingCompleted
from messages.history import HistoryReportCollected, HistoryRequestDecided, HistoryRequested
from messages.review import ReviewCaseClosed, ReviewCaseOpened
from tests.access.cast import AGENCY, CASE_NUMBER, PATIENT, Account, Inquiry, Report
from tests.access.checks import write_search
from tests.access.steps.step import step
from tests.access.story import Story
from tests.access.values import Roster
from tests.simulation.story.cast import POLICE
from tests.simulation.story.script import CHIEF


def _is_active_officer(account: Account) -> bool:
    return account.work == "officer" and account.is_active


@step(ApprovalAgencyListReceived, when=lambda _, account: account.work == "officer", weight=4)
async def send_roster(story: Story, account: Account) -> None:
    officers = [one for one in story.cast.accounts if one.work == "officer"]
    story.subjects |= set(officers)
    entries = [story.choose(one.address.value, one.address.value, one.addresses[0], None) for one in officers]
    addresses = list(filter(None, entries))
    message = story.site.write(
        ApprovalAgencyListReceived, agency=AGENCY, official_name="Chris Example", official_title="Commissioner",
        sent_on=story.site.today, administrator=CHIEF,
        persons=tuple({"name": "", "email": address} for address in addresses),
    )  # fmt: skip
    roster = Roster(story.site.today, frozenset(addresses))
    await story.send(
        f"The agency's roster has {', '.join(addresses) or 'nobody'}.", message, {story.cast.roster: roster}
    )


def _needs_training(story: Story, account: Account) -> bool:
    return account.work == "officer" and (account.is_applicant or account.exists) and not account.is_trained.value


@step(ApprovalTrainingCompleted, when=_needs_training, weight=3)
async def train(story: Story, account: Account) -> None:
    fields = {"registration_id": account.account_id, "administrator": CHIEF, "trained_on": story.site.today}
    message = story.site.write(ApprovalTrainingCompleted, **fields)
    await story.send(f"{account} completes the training.", message, {account.is_trained: True})


@step(ReviewCaseOpened, when=lambda _, account: _is_active_officer(account) and not account.has_case.value, weight=6)
async def open_case(story: Story, account: Account) -> None:
    message = story.site.write(ReviewCaseOpened, account_id=account.account_id, case_number=CASE_NUMBER)
    await story.send(f"{account} opens the case.", message, {account.has_case: True})


@step(ReviewCaseClosed, when=lambda _, account: _is_active_officer(account) and account.has_case.value, weight=2)
async def close_case(story: Story, account: Account) -> None:
    message = story.site.write(ReviewCaseClosed, account_id=account.account_id, case_number=CASE_NUMBER)
    await story.send(f"{account} closes the case.", message, {account.has_case: False})


def _needs_report(story: Story, account: Account) -> bool:
    if account.report and not account.report.has_ended:
        return False
    if account.work == "officer":
        is_eligible = account.is_trained.value and not story.cast.has_left_roster(account)
        return account.is_active and account.has_case.value and is_eligible
    return account.is_active and account.work != "delegate"


@step(HistoryRequested, when=_needs_report, weight=3)
async def get_report(story: Story, account: Account) -> None:
    """A request for patient data is never retried or replayed (rule 111)."""
    site, report = story.site, Report(story.site.new_request_id())
    message = site.write(HistoryRequested, **write_search(account, report.request_id, PATIENT))
    await story.send(f"{account} gets the report {report.request_id}.", message, is_prompt=True)
    if account.role.value == POLICE:
        approval = site.write(
            HistoryRequestDecided, request_id=report.request_id, administrator=CHIEF, decision="approve"
        )
        await story.send("", approval, is_prompt=True)
        collection = site.write(HistoryReportCollected, request_id=report.request_id, requester=account.account_id)
        await story.send("", collection, is_prompt=True)
    account.report = report


def _can_inquire(story: Story, account: Account) -> bool:
    is_investigating = account.role.value == POLICE and account.has_case.value and account.is_trained.value
    return account.is_active and is_investigating and account.inquiry is None


@step(HistoryRequested, when=_can_inquire)
async def leave_request(story: Story, account: Account) -> None:
    site, request_id, is_approved = story.site, story.site.new_request_id(), story.choose(True, False)
    message = site.write(HistoryRequested, **write_search(account, request_id, PATIENT))
    text = f"{account} requests {request_id}" + (", and overlooks its approval." if is_approved else ".")
    await story.send(text, message, is_prompt=True)
    if is_approved:
        approval = site.write(HistoryRequestDecided, request_id=request_id, administrator=CHIEF, decision="approve")
        await story.send("", approval, is_prompt=True)
    account.inquiry = Inquiry(request_id, site.today, is_approved)


def _has_approval(story: Story, account: Account) -> bool:
    return account.role.value == POLICE and account.report is not None and not account.report.has_ended


@step(HistoryRequestDecided, when=_has_approval)
async def take_back_approval(story: Story, account: Account) -> None:
    fields = {"request_id": account.report.request_id, "administrator": CHIEF, "decision": "deny", "takes_back": True}
    text = f"An administrator takes back the approval of {account.report.request_id}."
    await story.send(text, story.site.write(HistoryRequestDecided, **fields), is_prompt=True)
    account.report.has_ended = True
