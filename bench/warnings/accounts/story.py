"""What happens in a state's first two years. Only the eventful days are played."""

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import date, timedelta
from itertools import batched
from random import Random
from typing import Any

from bench.warnings.accounts.population import User
from bench.warnings.notifications.script import Script, Step, to_date, to_timestamp
from bench.warnings.story import TODAY
from tests.helpers.people import PRESCRIBER
from tests.helpers.records import record
from tests.helpers.vendor import PHARMACY, account

GO_LIVE = (date(2027, 3, 1) - TODAY).days
IMPORT_DAY = GO_LIVE - 2
NEW_TERMS_DAY = GO_LIVE + 210
BUSY_DAYS = range(GO_LIVE + 715, GO_LIVE + 720)
"""Everyone who still works uses the system on one of these days. They stand for the use on the days that are skipped."""
EXPIRATION_DAY = (date(2029, 2, 28) - TODAY).days
LAST_DAY = EXPIRATION_DAY + 3
_PASSWORD_PEAK_DAYS = range(GO_LIVE + 87, GO_LIVE + 92)
"""The peak of the password warnings. It begins before the first expiration, so that none piles up on skipped days."""
FULL_DAYS = frozenset(
    (
        *range(IMPORT_DAY, GO_LIVE + 1),  # The first invitations.
        *_PASSWORD_PEAK_DAYS,
        *range(EXPIRATION_DAY, LAST_DAY + 1),
    )
)
"""The days on which all scheduled jobs run."""
_ROSTER_DAYS = (*range(GO_LIVE + 175, GO_LIVE + 330), *range(GO_LIVE + 330, BUSY_DAYS[0], 30))
ADMINISTRATORS = tuple(f"administrator{number}@example.org" for number in range(5))
UNUSED_DAYS = 180

_JOB_HOURS = (7, 8)
_OFFICE_HOURS = (10, 13, 16)
_BATCH_ROWS = 200
_INVITATION_DAYS = 15
_TICKETS_PER_ACCOUNT = 0.03
_TICKET_DAYS = 10
"""The staff need this many days to resolve the tickets that arrive at go-live."""
_PRESCRIPTIONS_PER_ACCOUNT = 0.2
_UNREGISTERED_PER_ACCOUNT = 0.1
_PRESCRIBERS_PER_UNLISTED = 100


@dataclass
class Story:
    """The script of two years, and the steps whose results are measured."""

    users: Sequence[User]
    script: Script
    quota: int
    unsearched_prescriptions: Counter[str] = field(default_factory=Counter)
    """By the prescriber's account ID."""
    launches: list[Step] = field(default_factory=list)
    readings: dict[str, Step] = field(default_factory=dict)
    """The steps in which an administrator reads something, by a name for the occasion."""

    @property
    def prescribers(self) -> list[User]:
        """Return the users who prescribe."""
        return [user for user in self.users if user.role == PRESCRIBER]

    @property
    def unlisted_ids(self) -> set[str]:
        """Return the accounts whose CSP number is mistyped, so that no license list has it."""
        renewing = [user.account_id for user in self.prescribers if user.renews_registration]
        return set(renewing[::_PRESCRIBERS_PER_UNLISTED])

    def find_working(self, day: int) -> list[User]:
        """Return the users who use the system and have not left by this day."""
        return [user for user in self.users if user.channel != "none" and day < GO_LIVE + user.leaves_after_days]


def write_story(users: Sequence[User], quota: int, chance: Random) -> Story:
    settings = {"begins_on": to_date(GO_LIVE).isoformat(), "mails_per_day": quota}
    story = Story(users, Script(settings), quota)
    import_state(story)
    _invite_users(story)
    _add_routine(story.script)
    _import_licenses(story, _PASSWORD_PEAK_DAYS[0] - 1, shows_renewals=False)  # It stands for the weekly lists.
    _add_ticket_backlog(story)
    _add_new_terms(story)
    _add_busy_days(story, chance)
    _add_expiration(story)
    return story


def _import(script: Script, day: int, kind: str, rows: Sequence[Mapping[str, Any]]) -> None:
    for batch in batched(rows, _BATCH_ROWS):
        script.add_message(day, 6, f"import.{kind}", {"rows": batch})


def _import_licenses(story: Story, day: int, *, shows_renewals: bool) -> None:
    as_of = to_timestamp(day, 0).isoformat()
    unlisted_ids = story.unlisted_ids
    listed = [user for user in story.prescribers if user.account_id not in unlisted_ids]
    holders = [(user.csp, " ".join(user.name), user.renews_registration) for user in listed]
    unregistered_count = round(len(story.users) * _UNREGISTERED_PER_ACCOUNT)
    holders += [(f"CSP.{9_000_000 + number}", "Pat Willow", True) for number in range(unregistered_count)]
    rows = []
    for number, name, renews in holders:
        expires_on = to_date(EXPIRATION_DAY + 730 if renews and shows_renewals else EXPIRATION_DAY).isoformat()
        rows.append({"csp_number": number, "name": name, "status": "active", "expires_on": expires_on, "as_of": as_of})
    _import(story.script, day, "licenses", rows)


def import_state(story: Story) -> None:
    script = story.script
    habits = {user.email: _describe_habits(user) for user in story.users if user.channel != "none"}
    script.add(IMPORT_DAY, 0, "set_up", quota=story.quota, administrators=ADMINISTRATORS, habits=habits)
    _import_licenses(story, IMPORT_DAY, shows_renewals=False)
    staff = [account(address.partition("@")[0], "Admin") for address in ADMINISTRATORS]
    _import(script, IMPORT_DAY, "accounts", [*staff, *(user.as_import_row() for user in story.users)])
    links = [
        {"delegate_id": user.account_id, "supervisor_id": user.supervisor.account_id, "linked_on": "2024-05-06"}
        for user in story.users
        if user.supervisor
    ]
    _import(script, IMPORT_DAY, "delegates", links)
    _publish_terms(script, IMPORT_DAY, "2027-02")


def _invite_users(story: Story) -> None:
    """Play the invitations until go-live. The later days would repeat these, so only the passwords are set on them."""
    script = story.script
    per_day = len(story.users) // _INVITATION_DAYS
    script.add_message(IMPORT_DAY, 8, "import.invitations", {"per_day": per_day})
    script.add_message(GO_LIVE, 17, "import.invitations", {"per_day": 0})
    for position, start in enumerate(range(0, len(story.users), per_day)):
        addresses = [user.email for user in story.users[start : start + per_day] if user.channel != "none"]
        if IMPORT_DAY + position > GO_LIVE:
            script.add(IMPORT_DAY + position, _OFFICE_HOURS[0], "set_first_passwords", addresses=addresses)


def _describe_habits(user: User) -> dict[str, Any]:
    return {
        "account_id": user.account_id,
        "leaves_on": to_date(GO_LIVE + user.leaves_after_days).isoformat(),
        "uses_portal": user.channel == "portal",
        "changes_password_days_before": user.changes_password_days_before,
        "confirms_delegates": user.confirms_delegates,
    }


def _publish_terms(script: Script, day: int, version: str) -> None:
    fields = {"version": version, "effective_on": to_date(day).isoformat(), "administrator": ADMINISTRATORS[0]}
    script.add_message(day, 6, "account.terms_published", fields)


def _add_routine(script: Script) -> None:
    for day in FULL_DAYS:
        for hour in _JOB_HOURS:
            script.add(day, hour, "run_due_jobs")
        for position, hour in enumerate(_OFFICE_HOURS):
            script.add(day, hour, "read_mail", share=1 / (len(_OFFICE_HOURS) - position))
    for day in _ROSTER_DAYS:
        script.add(day, _JOB_HOURS[0], "run_job", name="delegate_roster")
        script.add(day, _OFFICE_HOURS[0], "read_mail", share=1)


def _add_ticket_backlog(story: Story) -> None:
    """Open medium tickets and one high ticket on the first day. The high one is resolved last."""
    ticket_count = round(len(story.users) * _TICKETS_PER_ACCOUNT)
    for number, user in enumerate(story.users[: ticket_count + 1]):
        ticket = {"ticket_id": f"T-{number}"}
        request = {
            "category": "medium" if number < ticket_count else "high",
            "requester_name": " ".join(user.name),
            "requester_email": user.email,
            "subject": "I cannot sign in",
            "description": "My old password does not work.",
        }
        story.script.add_message(GO_LIVE, 9, "ticket.opened", ticket | request)
        resolution = {"actor": ADMINISTRATORS[0], "resolution": "Please wait for your invitation."}
        resolved_day = GO_LIVE + 1 + number * _TICKET_DAYS // (ticket_count + 1)
        story.script.add_message(resolved_day, 15, "ticket.resolved", ticket | resolution)
    for day in range(GO_LIVE + 1, GO_LIVE + _INVITATION_DAYS):
        story.script.add(day, 14, "run_job", name="ticket_targets")


def _launch(story: Story, day: int, users: Iterable[User], *, opens_report: bool) -> Step:
    npis = [user.npi for user in users if user.channel == "ehr"]
    return story.script.add(day, 9, "launch", npis=npis, opens_report=opens_report)


def _add_new_terms(story: Story) -> None:
    _publish_terms(story.script, NEW_TERMS_DAY, "2027-09")
    story.launches.append(_launch(story, NEW_TERMS_DAY, story.find_working(NEW_TERMS_DAY), opens_report=True))


def _add_busy_days(story: Story, chance: Random) -> None:
    script = story.script
    working = story.find_working(BUSY_DAYS[0])
    for position, day in enumerate(BUSY_DAYS):
        users = working[position :: len(BUSY_DAYS)]
        _launch(story, day, users, opens_report=False)
        pairs = [
            (user.account_id, user.supervisor and user.supervisor.account_id)
            for user in users
            if user.channel == "portal"
        ]
        script.add(day, 11, "search", pairs=pairs)
    _add_prescriptions(story, BUSY_DAYS[-1], chance)


def _add_prescriptions(story: Story, day: int, chance: Random) -> None:
    """Report prescriptions for patients whom nobody looks up. A few prescribers write far more of them than the others."""
    prescribers = chance.sample(story.prescribers, len(story.prescribers) // 8)
    weights = [1 / rank for rank in range(1, len(prescribers) + 1)]
    authors = chance.choices(prescribers, weights, k=round(len(story.users) * _PRESCRIPTIONS_PER_ACCOUNT))
    story.unsearched_prescriptions.update(author.account_id for author in authors)
    records = [
        record(
            f"RX{number}",
            filled_on=to_date(day - 1),
            dispenser={"dea": PHARMACY["dea"]},
            patient={"date_of_birth": (date(1940, 1, 1) + timedelta(days=3 * number % 20_000)).isoformat()},
            prescriber={"dea": author.dea, "first_name": author.name[0], "last_name": author.name[1]},
        )
        for number, author in enumerate(authors)
    ]
    _import(story.script, day, "dispensers", [dict(PHARMACY) | {"submitters": ["portal"]}])
    for start in range(0, len(records), _BATCH_ROWS):
        fields = {"transaction": f"B{start}", "records": records[start : start + _BATCH_ROWS]}
        story.script.add_message(day, 12, "dispensation.records_submitted", fields)


def _add_expiration(story: Story) -> None:
    """All registrations expire on one day. The old list is loaded with the next day's date, and then a current one."""
    script = story.script

    def read(occasion: str, day: int, **request: Any) -> None:
        story.readings[occasion] = script.add(day, 17, "read_list", request=request)

    _import_licenses(story, LAST_DAY - 2, shows_renewals=False)
    read("old list", LAST_DAY - 2, list="accounts", state="suspended")
    _import_licenses(story, LAST_DAY - 1, shows_renewals=True)
    read("current list", LAST_DAY, list="accounts", state="suspended")
    read("unlisted", LAST_DAY, list="today", only="unverified-registrations")
    read("unused", LAST_DAY, list="accounts", unused_since=to_date(LAST_DAY - UNUSED_DAYS).isoformat())
    read("absent supervisors", LAST_DAY - 2, list="today", only="absent-supervisors")
    story.readings["dashboard"] = script.add(LAST_DAY, 17, "time_dashboard")
    story.readings["mail"] = script.add(LAST_DAY, 18, "report")
