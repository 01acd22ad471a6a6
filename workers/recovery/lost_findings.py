"""Tell the operator what a recovery of lost commits has left to do.

Findings are part of an alert, so they name people only by their account IDs.
"""

from collections import Counter
from collections.abc import Collection, Mapping, Sequence

from handlers.operations.operator_alerts import sanitize_kind
from messages.envelope import Key
from messages.message import has_encrypted_reply, kinds
from store.accounts import accounts
from store.contract import Transaction
from store.dispensing import submissions
from store.messaging import inbox
from store.messaging.inbox import InboxEntry
from store.operations import unprocessed
from store.recovery.comparison import LostCommit
from store.recovery.journal import RecoveryFinding
from workers.recovery.lost_work import LostMessage, LostWork, count_rejected_records
from workers.recovery.subjects import classify

_IDS_SHOWN = 20
"""This applies only to requests for data, which need no review. The audit trail has them all."""
_ACCOUNTS_SHOWN = 200
"""A minute of the busiest hour involves fewer accounts than this."""
_MESSAGE_FINDINGS = {
    "not_reconciled": "These lost messages could not be repeated safely, and are dead letters to review",
    "not_done": "These lost messages had been accepted, but were now rejected in whole or in part, or are still waiting",
    "no_copy": "These lost messages are no longer in the journal, so their senders must resend them",
    "not_searched": (
        "These lost requests for data are in the audit trail again, but are missing from the search audit. They no longer "
        "count as reviews, so tell the administrators that these prescribers may be listed for reviews that they did make"
    ),
}


def describe_unknown_work(work: LostWork, first_lost: LostCommit, unreadable_count: int) -> list[RecoveryFinding]:
    """Return findings about lost work that was no message, or of which the journal says nothing."""
    findings = []
    if first_lost.no not in work.record_numbers.values():
        text = "The journal no longer has all lost commits. Their messages are lost unless their senders resend them."
        findings.append(RecoveryFinding("gap", text))
    if unreadable_count:
        text = (
            f"Change records that no key in PMP_SEALING_KEYS can decrypt: {unreadable_count:,}. "
            "Any messages in them were not recovered."
        )
        findings.append(RecoveryFinding("unreadable_notes", text))
    if actions := work.operator_actions:
        text = f"These operator actions were lost, and must be repeated: {_format_counts(actions)}."
        findings.append(RecoveryFinding("operator_actions", text))
    return findings


def describe_rejected_restorations(descriptions: Collection[str]) -> list[RecoveryFinding]:
    """Return a finding about the withdrawals that someone may have tried to reverse while they were missing."""
    if not descriptions:
        return []
    text = (
        "A lost withdrawal of access has taken effect, and a later message about the same account or dispenser had been "
        f"rejected. If it was meant to restore the access, have it repeated: {', '.join(sorted({*descriptions}))}."
    )
    return [RecoveryFinding("not_restored", text)]


async def describe_messages(tx: Transaction, work: LostWork) -> list[RecoveryFinding]:
    """Return findings about the lost messages that have not taken effect, also after an interrupted run."""
    keys_by_code: dict[str, list[Key]] = {code: [] for code in _MESSAGE_FINDINGS}
    for key, lost in work.messages.items():
        if code := await _classify_outcome(tx, key, lost, work.rejected_records[key]):
            keys_by_code[code].append(key)
    return [
        RecoveryFinding(code, f"{_MESSAGE_FINDINGS[code]}: {await _list_messages(tx, work, keys)}")
        for code, keys in keys_by_code.items()
        if keys
    ]


async def _classify_outcome(tx: Transaction, key: Key, lost: LostMessage, rejected_count: int) -> str | None:
    """Return the code of the finding for a lost message, or None if nothing is left to do about it."""
    entry = await inbox.find_message(tx, *key)
    # The recovery never repeats these, which are sign-ins and requests for data.
    if classify(lost.kind) == "momentary":
        return _classify_unrepeated(lost, entry)
    if entry is not None and entry.state == "dead":  # An operator must review it, even if it had no effect before.
        return "not_reconciled"
    if _had_no_effect(lost):
        return None
    if entry is None:
        return None if await unprocessed.is_in_backlog(tx, *key) else "no_copy"
    return "not_done" if await _has_worse_outcome(tx, lost, entry, rejected_count) else None


def _classify_unrepeated(lost: LostMessage, entry: InboxEntry | None) -> str | None:
    has_released_data = _is_data_request(lost.kind) and lost.state == "done"
    is_done_again = entry is not None and entry.state == "done"
    return "not_searched" if has_released_data and not is_done_again else None


async def _has_worse_outcome(tx: Transaction, lost: LostMessage, entry: InboxEntry, rejected_before: int) -> bool:
    """Return whether a message that had been accepted is not accepted now, or has more rejected records."""
    state_before, state_now = lost.state, entry.state
    if state_before != "done" or state_now == "discarded":
        return False
    reports = await submissions.load_reports(tx, [entry.seq])
    rejected_now = count_rejected_records(reports.get(entry.seq, {}))
    return state_now != "done" or rejected_now > rejected_before


def _is_data_request(kind: str) -> bool:
    return has_encrypted_reply(kind)


def _had_no_effect(lost: LostMessage) -> bool:
    """Return whether the message was discarded or refused. A refused submission does not count, because it opened errors."""
    is_plain_refusal = lost.state == "refused" and classify(lost.kind) != "submission"
    return lost.state == "discarded" or is_plain_refusal


async def _list_messages(tx: Transaction, work: LostWork, keys: Sequence[Key]) -> str:
    counts = Counter(sanitize_kind(work.messages[key].kind) for key in keys)
    message_ids = [message_id for _sender, message_id in keys]
    are_requests = all(_is_data_request(work.messages[key].kind) for key in keys)
    listed_ids = shorten_ids(message_ids) if are_requests else ", ".join(message_ids)
    text = f"{_format_counts(counts)} (message IDs: {listed_ids})."
    account_ids = sorted(filter(None, {await _find_account(tx, work, key) for key in keys}))
    return f"{text} Accounts: {_shorten(account_ids, _ACCOUNTS_SHOWN)}." if account_ids else text


async def _find_account(tx: Transaction, work: LostWork, key: Key) -> str | None:
    """Return the ID of the account that made a lost request for data, or that another lost message was about."""
    if key not in work.audit_entries:
        return None
    entry, _acted_at = work.audit_entries[key]
    if _is_data_request(entry.act):
        account = await accounts.get(tx, entry.on_behalf) or await accounts.find_by_address(tx, entry.on_behalf)
        return account.account_id if account else None
    if kinds()[entry.act].family != "account":
        return None
    account = await accounts.get(tx, work.link_accounts.get(entry.record, entry.record))
    return account.account_id if account else None


def shorten_ids(message_ids: Sequence[str]) -> str:
    """Return as many message IDs as an alert can show, and the number of the others."""
    return _shorten(message_ids, _IDS_SHOWN)


def _shorten(items: Sequence[str], limit: int) -> str:
    more = f" and {len(items) - limit:,} more" if len(items) > limit else ""
    return ", ".join(items[:limit]) + more


def _format_counts(counts: Mapping[str, int]) -> str:
    return ", ".join(f"{count:,} {name}" for name, count in sorted(counts.items()))
