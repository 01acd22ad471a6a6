"""Everyday mishaps: mistyped addresses, users who leave without notice, closed practices, and changed contacts.

None of them is a matter for an operator.
"""

from dataclasses import replace

from messages.dispenser import DispenserChanged
from tests.simulation.story.cast import NURSE, PHARMACIST, PHYSICIAN, Cast, Dispenser
from tests.simulation.story.desk import Desk
from tests.simulation.story.joining import Steps
from tests.simulation.story.script import CHIEF, MissingMailbox, Script, moment

_USER_UNKNOWN = "550 5.1.1 User unknown"
_USER_UNKNOWN_AT_MICROSOFT = "550 5.4.1 Recipient address rejected: Access denied"
_BOUNCES_UNTIL_TASK = 5


def mishaps_of_the_month(script: Script, cast: Cast) -> None:
    _users_leave(script, cast)
    _applicant_mistypes(script, cast)
    _requester_mistypes(script, cast)
    _contacts_change(script, cast)
    _practices_close(script, cast)


def _users_leave(script: Script, cast: Cast) -> None:
    """Two users leave their hospitals, which close the mailboxes. Nobody knows until their passwords are about to expire."""
    for role, joined_day, rejection in ((PHYSICIAN, -88, ""), (PHARMACIST, -80, _USER_UNKNOWN_AT_MICROSOFT)):
        user = cast.person(role)
        Steps(script).joins_in_a_day(user, joined_day)
        script.missing_mailboxes[user.email] = MissingMailbox(moment(-10, "17:00"), rejection)
        script.tasks.add(("Undeliverable email addresses", user.registration_id))


def _practices_close(script: Script, cast: Cast) -> None:
    """Two practices of three physicians lose their domains. Each daily password reminder then expires on its way."""
    for closing_day in (0, 0, 0, 2, 2, 2):
        user = cast.person(PHYSICIAN)
        Steps(script).joins_in_a_day(user, -82)
        script.missing_mailboxes[user.email] = MissingMailbox(moment(closing_day, "00:00"), bounce_status="4.4.7")
        if script.days >= closing_day + _BOUNCES_UNTIL_TASK:
            script.tasks.add(("Undeliverable email addresses", user.registration_id))


def _applicant_mistypes(script: Script, cast: Cast) -> None:
    """An applicant waits in vain for the link, and registers again on the next day."""
    steps, applicant = Steps(script), cast.person(NURSE)
    mistyped = replace(applicant, email=_mistype(applicant.email), registration_id=f"{applicant.registration_id}-TYPO")
    script.missing_mailboxes[mistyped.email] = MissingMailbox(moment(0, "00:00"), _USER_UNKNOWN)
    steps.submit(mistyped, 2, "09:15")
    steps.joins_in_a_day(applicant, 3)


def _requester_mistypes(script: Script, cast: Cast) -> None:
    """The help desk works on a ticket whose requester gets none of its emails."""
    desk, requester = Desk(script), cast.person(PHARMACIST)
    requester.email = _mistype(requester.email)
    script.missing_mailboxes[requester.email] = MissingMailbox(moment(0, "00:00"))
    desk.open("T-TYPO", requester, "low", 4, "09:10", "How do I register?")
    desk.answer("T-TYPO", 6, "09:10")
    desk.resolve("T-TYPO", 7, "09:10")


def _contacts_change(script: Script, cast: Cast) -> None:
    """Two pharmacies of the chain get new contacts. One address is mistyped, and is corrected two days later."""
    first, second = [pharmacy for pharmacy in cast.dispensers if pharmacy.chain][:2]
    _change_contact(script, 1, first, f"new.{first.contact}")
    mistyped = _mistype(f"new.{second.contact}")
    script.missing_mailboxes[mistyped] = MissingMailbox(moment(0, "00:00"), _USER_UNKNOWN)
    _change_contact(script, 5, second, mistyped)
    _change_contact(script, 7, second, f"new.{second.contact}")


def _change_contact(script: Script, day: int, pharmacy: Dispenser, address: str) -> None:
    message = DispenserChanged(
        administrator=CHIEF, dispenser=pharmacy.dea, dea=pharmacy.dea, name=pharmacy.name,
        dispenser_kind=pharmacy.kind, contact_email=address,
    )  # fmt: skip
    script.say(day, "09:20", message)


def _mistype(address: str) -> str:
    """Swap the first two letters."""
    return address[1] + address[0] + address[2:]
