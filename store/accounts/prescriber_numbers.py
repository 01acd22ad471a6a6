"""Store which account each reported pair of DEA number and NPI identifies (rule 21).

The projection adds the pairs of DEA number and NPI that it finds in new records. Whatever opens or closes an account,
or changes its numbers or its approved name, must call ``rematch_account``. So the projection needs only one query for a
whole batch of records, which usually returns nothing. A record without a DEA number has no stored pair, so ``match_npis`` looks
up its account each time.

A prescriber can have several DEA numbers, and their records are all counted under one main number. When that assignment changes
for a DEA number, ``additional_dea_numbers.recount`` marks the affected patients to be counted again.
"""

from __future__ import annotations

import json
from collections import defaultdict
from collections.abc import Collection, Iterable, Sequence
from typing import NamedTuple

from store.accounts import numbers
from store.contract import Row, Transaction
from store.reviews import additional_dea_numbers, reviews

NumberPair = tuple[str, str]
"""A DEA number, with its suffix if it has one, and an NPI that a record has together."""


class AccountMatch(NamedTuple):
    """A pair of numbers and its account, in the order of the table's columns."""

    dea: str
    """The DEA number as records have it. It is empty in a result of ``match_npis``."""
    npi: str
    """The NPI that was reported with it."""
    account_id: str = ""
    """The open account that has the DEA number, or else the one that has the NPI. It is empty if there is neither."""
    counts_as: str = ""
    """For a match by NPI, the number under which the account's records are counted. Otherwise it is empty."""
    last_name: str = ""
    """For a match by NPI, the last name on the approved form, which the user cannot change."""
    first_name: str = ""
    """For a match by NPI, the first name on that form."""


async def find_unseen(tx: Transaction, pairs: Collection[NumberPair]) -> list[NumberPair]:
    """Return the pairs that are not stored yet."""
    rows = await tx.rows("prescriber_numbers.unseen", pairs=json.dumps(sorted(pairs)))
    return [(row["dea"], row["npi"]) for row in rows]


async def add_pairs(tx: Transaction, pairs: Collection[NumberPair]) -> None:
    """Store new pairs with their accounts."""
    await numbers.lock(tx)  # An account that is being opened would not see these pairs, and we would not see it.
    matches = await match_accounts(tx, pairs)
    await tx.insert_all("prescriber_numbers.put", matches)
    await additional_dea_numbers.recount(tx, sorted({match.dea for match in matches if match.counts_as}))


async def rematch_account(tx: Transaction, account_id: str) -> None:
    """Update the pairs that a change of this account may affect, and mark the patients whose prescriber changes."""
    own_numbers = await reviews.load_prescriber_numbers(tx, account_id)
    await _rematch(tx, await _load_with_numbers(tx, own_numbers, account_id))
    if own_numbers.npi:  # Some records may have no other number.
        await additional_dea_numbers.recount(tx, [own_numbers.npi])


async def list_pairs(tx: Transaction, *, after: NumberPair, limit: int) -> list[NumberPair]:
    """Return the next stored pairs in order."""
    return [(match.dea, match.npi) for match in await _load_page(tx, after, limit)]


async def rematch_page(tx: Transaction, *, after: NumberPair, limit: int) -> None:
    """Update the pairs that ``list_pairs`` returns for the same arguments."""
    await numbers.lock(tx)
    await _rematch(tx, await _load_page(tx, after, limit))


async def _load_page(tx: Transaction, after: NumberPair, limit: int) -> list[AccountMatch]:
    after_dea, after_npi = after
    rows = await tx.rows("prescriber_numbers.page", dea=after_dea, npi=after_npi, limit=limit)
    return [AccountMatch._make(row) for row in rows]


async def _rematch(tx: Transaction, stored: Sequence[AccountMatch]) -> None:
    current = await match_accounts(tx, [(match.dea, match.npi) for match in stored])
    changed = []
    reassigned_numbers = set()
    for old_match, new_match in zip(stored, current, strict=True):
        if old_match == new_match:
            continue
        changed.append(new_match)
        if old_match.counts_as or new_match.counts_as:
            reassigned_numbers.add(new_match.dea)
    if changed:
        await tx.insert_all("prescriber_numbers.put", sorted(changed))
        await additional_dea_numbers.recount(tx, sorted(reassigned_numbers))


async def load_npi_matches(tx: Transaction, dea_numbers: Collection[str]) -> list[AccountMatch]:
    """Return the stored matches by NPI under these DEA numbers."""
    rows = await _select_by_numbers(tx, "prescriber_numbers.npi_matches", dea_numbers)
    return sorted(AccountMatch._make(row) for row in rows)


async def match_npis(tx: Transaction, record_numbers: Iterable[str]) -> list[AccountMatch]:
    """Return a match for each of these numbers that is the NPI of an open account. DEA numbers are ignored."""
    pairs = sorted({("", number) for number in record_numbers if number.isdigit()})
    return [match for match in await match_accounts(tx, pairs) if match.counts_as]


async def is_main_number_shared(tx: Transaction, match: AccountMatch) -> bool:
    """Return whether the closed accounts with the NPI of a match, if there are any, all have its main number too."""
    rows = await tx.rows("prescriber_numbers.npi_registrations", npi=match.npi)
    other_ids = sorted({row["registration_id"] for row in rows} - {match.account_id})
    accounts = await tx.rows("reviews.of_accounts", ids=json.dumps(other_ids)) if other_ids else ()
    return all(match.counts_as in reviews.read_numbers(account) for account in accounts)


async def find_unregistered_numbers(tx: Transaction, own_numbers: Collection[str]) -> set[str]:
    """Return the DEA numbers that no account has, and that were reported with the NPI among a prescriber's numbers."""
    stored = await _load_with_numbers(tx, own_numbers)
    return {match.dea for match in stored if match.counts_as in own_numbers}


async def find_dea_numbers(tx: Transaction, npis: Collection[str]) -> set[str]:
    """Return every DEA number that was reported with one of these NPIs, whichever account has either number."""
    return {match.dea for match in await _load_with_numbers(tx, npis) if match.npi in npis}


async def is_institution_number(tx: Transaction, number: str) -> bool:
    """Return whether a prescriber has registered with this DEA number of an institution, and a suffix."""
    return await tx.row("prescriber_numbers.institution", number=number) is not None


async def _load_with_numbers(tx: Transaction, own_numbers: Iterable[str], account_id: str = "") -> list[AccountMatch]:
    numbers_json = json.dumps(sorted(own_numbers))
    rows = await tx.rows("prescriber_numbers.with_numbers", numbers=numbers_json, account_id=account_id)
    return [AccountMatch._make(row) for row in rows]


async def match_accounts(tx: Transaction, pairs: Collection[NumberPair]) -> list[AccountMatch]:
    """Return the account that each pair identifies now, in the same order. The pairs need not be stored."""
    dea_holders = await find_dea_holders(tx, {dea for dea, _ in pairs if dea})
    npi_holders = await _find_npi_holders(tx, {npi for dea, npi in pairs if dea not in dea_holders})
    main_numbers = {npi: await _find_main_number(tx, holder["account_id"]) for npi, holder in npi_holders.items()}
    matches = []
    for dea, npi in pairs:
        if dea in dea_holders:
            matches.append(AccountMatch(dea, npi, account_id=dea_holders[dea]))
        elif holder := npi_holders.get(npi):
            match = AccountMatch(
                dea=dea,
                npi=npi,
                account_id=holder["account_id"],
                counts_as=main_numbers[npi],
                last_name=holder["last_name"],
                first_name=holder["first_name"],
            )
            matches.append(match)
        else:
            matches.append(AccountMatch(dea, npi))
    return matches


async def find_dea_holders(tx: Transaction, dea_numbers: Collection[str]) -> dict[str, str]:
    """Return the open account that has each of these DEA numbers, for the numbers that have one."""
    rows = await _select_by_numbers(tx, "prescriber_numbers.dea_holders", dea_numbers)
    return {row["dea"]: row["account_id"] for row in rows}


async def load_holder_roles(tx: Transaction, dea_or_npi_numbers: Collection[str]) -> list[tuple[str, str]]:
    """Return each of these numbers with the role of each open account that has it."""
    npis = {number for number in dea_or_npi_numbers if number.isdigit()}
    dea_rows = await _select_by_numbers(tx, "prescriber_numbers.dea_holders", set(dea_or_npi_numbers) - npis)
    npi_rows = await _select_by_numbers(tx, "prescriber_numbers.npi_holders", npis)
    return [(row["dea"], row["role"]) for row in dea_rows] + [(row["npi"], row["role"]) for row in npi_rows]


async def _find_npi_holders(tx: Transaction, npis: Collection[str]) -> dict[str, Row]:
    """Return the open account of each NPI. An NPI that several accounts share identifies none of them."""
    holders: dict[str, list[Row]] = defaultdict(list)
    for row in await _select_by_numbers(tx, "prescriber_numbers.npi_holders", npis):
        holders[row["npi"]].append(row)
    return {npi: rows[0] for npi, rows in holders.items() if len(rows) == 1}


async def _find_main_number(tx: Transaction, account_id: str) -> str:
    """Return the number under which the records with an account's own DEA number are counted. Without any, it is the NPI."""
    (row,) = await tx.rows("reviews.numbers", account_id=account_id)
    own_numbers = reviews.read_numbers(row)
    held_number = additional_dea_numbers.format_reported_number(row["held_dea"])
    # ``own_numbers.dea`` is from the registration form, and ``others`` has the account's remaining DEA numbers.
    candidates = (held_number, own_numbers.dea, *own_numbers.others, own_numbers.npi)
    number = next(candidate for candidate in candidates if candidate in own_numbers)
    if not row["further"]:  # Most accounts have no additional numbers, and a patient report waits for each query.
        return number
    main_numbers = await additional_dea_numbers.load_main_numbers(tx, [number])
    return main_numbers.get(number, number)


async def _select_by_numbers(tx: Transaction, statement: str, dea_or_npi_numbers: Collection[str]) -> Sequence[Row]:
    return await tx.rows(statement, numbers=json.dumps(sorted(dea_or_npi_numbers))) if dea_or_npi_numbers else ()
