"""Find the persons whom a user may mean (rules 82–87). A search creates nobody and merges nobody."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import date
from typing import Final

from handlers.history.matching import POINTS_MIN, Names, Wanted, is_exact, points
from handlers.history.originals import read_original
from handlers.reviews.patient_identity import name_words, part_of, sounds_of
from handlers.reviews.projection import identity_in
from messages.history import Criteria
from messages.history_report import ListedPerson
from store.contract import Row, Transaction
from store.history import fills, identities
from store.history.identities import Identity
from store.reviews import patients

LISTED_MAX: Final = 10
_FIRST_DAY, _LAST_DAY = date(1, 1, 1), date(9999, 12, 31)


@dataclass(frozen=True, slots=True)
class Match:
    """A person who may be meant, with the written form that fits best, and the town of the newest fill."""

    patient_id: str
    identity: Identity
    points: float
    is_exact: bool
    town: str = ""

    def shown(self, no: int) -> ListedPerson:
        """Return what the user sees of this person."""
        one = self.identity
        return ListedPerson(
            no=no,
            last_name=one.last_name,
            first_name=one.first_name,
            date_of_birth=date.fromisoformat(one.born_on),
            gender=one.gender,
            town=self.town,
            is_exact=self.is_exact,
        )


async def find_persons(tx: Transaction, criteria: Criteria, *, is_animal: bool = False) -> list[Match]:
    """Return the persons who fit, the exact ones first, then the most similar."""
    wanted = Wanted(
        Names.written(criteria.last_name, criteria.first_name),
        criteria.date_of_birth.isoformat(),
        criteria.gender or "",
        (criteria.zip or "")[:5],
    )
    unread = (await fills.unread(tx, [wanted.born_on], from_on=_FIRST_DAY, to_on=_LAST_DAY)).rows
    found = await identities.candidates(
        tx,
        born_on=wanted.born_on,
        sounds=sounds_of(criteria.last_name, criteria.first_name),
        zip_code=wanted.zip,
        is_animal=is_animal,
    )
    new = [one for one in map(identity_in, unread) if one.is_animal == is_animal]
    scored = [(points(wanted, one), is_exact(wanted, one), one) for one in {*found, *new}]
    near = [one for one in scored if one[0] >= POINTS_MIN or one[1]]
    person_of = await persons_of(tx, {(one.patient_key, one.zip) for _, _, one in near})
    best: dict[str, Match] = {}
    zips: dict[str, set[str]] = {}
    for score, exact, one in sorted(near, key=lambda one: (one[1], one[0]), reverse=True):
        patient_id = person_of[one.patient_key, one.zip]
        best.setdefault(patient_id, Match(patient_id, one, score, exact))
        zips.setdefault(patient_id, set()).add(one.zip)
    listed = [
        Match(one.patient_id, one.identity, one.points, one.is_exact and _had(wanted.zip, zips[one.patient_id]))
        for one in best.values()
    ]
    newest = await _newest_rows(tx, listed[: LISTED_MAX * 2], unread)
    described = [_described(one, newest[one.patient_id], criteria) for one in listed if one.patient_id in newest]
    return sorted(described, key=lambda one: (one.is_exact, one.points), reverse=True)


def _had(zip_code: str, zips: Iterable[str]) -> bool:
    return not zip_code or zip_code in zips


async def persons_of(tx: Transaction, forms: Iterable[tuple[str, str]]) -> Mapping[tuple[str, str], str]:
    """Return the present patient id of each patient key and ZIP code."""
    ids = {(key, zip_code): key for key, zip_code in forms}
    shared = await patients.merged_or_told_apart(tx, {key for key, _ in ids}) if ids else set()
    apart = await patients.told_apart(tx, shared) if shared else {}
    for key, zip_code in ids:
        if key in shared:
            one = key + part_of(key, zip_code) if apart.get(key) else key
            ids[key, zip_code] = await patients.patient_of(tx, one)
    return ids


async def _newest_rows(tx: Transaction, found: Sequence[Match], unread: Sequence[Row]) -> Mapping[str, Row]:
    """Return the newest fill of each person. A written form without fills belongs to nobody any more."""
    if not found:
        return {}
    keys = {one.identity.patient_key for one in found}
    known = await fills.newest(tx, keys)
    oldest_first = sorted((*known, *unread), key=lambda row: str(row["filled_on"]))
    forms = [(one.patient_key, one.zip) for one in map(identity_in, oldest_first)]
    person_of = await persons_of(tx, forms)
    return {person_of[form]: row for form, row in zip(forms, oldest_first, strict=True)}


def _described(one: Match, newest: Row, criteria: Criteria) -> Match:
    original = read_original(newest["original"])
    middle, asked = original("PAT09"), criteria.middle_name or ""
    is_other = bool(middle and asked) and name_words(middle)[0][:1] != name_words(asked)[0][:1]
    return Match(one.patient_id, one.identity, one.points, one.is_exact and not is_other, original("PAT14"))
