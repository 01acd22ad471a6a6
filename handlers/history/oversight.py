"""Collect what only administrators and the patient see: who looked, and alerts of users (rules 28, 104, 124)."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from typing import Final

from handlers.history.audit_rows import typed_names
from handlers.patients.keys import KEY_DIGITS, Person, key_and_part, patient_key
from handlers.patients.model import Counts, Form, compare
from handlers.patients.name_variants import form_of_names
from handlers.patients.persons import entries_of, known_with, owned_by
from handlers.patients.unprojected_records import Unread
from handlers.program.policy import Policy
from messages.history import Criteria
from messages.history_report import Access, PostedAlert
from store.contract import Transaction, as_moment
from store.history import releases, searches
from store.history.searches import Search, Span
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


async def searches_for(tx: Transaction, typed: Criteria, people: Collection[str], span: Span) -> list[Search]:
    """Return the searches that got or offered these patients, and those that named them and got nobody's fills.

    Without ``people``, only the typed name counts. A search for that name may then have got anybody's fills.
    """
    born_on = typed.date_of_birth.isoformat()
    spellings = {form_of_names(typed.last_name, typed.first_name, born_on, "", "")}
    if people:
        ids, unread = await _ids_of(tx, people), Unread(tx)
        await unread.read([born_on])
        known = await known_with(unread, {patient_id[:KEY_DIGITS] for patient_id in people})
        written = {tuple(entry.row[6:9]) for entry in entries_of(people, known)}
        spellings = {form_of_names(last, first, day, "", "") for last, first, day in written} or spellings
    else:  # `review.requested` is stored under a key, also for somebody without fills
        ids = {patient_key(Person(typed.last_name, typed.first_name, born_on, sex, typed.zip or "")) for sex in "FMU"}
    found: dict[int, Search] = {}
    for key in sorted({patient_id[:KEY_DIGITS] for patient_id in ids}):
        under_key = await searches.by_key(tx, key, span)
        found |= {search.seq: search for search in under_key if _is_one_of(search.patient_id, ids)}
    for day in sorted({form.born_on for form in spellings}):
        for search in await searches.by_birth_date(tx, day, span):
            if people and search.patient_ids:  # the report says who was meant
                is_meant = any(_is_one_of(patient_id, ids) for patient_id in search.patient_ids)
            else:
                is_meant = _has_name(search, spellings)
            if is_meant:
                found[search.seq] = search
    return [*found.values()]


def _has_name(search: Search, spellings: Collection[Form]) -> bool:
    """Return whether the user typed one of these names, perhaps with a slip or in a short form."""
    typed = [
        form_of_names(name.last_name, name.first_name, name.date_of_birth.isoformat(), "", "")
        for name in typed_names(search)
    ]
    return any("other" not in compare(form, spelling, Counts()).levels[:2] for form in typed for spelling in spellings)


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
