"""An administrator makes a wrong decision about an account, and reverses it (rules 20 and 125)."""

from functools import partial

from messages import account as a
from messages.message import Message
from store.patients.alert_notices import EMAIL_PERIOD
from tests.correction.story import MISTAKE_DAYS, Story
from tests.simulation.story.script import CHIEF, moment, on

_REASON = "It was the wrong account."


def _remove_access(story: Story, kind: type[Message], **fields: object) -> None:
    person, day = story.free_accounts.pop(), story.chance.choice(MISTAKE_DAYS)
    remedy_day = story.choose_remedy_day(day)
    decision = {"account_id": person.registration_id, "administrator": CHIEF}
    story.do(day, "12:00", kind(**decision, **fields), "faulty")
    story.expect_symptom(remedy_day, "accounts", rf"\[{person.registration_id}\]\.state")
    story.do(remedy_day, "12:00", a.AccountReinstated(**decision, reason=_REASON), "faulty")
    if on(remedy_day + 1) - on(day) >= EMAIL_PERIOD:  # The next emails are sent in the morning after the remedy.
        story.excused["alert for a closed account"].add(person.dea)
    # No remedy can make up for a search that the user could not make, so the user makes none on either site.
    for user, step in story.searches:
        if user == person and moment(day, "12:00") < step.at < moment(remedy_day, "12:00") and step in story.steps:
            story.steps.remove(step)


def _correct_wrongly(story: Story, field: str) -> None:
    person, day = story.free_accounts.pop(), story.chance.choice(MISTAKE_DAYS)
    remedy_day = story.choose_remedy_day(day)
    correction = {"account_id": person.registration_id, "administrator": CHIEF, "reason": _REASON}
    story.do(day, "12:00", a.AccountCorrected(**correction, **{field: "Somebody"}), "faulty")
    story.expect_symptom(remedy_day, "accounts", rf"\[{person.registration_id}\]\.{field}")
    story.do(remedy_day, "12:00", a.AccountCorrected(**correction, **{field: getattr(person, field)}), "faulty")


MISTAKES = {
    "account suspended": partial(_remove_access, kind=a.AccountSuspended, ground="policy_breach"),
    "account suspended for a time": partial(
        _remove_access, kind=a.AccountSuspended, ground="policy_breach", until=on(12)
    ),
    "account revoked": partial(_remove_access, kind=a.AccountRevoked, ground="not_cooperating"),
    "account deactivated": partial(_remove_access, kind=a.AccountDeactivated, ground="left_profession"),
    "account renamed": partial(_correct_wrongly, field="last_name"),
}
