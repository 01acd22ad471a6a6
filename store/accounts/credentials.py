"""Store credentials as the state licensing system reports them, and which account holds which (rules 5 and 21)."""

from collections.abc import AsyncIterator, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, date, datetime
from types import MappingProxyType
from typing import Final, Literal

from messages.credential import IN_RENEWAL
from messages.message import normalize_address
from messages.registration import Applicant
from messages.values.typed import normalize_identifier
from store.accounts import license_scopes
from store.accounts.license_scopes import SHARED_SCOPE
from store.accounts.suspensions import Suspension
from store.contract import (
    Row,
    Transaction,
    Value,
    format_db_timestamp,
    format_optional_timestamp,
    parse_optional_timestamp,
)
from store.fields import build_from_row, collect_parameters, full_name, run_with_attribute_parameters
from store.paging import PageKey, SortColumn, paged

Kind = Literal["csp", "dea", "license"]
"""The state's controlled substance registration, the federal DEA registration, and the professional license.

The first two are credentials, and have nothing to do with an applicant's ``Registration``.
"""
Source = Literal["message", "list", "administrator"]
"""Who reported a status: the message ``credential.changed``, a license list, or an administrator who recorded a renewal."""
UNDATED: Final = datetime(1970, 1, 1, tzinfo=UTC)
"""The time of a status that has none, so that every update from the licensing system is newer.

Exports of releases up to 0.4.0 contain it as a date.
"""
_BY_CREDENTIAL: PageKey = MappingProxyType(
    {"after_no": SortColumn("no", starts_after=0), "after_account": SortColumn("account_id", starts_after="")}
)
"""The keyset for paging: each parameter with the column that fills it and its first value."""


@dataclass(frozen=True, slots=True)
class CredentialStatus:
    """The status of one credential, as the licensing system reports it."""

    kind: Kind
    number: str
    status: str
    lapses_on: date
    """The first day on which the credential is not valid."""
    as_of: datetime
    """When the licensing system knew this status to be true."""
    holder_name: str = ""
    holder_email: str = ""
    npi: str = ""
    """The holder's National Provider Identifier."""
    source: Source = "message"
    listed_on: date | None = None
    """The date of the list or of the administrator's entry. It is None for a message and for an undated list."""
    term_ends_on: date | None = None
    """The first day after the last reported expiration date, if ``lapses_on`` does not show it, as after a revocation."""
    active_as_of: datetime | None = None
    """When a source last said that the credential is active, if that was not at ``as_of``.

    It is earlier if the list's row had no status, and later if a newer row had no expiration date. It is ``UNDATED`` if
    a recorded renewal has replaced a lapse.
    """
    scope: str = SHARED_SCOPE
    """Whose status this is, as ``license_scopes`` explains."""

    @property
    def expiration(self) -> date | None:
        """Return the first day after the expiration date, or None if no date is known."""
        is_shown = self.status in ("active", IN_RENEWAL) and self.lapses_on != date.max
        return self.lapses_on if is_shown else self.term_ends_on

    @property
    def is_status_omitted(self) -> bool:
        """Return whether the credential is only assumed to be active."""
        return self.active_as_of is not None and self.active_as_of <= self.as_of

    @property
    def stored_kind(self) -> str:
        """Return the value of the column ``credential``."""
        return build_stored_kind(self.kind, self.scope)

    @property
    def key(self) -> str:
        """Return the ``match_key`` of the number."""
        return match_key(self.kind, self.number)

    def as_row(self, seq: int) -> tuple[Value, ...]:
        """Return the values in the order of the parameters of ``credentials.put``."""
        return (
            self.stored_kind,
            normalize_identifier(self.number),
            self.status,
            self.lapses_on.isoformat(),
            format_db_timestamp(self.as_of),
            self.holder_name,
            self.holder_email,
            normalize_address(self.holder_email),
            self.npi,
            seq,
        )


@dataclass(frozen=True, slots=True)
class StoredStatus:
    """The status that is in force for a credential. If a row on hold would end a sanction, that is still the sanction."""

    status: CredentialStatus
    is_on_hold: bool
    message_as_of: datetime | None
    """The time of the last message whose status a list or an administrator has replaced."""
    seq: int = 0
    """The message that wrote the status."""


@dataclass(frozen=True, slots=True)
class HeldCredential:
    """A credential of an account, with the fields of its ``CredentialStatus`` that decide whether it is valid."""

    account_id: str
    kind: Kind
    lapses_on: date
    status: str = "active"
    source: Source = "message"
    listed_on: date | None = None
    hold: str = ""
    """A ``license_holds.Hold`` if this status has not taken effect, and otherwise empty."""


@dataclass(frozen=True, slots=True)
class CredentialHolder:
    """An account holder who gets a warning about a credential."""

    account_id: str
    kind: Kind
    email: str
    role: str
    name: str
    source: Source = "message"
    listed_on: date | None = None


@dataclass(frozen=True, slots=True)
class Holding:
    """An account that has a credential."""

    account_id: str
    state: str
    role: str
    as_of: datetime | None
    """The time of the credential's stored status, if it has one."""
    scope: str = SHARED_SCOPE
    """Whose status it has, as ``license_scopes`` explains."""


def match_key(kind: Kind, number: str) -> str:
    """Return the part that all spellings of a number share, as stored in the column ``match_key``.

    For example, rosters write the same CSP registration as ``CSP.0002016``, ``0002016`` or ``2016``.
    """
    key = normalize_identifier(number)
    return key.replace("CSP", "").lstrip("0") if kind == "csp" else key


def build_stored_kind(kind: Kind, scope: str) -> str:
    """Return the value of the column ``credential``, such as ``dea``, or ``license:A17`` for the status of one account."""
    return kind + scope


async def store_all(tx: Transaction, statuses: Sequence[CredentialStatus], seq: int) -> int:
    """Store the statuses that one message reports, and return how many were new.

    A status that is older than the stored one is ignored. If the message repeats a number, its last status counts. A number
    that is already stored keeps its stored spelling.
    """
    latest = await _keep_stored_spellings(tx, statuses)
    stored_count = await _put_by_source(tx, latest, seq)
    for status in latest:
        if status.scope != SHARED_SCOPE:  # From now on, its owner has this status instead of the shared one.
            await license_scopes.follow(tx, license_scopes.get_owner_id(status.scope), status.scope)
    return stored_count


async def _keep_stored_spellings(tx: Transaction, statuses: Sequence[CredentialStatus]) -> list[CredentialStatus]:
    """Return the last status of each number, spelled as it is stored."""
    latest = {(status.stored_kind, status.key): status for status in statuses}
    match_keys = [key for _stored_kind, key in latest]
    for row in await tx.rows("credentials.stored_forms", match_keys=match_keys):
        identity = (row["credential"], row["match_key"])
        if identity in latest:
            latest[identity] = replace(latest[identity], number=row["number_key"])
    return list(latest.values())


async def _put_by_source(tx: Transaction, statuses: Sequence[CredentialStatus], seq: int) -> int:
    """Write the statuses of messages and of lists, and count them. Those of administrators go through ``record_renewal``."""
    message_rows = [status.as_row(seq) for status in statuses if status.source == "message"]
    list_rows = [(*status.as_row(seq), _format_day(status.listed_on)) for status in statuses if status.source == "list"]
    stored_count = 0
    if message_rows:
        stored_count += await tx.insert_all("credentials.put", message_rows)
    if list_rows:
        stored_count += await tx.insert_all("credentials.put_listed", list_rows)
    return stored_count


def _format_day(day: date | None) -> str:
    return day.isoformat() if day else ""


async def store_details(tx: Transaction, statuses: Sequence[CredentialStatus], seq: int) -> None:
    """Store ``term_ends_on`` and ``active_as_of`` of statuses that this message has written.

    They seldom change, so the statements that write a whole list leave them out.
    """
    rows = [
        (
            _format_day(status.term_ends_on),
            format_optional_timestamp(status.active_as_of) or "",
            status.stored_kind,
            status.key,
            seq,
        )
        for status in statuses
    ]
    if rows:
        await tx.insert_all("credentials.put_details", rows)


async def note_listed(tx: Transaction, statuses: Sequence[CredentialStatus]) -> None:
    """Store that a list has these CSP registrations as active, and who holds them, without replacing their stored statuses."""
    rows = [
        (
            _format_day(status.listed_on),
            "" if status.is_status_omitted else format_db_timestamp(status.as_of),
            status.holder_name,
            status.holder_email,
            normalize_address(status.holder_email),
            status.npi,
            status.key,
        )
        for status in statuses
    ]
    if rows:
        await tx.insert_all("credentials.note_listed", rows)


async def lock_all(
    tx: Transaction, kind: Kind, keys: Sequence[str], scope: str = SHARED_SCOPE
) -> dict[str, StoredStatus]:
    """Return the stored statuses by their ``match_key``, and lock them until the transaction ends."""
    rows = await tx.rows("credentials.lock", credential=build_stored_kind(kind, scope), match_keys=keys)
    return {row["match_key"]: _read_stored_status(kind, scope, row) for row in rows}


async def load_stored(tx: Transaction, kind: Kind, key: str, scope: str) -> StoredStatus | None:
    """Return the stored status with this ``match_key``, without locking it."""
    row = await tx.row("credentials.stored", credential=build_stored_kind(kind, scope), match_key=key)
    return None if row is None else _read_stored_status(kind, scope, row)


def _read_stored_status(kind: Kind, scope: str, row: Row) -> StoredStatus:
    is_on_hold = row["hold"] != ""
    status = build_from_row(CredentialStatus, row, kind=kind, scope=scope, number=row["number_key"])
    if is_on_hold and row["ended_sanction"]:
        status = _restore_sanction(status, row["ended_sanction"])
    return StoredStatus(status, is_on_hold, parse_optional_timestamp(row["message_as_of"] or None), row["seq"])


def _restore_sanction(on_hold: CredentialStatus, sanction: str) -> CredentialStatus:
    """Return the sanction that a list's row has overwritten. It stays in force while that row is on hold."""
    lapses_on = on_hold.listed_on or on_hold.as_of.date()
    return replace(on_hold, status=sanction, lapses_on=lapses_on, term_ends_on=on_hold.expiration)


async def overrule(tx: Transaction, sanction: CredentialStatus, seq: int) -> None:
    """Replace a stored status with a sanction from a message, although the message is older."""
    await run_with_attribute_parameters(
        tx, "credentials.overrule", sanction, credential=sanction.stored_kind, match_key=sanction.key, seq=seq
    )


async def record_renewal(tx: Transaction, number: str, *, lapses_on: date, today: date, seq: int) -> bool:
    """Store an administrator's entry that a CSP registration was renewed. Return False if it is under a sanction.

    If the registration is already stored, ``number`` must be its stored spelling.
    """
    values = collect_parameters(
        "credentials.renew", number_key=number, lapses_on=lapses_on, as_of=UNDATED, seq=seq, listed_on=today
    )
    return await tx.run("credentials.renew", **values) == 1


async def csp_status(tx: Transaction, number: str) -> CredentialStatus | None:
    """Return what is known about a CSP registration, with its number as it is stored, or None."""
    row = await tx.row("credentials.csp", match_key=match_key("csp", number))
    if row is None:
        return None
    return build_from_row(CredentialStatus, row, kind="csp", scope=SHARED_SCOPE, number=row["number_key"])


async def set_number(tx: Transaction, account_id: str, kind: Kind, number: str) -> None:
    """Store that an account has the credential with this number from now on."""
    await tx.run(
        "credentials.hold_number", account_id=account_id, credential=kind, number_key=normalize_identifier(number)
    )
    if kind == "license":
        await license_scopes.follow(tx, account_id, license_scopes.build_scope(account_id))


async def list_sanctioned_kinds(tx: Transaction, account_id: str) -> set[Kind]:
    """Return which of an account's credentials are under a sanction."""
    return {row["credential"] for row in await tx.rows("credentials.sanctioned", account_id=account_id)}


async def set_numbers(tx: Transaction, account_id: str, form: Applicant) -> None:
    """Store the credentials that the applicant named on the form."""
    numbers: tuple[tuple[Kind, str | None], ...] = (
        ("csp", form.csp_number),
        ("dea", form.dea_number),
        ("license", form.license_number),
    )
    for kind, number in numbers:
        if number is not None and normalize_identifier(number):
            await set_number(tx, account_id, kind, number)


async def get_number(tx: Transaction, account_id: str, kind: Kind) -> str | None:
    """Return the normalized number of an account's credential, or None."""
    row = await tx.row("credentials.held_number", account_id=account_id, credential=kind)
    return str(row["number_key"]) if row is not None else None


async def list_for_account(tx: Transaction, account_id: str) -> list[HeldCredential]:
    """Return the credentials of an account that the licensing system knows."""
    rows = await tx.rows("credentials.held_by", account_id=account_id)
    return [_read_held_credential(account_id, row) for row in rows]


async def lapsed_without_suspension(
    tx: Transaction, today: date, *, page: int = 500
) -> AsyncIterator[Sequence[HeldCredential]]:
    """Yield the lapsed credentials that have not suspended their account yet, page by page.

    The caller decides whether the account's role requires them.
    """
    after = {"after_date": SortColumn("lapses_on", starts_after=""), **_BY_CREDENTIAL}
    async for rows in paged(tx, "credentials.lapsed_unnoticed", page=page, after=after, today=today):
        yield [_read_held_credential(row["account_id"], row) for row in rows]


async def changed_by_message(tx: Transaction, seq: int, *, page: int = 500) -> AsyncIterator[Sequence[HeldCredential]]:
    """Yield the credentials of accounts whose status one message changed, page by page."""
    async for rows in paged(tx, "credentials.told_by", page=page, after=_BY_CREDENTIAL, seq=seq):
        yield [_read_held_credential(row["account_id"], row) for row in rows]


async def iter_holders_lapsing(
    tx: Transaction, day: date, *, page: int = 500
) -> AsyncIterator[Sequence[CredentialHolder]]:
    """Yield the holders of credentials that end on a day."""
    async for rows in paged(tx, "credentials.lapsing_on", page=page, after=_BY_CREDENTIAL, lapses_on=day):
        yield [build_from_row(CredentialHolder, row, kind=row["credential"], name=full_name(row)) for row in rows]


async def iter_recent_suspensions(
    tx: Transaction, since: datetime, *, page: int = 500
) -> AsyncIterator[Sequence[Suspension]]:
    """Yield accounts that were suspended since the given time because of a credential, and still are."""
    after = {"after_no": SortColumn("no", starts_after=0)}
    async for rows in paged(tx, "credentials.suspended_since", page=page, after=after, moment=since):
        yield [build_from_row(Suspension, row) for row in rows]


async def count_recent_suspensions(tx: Transaction, since: datetime) -> int:
    """Return how many suspensions ``iter_recent_suspensions`` yields."""
    (row,) = await tx.rows("credentials.count_suspended_since", moment=since)
    return int(row["number"])


def _read_held_credential(account_id: str, row: Row) -> HeldCredential:
    return build_from_row(HeldCredential, row, account_id=account_id, kind=row["credential"])


async def list_holdings(tx: Transaction, kind: Kind, account_id: str | None, number: str | None) -> list[Holding]:
    """Return the named account if it has such a credential or, if none is named, the accounts with this number."""
    key = match_key(kind, number) if number and not account_id else None
    rows = await tx.rows("credentials.holdings", credential=kind, account_id=account_id, match_key=key)
    return [build_from_row(Holding, row) for row in rows]
