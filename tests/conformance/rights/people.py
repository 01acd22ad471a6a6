"""One person of every sort that the rules tell apart. The sort is the id, and the address is `<sort>@example.org`."""

from dataclasses import replace
from datetime import date

from messages.history import Criteria, Period
from store.history import requests
from store.history.requests import Request
from store.registration import agencies
from store.reviews import reviews
from tests.helpers.contexts import quick_vault
from tests.helpers.databases import change
from tests.helpers.histories import OFFICE
from tests.helpers.people import DELEGATE, OFFICER, PRESCRIBER, RESIDENT, apply, link, open_account
from tests.helpers.records import NOW

ROLES = {
    "physician": PRESCRIBER, "veterinarian": "Veterinarian", "resident": RESIDENT, "pharmacist": "Pharmacist",
    "delegate": DELEGATE, "unlinked_delegate": DELEGATE, "delegate_of_suspended": DELEGATE,
    "officer": OFFICER, "officer_without_case": OFFICER, "untrained_officer": OFFICER, "examiner": "Medical Examiner",
    "registry": "Medical Marijuana Registry", "suspended": PRESCRIBER, "revoked": PRESCRIBER, "deactivated": PRESCRIBER,
    "admin": "Admin", "suspended_admin": "Admin", "revoked_admin": "Admin", "moved_admin": "Admin",
}  # fmt: skip
STATES = {
    "suspended": "suspended", "revoked": "revoked", "deactivated": "deactivated", "suspended_admin": "suspended",
    "revoked_admin": "revoked", "moved_admin": "revoked",
}  # fmt: skip
NUMBERS = {"physician": "AS1234563", "veterinarian": "AB1234563", "suspended": "BS1234563", "revoked": "FS1234563"}
SUPERVISORS = {"delegate": "physician", "unlinked_delegate": "physician", "delegate_of_suspended": "suspended"}
CASE = "C-1"
PATIENT = Criteria(first_name="Robin", last_name="Example", date_of_birth=date(1980, 1, 1))
SORTS = (*ROLES, "applicant", "rejected", "stranger", "named")
"""`named` has no account, but is in PMP_ADMINISTRATORS. So are the Admins who lost their access.

`moved_admin` changed the account's address before it was revoked, and acts by the old one.
"""


def address(sort):
    return f"{sort}@example.org"


PROGRAMME = replace(
    OFFICE,
    policy=OFFICE.policy.model_copy(update={"second_factor_required": False}),
    vault=quick_vault(),
    administrators=tuple(map(address, ("named", "suspended_admin", "revoked_admin", "moved_admin"))),
)


async def bring_everybody(store):
    """Store all sorts of people. Each account has made a request of its own id, while it still had all rights."""
    for sort, role in ROLES.items():
        await open_account(store, sort, role, last_name="Prescriber", dea=NUMBERS.get(sort, ""))
    await link(store, "delegate", "physician")
    await link(store, "delegate_of_suspended", "suspended")
    await apply(store, "applicant", "Pharmacist")
    await apply(store, "rejected", "Pharmacist")
    await store.write(_train_and_ask)
    await change(store, "UPDATE registrations SET verified_at = submitted_at")
    await change(
        store,
        "UPDATE registrations SET state = 'rejected', decided_at = submitted_at WHERE registration_id = 'rejected'",
    )
    await change(
        store,
        "UPDATE accounts SET email = 'new@example.org', email_key = 'new@example.org' WHERE account_id = 'moved_admin'",
    )
    for sort, state in STATES.items():
        await change(store, f"UPDATE accounts SET state = '{state}' WHERE account_id = '{sort}'")


async def _train_and_ask(tx):
    today = NOW.date()
    for sort in ("officer", "officer_without_case", "examiner"):
        await agencies.record_training(tx, sort, trained_on=today, by=address("named"), now=NOW)
    for sort in ("officer", "untrained_officer", "examiner"):
        await reviews.open_case(tx, CASE, sort, opened_on=today, seq=0)
    for sort, role in ROLES.items():
        request = Request(
            request_id=sort, requester_id=sort, on_behalf_of=SUPERVISORS.get(sort, ""), audience="treating",
            state="received", from_on=today, to_on=today, asked_at=NOW, case_number=CASE,
            criteria=PATIENT.model_dump_json(),
        )  # fmt: skip
        await requests.insert(tx, request, seq=0)
        if role == OFFICER:
            period = Period(from_on=today, to_on=today)
            await requests.decide(tx, sort, "approved", period, by="", reason="", collect_until=today, now=NOW)
