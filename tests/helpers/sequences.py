"""Steps that one sender publishes without waiting for replies, and the ending that its last step asks for.

An ending is a short text, such as ``account order7-1 is suspended``. ``ENDINGS`` reads the same texts from a store.
"""

import json
from datetime import UTC, datetime
from typing import NamedTuple

from messages.message import kinds
from tests.helpers import people
from tests.helpers.pharmacy_files import dispensing, file, json_record

FILE = "dispensation.file_submitted"
ADMINISTRATOR = "order-chief"
ENDINGS = """
SELECT 'ticket ' || ticket_id || ' is ' || state FROM tickets WHERE ticket_id LIKE '{prefix}%'
UNION ALL SELECT 'account ' || account_id || ' is ' || state FROM accounts WHERE account_id LIKE '{prefix}%.user'
UNION ALL SELECT 'delegate ' || a.account_id || ' has ' || (
        SELECT count(*) FROM delegate_links l WHERE l.delegate_id = a.account_id AND l.state = 'approved') || ' supervisors'
    FROM accounts a WHERE a.account_id LIKE '{prefix}%.delegate'
UNION ALL SELECT 'fill ' || prescription_number || CASE state WHEN 'voided' THEN ' is void' ELSE ' lasts ' || days_supply END
    FROM dispensations WHERE prescription_number LIKE '{prefix}%'
"""
_PHARMACY = {
    "dea": "AB1234563", "npi": "1234567893", "ncpdp": "0700004", "name": "EXAMPLE PHARMACY",
    "dispenser_kind": "pharmacy", "contact_email": "pharmacy@example.org", "contact_phone": "860-555-0123",
}  # fmt: skip
_DSP01 = {"new": "00", "revise": "01", "void": "02"}
_ACTOR = "administrators@example.org"


class Step(NamedTuple):
    kind: str
    body: bytes

    @property
    def message(self):
        model = kinds()[self.kind]
        return model(body=self.body) if self.kind == FILE else model.model_validate_json(self.body)


class Steps(NamedTuple):
    """Messages for one queue. Only their order leads to the ending."""

    name: str
    steps: list[Step]
    ending: str
    accounts: tuple[tuple[str, str], ...] = ()
    """The names and roles of the accounts that must exist beforehand."""


def _step(kind, **content):
    return Step(kind, json.dumps(content).encode())


def register_pharmacy(submitters):
    return _step("dispenser.registered", **_PHARMACY, submitters=submitters)


def ticket(name):
    steps = [
        _step(
            "ticket.opened", ticket_id=name, category="low", requester_name="Bo Lee",
            requester_email=f"{name}@example.org", subject="A question", description="It does not open.",
        ),
        _step("ticket.resolved", ticket_id=name, actor=_ACTOR, resolution="It opens now."),
        _step("ticket.reopened", ticket_id=name, actor=_ACTOR, reason="It does not."),
        _step("ticket.resolved", ticket_id=name, actor=_ACTOR, resolution="It does now."),
        _step("ticket.closed", ticket_id=name, actor=_ACTOR),
    ]  # fmt: skip
    return Steps(name, steps, f"ticket {name} is closed")


def account(name, *, ends_suspended):
    user = f"{name}.user"
    decision = {"account_id": user, "administrator": f"{ADMINISTRATOR}@example.org", "reason": "A review."}
    suspend = _step("account.suspended", **decision, ground="not_cooperating")
    steps = [suspend, _step("account.reinstated", **decision), *[suspend] * ends_suspended]
    ending = f"account {user} is {'suspended' if ends_suspended else 'active'}"
    return Steps(name, steps, ending, ((user, people.PRESCRIBER),))


def delegate(name):
    helper, doctor = f"{name}.delegate", f"{name}.doctor"
    link = {"delegate": f"{helper}@example.org", "supervisor": f"{doctor}@example.org", "by": "supervisor"}
    steps = [_step("delegate.linked", **link), _step("delegate.unlinked", **link)]
    accounts = ((helper, people.DELEGATE), (doctor, people.PRESCRIBER))
    return Steps(name, steps, f"delegate {helper} has 0 supervisors", accounts)


def fill(name, *, form, ends_void):
    """Send a fill, and either revise and void it, or void it and send it corrected. ``form`` is record, list or file."""
    versions = [("new", 10), ("revise", 20), ("void", 20)] if ends_void else [("new", 10), ("void", 10), ("new", 20)]
    steps = [_submit(form, f"{name}.{place}", name, *version) for place, version in enumerate(versions)]
    return Steps(name, steps, f"fill {name} {'is void' if ends_void else 'lasts 20'}")


def _submit(form, transaction, number, status, days):
    if form == "file":  # All files have the same time in their header, so only their order decides.
        record = dispensing(number, _DSP01[status], DSP10=str(days))
        return Step(FILE, file(transaction, record, created_at=datetime(2026, 6, 15, 13, tzinfo=UTC)))
    record = json_record(number, status=status, days_supply=days)
    if form == "list":
        return _step("dispensation.records_submitted", transaction=transaction, records=[record])
    return _step("dispensation.record_submitted", **record)


def without_accounts(prefix):
    """Return each sequence that needs only ``register_pharmacy``."""
    fills = [
        fill(f"{prefix}{form[0]}{int(ends_void)}", form=form, ends_void=ends_void)
        for form in ("record", "list", "file")
        for ends_void in (False, True)
    ]
    return [ticket(f"{prefix}t"), *fills]


def with_accounts(prefix):
    return [
        account(f"{prefix}a0", ends_suspended=False),
        account(f"{prefix}a1", ends_suspended=True),
        delegate(f"{prefix}d"),
    ]


async def open_administrator(store):
    await people.open_account(store, ADMINISTRATOR, "Admin")


async def open_accounts(store, sequences):
    for sequence in sequences:
        for name, role in sequence.accounts:
            await people.open_account(store, name, role)
