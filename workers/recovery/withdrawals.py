"""Read from changed rows which access was withdrawn or given, and withdraw it again after a failover.

The rows show a withdrawal whatever caused it: a message of its own, one row of a list, a wider change of a pharmacy or an
operator's command. So it takes effect even if its message cannot be repeated.

For example, the rows show that the account "a1" was revoked. The access ``("account", "a1")`` is then in ``withdrawn``. If a
later row reinstates the account, the access moves to ``decided``, and nothing is left to withdraw.
"""

import json
from collections.abc import Awaitable, Callable, Iterable, Sequence
from dataclasses import dataclass, field
from functools import partial

from handlers.accounts.validity import ACTIVE_STATUSES
from handlers.context import Context
from messages.credential import SANCTIONS
from store.recovery.changes import ChangedRow
from store.recovery.later_index import Subject
from workers.recovery import withdrawal_effects as effects
from workers.recovery.withdrawal_effects import LostRow

type _Effect = Callable[[Context], Awaitable[object]]


@dataclass(frozen=True, slots=True)
class Withdrawal:
    """One access that was taken away."""

    apply: _Effect
    """Takes the access away, unless it is gone already."""
    restored_by: tuple[Subject, ...]
    """The decisions, as ``AccessChanges.decided`` names them, that restore or replace it."""
    record_id: str = ""
    """The account or dispenser that it concerns."""
    holder: str = ""
    """The submitter or contact that a dispenser has lost."""
    offset: int = 0
    """The stream offset of its change record."""


@dataclass(slots=True)
class AccessChanges:
    """Collects the net effect of changed rows on access. Add the rows in their order."""

    withdrawn: dict[Subject, Withdrawal] = field(default_factory=dict)
    decided: set[Subject] = field(default_factory=set)
    """The access that was given, or whose terms were set anew."""
    offset: int = 0
    """The stream offset of the rows that are being added."""
    _first_contacts: dict[str, str] = field(default_factory=dict)
    """Each dispenser's first contact, according to the rows so far."""

    def add(self, row: ChangedRow) -> None:
        """Take the next changed row."""
        if row.is_deleted:
            self._add_deleted(row.table.name, row.values)
        else:
            self._add_written(row.table.name, row.values)

    def _add_deleted(self, table: str, row: LostRow) -> None:
        match table:
            case "second_factors":
                self._withdraw(_name_mfa(row), partial(effects.remove_mfa, row["account_id"]))
            case "dispenser_submitters":
                remove = partial(effects.remove_submitter, row)
                self._withdraw(_name_submitter(row), remove, record_id=row["dispenser"], holder=row["sender"])

    def _add_written(self, table: str, row: LostRow) -> None:
        match table:
            case "account_history":
                self._add_account_decision(row)
            case "suspensions" if row["cause"] == "administrator":
                self._add_suspension(row)
            case "credentials":
                self._add_credential(row)
            case "second_factors":
                self._give(_name_mfa(row))
            case "delegate_links":
                self._add_delegate_link(row)
            case "cases":
                self._add_case(row)
            case "publishers":
                self._add_login(row)
            case "dispenser_submitters":
                self._add_submitter(row)
            case "dispensers":
                self._first_contacts[row["dispenser"]] = row["contact_email"]
            case "contact_changes":
                self._add_contact_change(row)
            case "sender_contacts":
                self._replace(("sender contact", row["sender"]), partial(effects.replace_sender_contact, row))

    def _withdraw(
        self,
        access: Subject,
        effect: _Effect,
        *,
        record_id: str = "",
        holder: str = "",
        restored_by: Sequence[Subject] = (),
    ) -> None:
        """Remember a withdrawal. By default, only giving the same access restores it."""
        self.withdrawn[access] = Withdrawal(effect, tuple(restored_by or [access]), record_id, holder, self.offset)

    def _give(self, access: Subject) -> None:
        self._cancel_withdrawal(access)
        self.decided.add(access)

    def _replace(self, access: Subject, effect: _Effect, *, record_id: str = "") -> None:
        """Remember a withdrawal that also supersedes earlier ones, as a suspension's end date replaces an earlier one."""
        self._withdraw(access, effect, record_id=record_id)
        self.decided.add(access)

    def _cancel_withdrawal(self, access: Subject) -> None:
        self.withdrawn.pop(access, None)

    def _add_account_decision(self, entry: LostRow) -> None:
        access = ("account", entry["account_id"])
        if entry["what"] in ("revoked", "deactivated"):
            self._withdraw(access, partial(effects.close_account, entry), record_id=entry["account_id"])
        elif entry["what"] == "reinstated":
            self._give(access)
            self._give(_name_suspension(entry))

    def _add_suspension(self, suspension: LostRow) -> None:
        access = _name_suspension(suspension)
        if suspension["ended_at"] is None:
            self._replace(access, partial(effects.suspend, suspension), record_id=suspension["account_id"])
        else:
            self._cancel_withdrawal(access)

    def _add_credential(self, credential: LostRow) -> None:
        access = ("credential", credential["credential"], credential["number_key"])
        renewal = (*access, "renewal")
        # The store keeps the more recent of two statuses by itself. Only those of the same time depend on their order.
        same_time = (*access, credential["as_of"])
        self.decided.add(renewal if credential["source"] == "administrator" else same_time)
        # An administrator's renewal ends an expiration, but no sanction (rule 21).
        restored_by = (same_time,) if credential["status"] in SANCTIONS else (same_time, renewal)
        # A row on hold has suspended nobody. Rows from release 0.7.0 lack that column.
        if credential["status"] in ACTIVE_STATUSES or credential.get("hold"):
            self._give(access)
        else:
            self._withdraw(access, partial(effects.store_credential, credential), restored_by=restored_by)

    def _add_delegate_link(self, link: LostRow) -> None:
        access = ("delegate", link["delegate_id"], link["supervisor_id"])
        if link["state"] in ("refused", "ended"):
            self._withdraw(access, partial(effects.end_link, link), record_id=link["delegate_id"])
        else:
            self._give(access)

    def _add_case(self, case: LostRow) -> None:
        access = ("case", case["account_id"], case["case_number"])
        if case["closed_on"] is not None:
            self._withdraw(access, partial(effects.close_case, case), record_id=case["account_id"])
        else:
            self._give(access)

    def _add_login(self, publisher: LostRow) -> None:
        access = ("login", publisher["name"])
        if publisher["is_removed"]:
            self._withdraw(access, partial(effects.remove_login, publisher["name"]))
        else:
            self._give(access)

    def _add_submitter(self, row: LostRow) -> None:
        access = _name_submitter(row)
        # Every change of a dispenser's submitters deletes all of them, and inserts those that remain. That is no new grant.
        if access in self.withdrawn:
            self._cancel_withdrawal(access)
        else:
            self._give(access)

    def _add_contact_change(self, change: LostRow) -> None:
        key = change["dispenser"]
        for address in json.loads(change["added"]):
            self._give(("contact", key, address))
        for address in json.loads(change["removed"]):
            remove = partial(effects.remove_contact, change, address, self._first_contacts.get(key, ""))
            self._withdraw(("contact", key, address), remove, record_id=key, holder=address)


def _name_mfa(row: LostRow) -> Subject:
    return "MFA", row["account_id"]


def _name_suspension(row: LostRow) -> Subject:
    return "suspension", row["account_id"]


def _name_submitter(row: LostRow) -> Subject:
    return "submitter", row["dispenser"], row["sender"]


async def apply_withdrawals(context: Context, withdrawals: Iterable[Withdrawal]) -> None:
    """Take away the access that still exists, and suspend the accounts that have lost a credential."""
    for withdrawal in withdrawals:
        await withdrawal.apply(context)
    await effects.suspend_for_credentials(context)
