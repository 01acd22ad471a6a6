"""Undoing merges gives every patient key back to the person to whom it belonged before (rule 119)."""

from random import Random
from typing import cast

import pytest

from handlers.outcomes import Done, Refuse
from messages.patient import PatientMerged, PatientMergeUndone, PatientSplit
from store.contract import Store, Transaction
from store.patients import patients
from tests.helpers.histories import SearchOffice

KEYS = [character * 32 for character in "abcdef"]
A, B, C, D, *_ = KEYS


async def merge(office: SearchOffice, into: str, *same_as: str) -> int:
    """Merge patients, and return the number under which this can be undone."""
    outcome = await office.send(
        PatientMerged(patient_id=into, same_as=same_as, administrator="a@example.org", reason="One person.")
    )
    assert isinstance(outcome, Done)
    return cast("int", (outcome.result or {}).get("proposal", 0))


async def undo(office: SearchOffice, number: int) -> Done | Refuse:
    """Undo a merge."""
    return await office.send(PatientMergeUndone(proposal=number, administrator="a@example.org", reason="Two persons."))


async def owners(store: Store) -> dict[str, str]:
    """Return the patient of each key."""

    async def unit(tx: Transaction) -> dict[str, str]:
        return {key: await patients.find_patient_id(tx, key) for key in KEYS}

    return await store.read(unit)


@pytest.mark.parametrize("seed", range(3))
async def test_rule_119_each_undone_merge_restores_the_state_before_it(store: Store, seed: int) -> None:
    """After several merges in a row, undoing the last one always gives the persons before it."""
    office, chance = SearchOffice(store), Random(seed)
    states, numbers = [await owners(store)], list[int]()
    for _ in range(5):
        into, *others = chance.sample(KEYS, chance.choice((2, 2, 3)))
        if number := await merge(office, into, *others):
            numbers.append(number)
            states.append(await owners(store))
    assert len(numbers) > 1
    for number in reversed(numbers):
        assert await owners(store) == states.pop()
        assert isinstance(await undo(office, number), Done)
    assert await owners(store) == states.pop() == dict(zip(KEYS, KEYS, strict=True))


async def test_rule_119_an_earlier_merge_is_undone_and_the_later_one_stays(store: Store) -> None:
    """B and C were merged into A, and A into D. Only B and C were wrong: they leave, and A stays with D."""
    office = SearchOffice(store)
    await merge(office, B, C)
    wrong = await merge(office, A, B)
    later = await merge(office, D, A)
    assert await undo(office, wrong) == Done({"patient_ids": [B, D]})
    assert await owners(store) == dict(zip(KEYS, (D, B, B, D, *KEYS[4:]), strict=True))
    refusal = await undo(office, wrong)
    assert isinstance(refusal, Refuse)
    assert refusal.code == "not_merged"
    assert isinstance(await undo(office, later), Done)
    assert (await owners(store))[A] == A


async def test_rule_119_a_patient_who_is_split_off_takes_the_own_keys_along(store: Store) -> None:
    """C belonged to B before B was merged into A."""
    office = SearchOffice(store)
    await merge(office, B, C)
    await merge(office, A, B)
    split = PatientSplit(patient_id=A, split_off=B, administrator="a@example.org", reason="Two persons.")
    assert await office.send(split) == Done({"patient_id": B})
    assert await owners(store) == dict(zip(KEYS, (A, B, B, *KEYS[3:]), strict=True))
