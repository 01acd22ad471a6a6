"""Administrators replace or confirm a pharmacy's contact who has lost access or changed address (rule 61). On both databases."""

from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta
from itertools import count

import pytest

from handlers.outcomes import Done
from messages.account import (
    AccountDeactivated,
    AccountEmailChangeConfirmed,
    AccountEmailChangeRequested,
    AccountReinstated,
    AccountRevoked,
)
from messages.dispensation import DispensationZeroReported
from messages.dispenser import DispenserChanged, DispenserClosed
from messages.session import SessionLinkOpened, SessionLinkRequested, session_hash
from notifier.render import build_preview
from tests.helpers.account_life import listed, secret_link, suspension
from tests.helpers.late_messages import LateMessageOffice
from tests.helpers.pharmacy_files import register
from tests.helpers.reporting_month import ADMINISTRATOR, CONTACT, DEA, ReportingMonth, fill, june

IN_QUESTION = 28
PRIVATE = "private@example.org"
DECISION = {"account_id": "REG-1", "administrator": ADMINISTRATOR}
REVOKE = AccountRevoked(**DECISION, ground="other", reason="Shared a password.")
DEACTIVATE = AccountDeactivated(**DECISION, ground="left_profession")
REINSTATE = AccountReinstated(**DECISION)
ADVICE = "To confirm or change the pharmacy's contact"


@pytest.fixture
async def month(store):
    """Return a pharmacy whose only contact is the address of a pharmacist's account."""
    month = await ReportingMonth.begin(store, submitters=("vendor", "portal"))
    month.go_to(15)
    await month.open_account(email=CONTACT)
    return month


async def accept(month, message):
    month.now += timedelta(hours=1)
    outcome = await month.send(message)
    assert isinstance(outcome, Done), outcome


async def move(month, address=PRIVATE):
    await accept(month, AccountEmailChangeRequested(account_id="REG-1", new_email=address))
    change_id, secret = secret_link(month)
    await accept(month, AccountEmailChangeConfirmed(change_id=change_id, token=month.seal(secret)))


def edit(**fields):
    entry = {"dispenser": DEA, "dea": DEA, "name": "EXAMPLE", "dispenser_kind": "pharmacy", "contact_email": CONTACT}
    return DispenserChanged(**{"administrator": ADMINISTRATOR} | entry | fields)


CONFIRM = edit(confirmed_contacts=(CONTACT,))


async def can_submit_by_link(month):
    """Return whether a one-time link gives the permission, and check that the workers agree with it."""
    await accept(month, SessionLinkRequested(address=CONTACT))
    link_id, token = secret_link(month)
    opened = await month.send(SessionLinkOpened(link_id=link_id, token=month.seal(token), session=session_hash(token)))
    zero_report = DispensationZeroReported(dispenser=DEA, from_on=june(1), to_on=june(1), contact=CONTACT)
    is_permitted = "pharmacy" in opened.result["rights"]
    assert isinstance(await month.send(zero_report), Done) == is_permitted
    return is_permitted


async def count_tasks(month):
    return len(await listed(month, IN_QUESTION))


def has_advice(month):
    preview = build_preview(month.written[-1])
    assert (preview.to, ADVICE in " ".join(preview.text.split())) == (CONTACT, ADVICE in preview.html)
    return ADVICE in preview.html


async def test_the_old_mailbox_cannot_submit_until_it_is_confirmed(month):
    assert await count_tasks(month) == 0
    await move(month)
    assert "still listed as a pharmacy's contact" in build_preview(month.written[-1]).html
    assert await listed(month, IN_QUESTION) == [
        f"EXAMPLE PHARMACY ({DEA}), {CONTACT}: a contact’s account has moved to another email address"
    ]
    await accept(month, edit())
    assert (await count_tasks(month), await can_submit_by_link(month)) == (1, False)
    await accept(month, CONFIRM)
    assert (await count_tasks(month), await can_submit_by_link(month)) == (0, True)
    await accept(month, REVOKE)
    assert (await count_tasks(month), await can_submit_by_link(month)) == (0, True)


@pytest.mark.long
@pytest.mark.parametrize(("loss", "can_submit"), [(suspension(), False), (REVOKE, False), (DEACTIVATE, True)])
async def test_a_confirmation_ends_the_task_but_no_ban_and_covers_no_later_loss(month, loss, can_submit):
    await accept(month, loss)
    assert (await count_tasks(month), await can_submit_by_link(month)) == (1, False)
    await accept(month, CONFIRM)
    assert (await count_tasks(month), await can_submit_by_link(month)) == (0, can_submit)
    await month.send_file(16, fill(15), sender="vendor")
    assert has_advice(month) != can_submit
    await accept(month, REINSTATE)
    assert await count_tasks(month) == 0
    await accept(month, loss)
    assert (await count_tasks(month), await can_submit_by_link(month)) == (1, False)


async def test_a_barred_former_holder_is_a_task_even_if_the_address_became_a_contact_later(month):
    await accept(month, edit(contact_email="interim@example.org"))
    await move(month)
    assert "is_pharmacy_contact" not in month.mails[0].facts
    await accept(month, edit())
    assert (await count_tasks(month), await can_submit_by_link(month)) == (0, True)
    await accept(month, suspension())
    assert (await count_tasks(month), await can_submit_by_link(month)) == (1, False)
    await accept(month, CONFIRM)
    assert (await count_tasks(month), await can_submit_by_link(month)) == (0, True)


async def test_an_account_that_returns_to_a_confirmed_address_bars_it_again(month):
    await move(month)
    await accept(month, CONFIRM)
    await move(month, CONTACT)
    await accept(month, REVOKE)
    assert (await count_tasks(month), await can_submit_by_link(month)) == (1, False)


@pytest.mark.long
@pytest.mark.parametrize(
    "remedy",
    [
        lambda month: accept(month, edit(contact_email=PRIVATE)),
        lambda month: accept(month, DispenserClosed(dispenser=DEA, closed_on=june(12))),
        lambda month: move(month, CONTACT),
        lambda month: month.open_account("SUCCESSOR", email=CONTACT),
    ],
    ids=["replaced", "closed", "returned", "successor"],
)
async def test_the_task_ends_without_a_confirmation(month, remedy):
    await move(month)
    await remedy(month)
    assert await count_tasks(month) == 0


async def test_a_vacated_address_is_forgotten_only_when_no_pharmacy_has_it(month):
    other = {"dea": "AS1234563", "npi": None, "ncpdp": None}
    await register(month, **other, contact_email="first@example.org", further_contacts=(CONTACT.upper(),))
    await move(month)
    assert await count_tasks(month) == 2
    for other_contacts, can_submit in (((CONTACT,), False), ((), True)):
        await register(month, **other, contact_email="first@example.org", further_contacts=other_contacts)
        await accept(month, edit(contact_email=PRIVATE))
        await accept(month, edit())
        assert await can_submit_by_link(month) == can_submit


@pytest.mark.long
@pytest.mark.parametrize("has_moved", [False, True])
async def test_the_pharmacys_emails_continue_and_say_whom_to_ask(month, has_moved):
    if has_moved:
        await move(month)
    await month.send_file(16, fill(15, DSP09="none"), sender="vendor")
    assert has_advice(month) == has_moved
    for job in ("error_reminders", "overdue_dispensers"):
        assert len(await month.sweep(june(17), job)) == 1
        assert has_advice(month) == has_moved


async def test_only_a_contact_other_than_the_administrator_can_be_confirmed(month):
    await move(month)
    assert (await month.send(edit(contact_email=PRIVATE, confirmed_contacts=(CONTACT,)))).code == "not_a_contact"
    await register(month, contact_email=ADMINISTRATOR)
    own = edit(contact_email=ADMINISTRATOR, confirmed_contacts=(ADMINISTRATOR,))
    assert (await month.send(own)).code == "own_contact"


@pytest.mark.long
@pytest.mark.parametrize("is_sent_first", [False, True])
@pytest.mark.parametrize("event", [move, lambda month: accept(month, DEACTIVATE)], ids=["moved", "deactivated"])
async def test_a_replayed_confirmation_covers_only_what_happened_before_it(month, event, is_sent_first):
    with ThreadPoolExecutor(1) as threads:
        office = LateMessageOffice(
            month.store, threads, month.now + timedelta(days=0 if is_sent_first else 1), count(1000)
        )
        message_id = await office.fail(CONFIRM)
        await event(month)
        assert (await office.run_again(message_id)).status == "accepted"
    assert await count_tasks(month) == int(is_sent_first)
