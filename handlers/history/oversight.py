"""Collect what only administrators and the patient see: who looked, and alerts of users (rules 28, 104)."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from typing import Final

from handlers.patients.keys import KEY_DIGITS, key_and_part
from handlers.patients.persons import owned_by
from handlers.program.policy import Policy
from messages.history_report import Access, PostedAlert
from store.contract import Transaction, as_moment
from store.history import releases
from store.patients import alerts, patients

_ACCESS_MAX: Final = 2000
_NO_PART: Final = "-"
"""Behind a key, this selects only what names the key alone."""


async def who_looked(
    tx: Transaction, people: Collection[str], policy: Policy, *, is_for_patient: bool
) -> tuple[Access, ...]:
    """Return who got these patients' fills, newest first. Patients do not learn of open investigations (rule 104)."""
    ids = await _ids_of(tx, people)
    return tuple(
        Access(
            at=as_moment(row["released_at"]).astimezone(policy.zone),
            name=row["name"],
            role=row["role"],
            on_behalf_of=row["on_behalf_of"],
        )
        for row in await releases.of_keys(tx, {one[:KEY_DIGITS] for one in ids}, most=_ACCESS_MAX)
        if _is_one_of(row["patient_id"], ids) and not (is_for_patient and row["open_cases"])
    )


async def posted_alerts(tx: Transaction, people: Collection[str], policy: Policy) -> tuple[PostedAlert, ...]:
    """Return the alerts that users posted about these patients, newest first (rule 28)."""
    ids = await _ids_of(tx, people)
    return tuple(
        PostedAlert(
            posted_at=as_moment(row["posted_at"]).astimezone(policy.zone),
            author=row["author"],
            concern=row["concern"],
            text=row["text"],
        )
        for row in await alerts.of_keys(tx, {one[:KEY_DIGITS] for one in ids})
        if _is_one_of(row["patient_key"] + row["part"], ids)
    )


async def _ids_of(tx: Transaction, people: Collection[str]) -> set[str]:
    """Return all ids that stand for these patients now."""
    decided = {(await patients.resolve(tx, *key_and_part(one)))[1] for one in people}
    merged = {one for ids in (await patients.keys_of(tx, decided)).values() for one in ids}
    if not decided.issuperset(people):  # namesakes and animals have only a part of what their keys have
        merged = {one + _NO_PART for one in merged}
    return {*people, *merged, *(await owned_by(tx, people)).ids}


def _is_one_of(patient_id: str, ids: Iterable[str]) -> bool:
    """Tell whether an id names one of these patients. An id without a part stands for all persons who share the key."""
    return any(one.startswith(patient_id) or patient_id.startswith(one) for one in ids)
