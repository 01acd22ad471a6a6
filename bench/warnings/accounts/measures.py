"""Compare what users and administrators saw with what the story says about them."""

from collections import Counter, defaultdict
from collections.abc import Mapping
from datetime import date
from typing import Any

from bench.warnings.accounts.story import (
    ADMINISTRATORS,
    BUSY_DAYS,
    FULL_DAYS,
    GO_LIVE,
    LAST_DAY,
    UNUSED_DAYS,
    Story,
)
from bench.warnings.notifications.measures import Measure
from bench.warnings.notifications.script import Transcript
from bench.warnings.story import TODAY

_PASSWORD_DAYS = 90
_LAST_DAYS = 3
_ROSTER_REMINDERS_MAX = 3
_TOP_PRESCRIBERS = 5
_DAILY_EMAIL_WORDS_MAX = 600

_Log = Mapping[str, Any]


def measure(story: Story, transcript: Transcript) -> list[Measure]:
    seen = {occasion: transcript.results[step] for occasion, step in story.readings.items()}
    log = seen["mail"]
    launches = [is_opened for step in story.launches for is_opened in transcript.results[step]]
    return [
        *_measure_suspensions(story, seen),
        *_measure_unlisted_accounts(story, seen["unlisted"]),
        _count("password resets that did not arrive", "0", [not has_arrived for _, has_arrived in log["resets"]]),
        _measure_password_warnings(log),
        _count("EHR users who need a password to accept new terms", "0", [not is_opened for is_opened in launches]),
        _measure_top_prescribers(story, seen["dashboard"]["sections"]),
        _measure_ticket_emails(log),
        _measure_daily_emails(log),
        _measure_roster_reminders(log),
        *_measure_absent_supervisors(story, seen["absent supervisors"]),
        *_measure_unused_accounts(story, seen["unused"] or []),
    ]


def describe_volume(log: _Log, quota: int) -> str:
    emails_by_day = log["emails_by_day"]
    rosters_by_day = Counter(day for day, template, *_ in log["notices"] if template == "delegate.roster_due")
    return (
        f"Under a daily quota of {quota:,}, {sum(emails_by_day.values()):,} emails were sent. The most on one day were "
        f"{max(emails_by_day.values()):,} emails, and {max(rosters_by_day.values(), default=0):,} reminders to supervisors."
    )


def _count(title: str, target: str, cases: list[bool]) -> Measure:
    counted = Measure(title, target)
    counted.add("all", sum(cases), len(cases))
    return counted


def _to_day(text: str) -> int:
    return (date.fromisoformat(text) - TODAY).days


def _measure_suspensions(story: Story, seen: Mapping[str, Any]) -> list[Measure]:
    suspended_early = {row["account_id"] for row in seen["old list"]}
    suspended_late = {row["account_id"] for row in seen["current list"]}
    suspended_ever = suspended_early | suspended_late
    renewed = [user.account_id in suspended_ever for user in story.prescribers if user.renews_registration]
    lapsed = [user.account_id in suspended_late for user in story.prescribers if not user.renews_registration]
    return [
        _count("prescribers who renewed, but are suspended", "0", renewed),
        _count("prescribers who did not renew, and are suspended by the current list", "all", lapsed),
    ]


def _measure_unlisted_accounts(story: Story, sections: list[dict[str, Any]]) -> list[Measure]:
    tasks = {row["reference"] for section in sections for row in section["rows"]}
    unlisted_ids = story.unlisted_ids
    others = [user.account_id in tasks for user in story.users if user.account_id not in unlisted_ids]
    return [
        _count(
            "accounts that the license lists lack, and that are a task", "all", [one in tasks for one in unlisted_ids]
        ),
        _count("other accounts that are such a task", "0", others),
    ]


def _measure_password_warnings(log: _Log) -> Measure:
    """Examine each password that was kept until it expired, if its last three days were played.

    Only a warning on one of those days counts, so skipping the earlier days does not make the target easier.
    """
    warning_days = defaultdict(set)
    for day, template, address, _ in log["notices"]:
        if template == "account.password_expiring":
            warning_days[address].add(_to_day(day))
    change_days = defaultdict(list)
    for day, address in log["passwords"]:
        change_days[address].append(_to_day(day))
    cases = []
    for address, days in change_days.items():
        for set_day, replaced_day in zip(days, [*days[1:], LAST_DAY], strict=True):
            expiry_day = set_day + _PASSWORD_DAYS
            last_days = set(range(expiry_day - _LAST_DAYS, expiry_day))
            if replaced_day >= expiry_day and last_days <= FULL_DAYS:
                cases.append(last_days.isdisjoint(warning_days[address]))
    return _count("users whose password expired without any warning", "0", cases)


def _measure_top_prescribers(story: Story, sections: list[dict[str, Any]]) -> Measure:
    """Compare the totals, because prescribers with equal totals may be shown in either order."""
    totals = story.unsearched_prescriptions
    shown_totals: Counter[int] = Counter()
    for section in sections:
        for row in section["rows"][:_TOP_PRESCRIBERS]:
            total = totals.get(row.get("reference"))
            # None of these prescribers' prescriptions has a search, so the row must count them all.
            if total and row["text"].startswith(f"{total:,} prescription"):
                shown_totals[total] += 1
    top_totals = Counter(total for _, total in totals.most_common(_TOP_PRESCRIBERS))
    counted = Measure("top prescribers without a matching search on the Dashboard, with their totals", "all")
    counted.add("all", (top_totals & shown_totals).total(), top_totals.total())
    return counted


def _measure_ticket_emails(log: _Log) -> Measure:
    categories = [
        category
        for _, template, address, category in log["notices"]
        if address == ADMINISTRATORS[0] and template.startswith("ticket.")
    ]
    is_routine = [category not in ("Critical", "High") for category in categories]
    return _count("ticket emails to one administrator that are about medium or low tickets", "0", is_routine)


def _measure_daily_emails(log: _Log) -> Measure:
    is_too_long = [words > _DAILY_EMAIL_WORDS_MAX for words in log["daily_email_words"]]
    return _count(
        f"daily emails to administrators that have more than {_DAILY_EMAIL_WORDS_MAX} words", "0", is_too_long
    )


def _measure_roster_reminders(log: _Log) -> Measure:
    confirming = {address for _, address in log["confirmations"]}
    reminders = Counter(address for _, template, address, _ in log["notices"] if template == "delegate.roster_due")
    cases = [count > _ROSTER_REMINDERS_MAX for address, count in reminders.items() if address not in confirming]
    return _count("supervisors who never confirm, and get more than three reminders", "0", cases)


def _measure_absent_supervisors(story: Story, sections: list[dict[str, Any]]) -> list[Measure]:
    """Leave out those who left late, because the skipped days hide when they last used the system."""
    tasks = {row["reference"] for section in sections for row in section["rows"]}
    working = story.find_working(BUSY_DAYS[0])
    working_ids = {user.account_id for user in working}
    supervisors = {user.supervisor.account_id: user.supervisor for user in working if user.supervisor}.values()
    absent = [user for user in supervisors if user.channel == "none" or user.leaves_after_days < UNUSED_DAYS]
    present = [user for user in supervisors if user.account_id in working_ids]
    return [
        _count(
            "absent supervisors whose delegates search, and who are a task",
            "all",
            [user.account_id in tasks for user in absent],
        ),
        _count("working supervisors who are such a task", "0", [user.account_id in tasks for user in present]),
    ]


def _measure_unused_accounts(story: Story, rows: list[dict[str, Any]]) -> list[Measure]:
    found_ids = {row["account_id"] for row in rows}
    gone = [
        user
        for user in story.users
        if user.channel == "none" or GO_LIVE + user.leaves_after_days < LAST_DAY - UNUSED_DAYS
    ]
    working = story.find_working(BUSY_DAYS[0])
    return [
        _count("unused accounts that the filter finds", "all", [user.account_id in found_ids for user in gone]),
        _count("working users whom the filter finds", "0", [user.account_id in found_ids for user in working]),
    ]
