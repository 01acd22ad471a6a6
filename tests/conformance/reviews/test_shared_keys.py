"""Two persons of equal names, birth date and sex: told apart and joined again, on both engines, whatever comes when."""

import asyncio
from random import Random

import pytest

from handlers.outcomes import Done, Outcome, Refuse
from store.contract import Store, Transaction
from store.patients import patients
from store.patients.patients import Decision
from tests.conformance.conftest import Gate, OpenStore
from tests.conformance.shared_keys import NAMES, ZIPS, StoreAndModel, key, one_of, open_both
from tests.helpers.databases import rows
from tests.unit.handlers.bench import NOW

pytestmark = pytest.mark.concurrent

HARTFORD, NEW_HAVEN, _ = ZIPS
ROBIN = key("ROBIN")
HERE, THERE = one_of("ROBIN", HARTFORD), one_of("ROBIN", NEW_HAVEN)


@pytest.fixture
async def both(store: Store) -> StoreAndModel:
    """One Robin in Hartford, another in New Haven, born on one day."""
    both = await open_both(store)
    await both.fill("0", "ROBIN", HARTFORD, 0)
    await both.fill("20", "ROBIN", NEW_HAVEN, 20)
    await both.project()
    return both


def code(outcome: Outcome) -> str | None:
    """Why it was refused; None when it was not."""
    return outcome.code if isinstance(outcome, Refuse) else None


async def treated(both: StoreAndModel) -> dict[str, int]:
    """How many records each patient's treatments hold, once the projection is done."""
    await both.project()
    found: dict[str, int] = {}
    for patient, records in await rows(both.store, "SELECT patient_id, records FROM treatments"):
        found[patient] = found.get(patient, 0) + records
    return found


async def test_told_apart_each_has_treatments_of_the_own_records(both: StoreAndModel) -> None:
    """What came before and what comes later, a revision to another ZIP code and a void: each is whose ZIP code it names."""
    assert await treated(both) == {ROBIN: 2}
    assert await both.separate("ROBIN") == Done({"patient_ids": [*sorted([HERE, THERE])]})
    assert await treated(both) == {HERE: 1, THERE: 1}
    await both.fill("40", "ROBIN", NEW_HAVEN + "-1234", 40)
    assert await treated(both) == {HERE: 1, THERE: 2}
    await both.fill("0", "ROBIN", NEW_HAVEN, 0, status="revise")
    assert await treated(both) == {THERE: 3}
    await both.void("20")
    assert await treated(both) == {THERE: 2}


async def test_joined_again_everything_is_as_it_was(both: StoreAndModel) -> None:
    """The undoing leaves nothing behind but the history of both decisions."""
    before = await both.tables()
    await both.separate("ROBIN")
    await both.project()
    assert await both.rejoin("ROBIN") == Done({"patient_id": ROBIN})
    await both.project()
    assert await both.tables() == before
    history = await rows(both.store, "SELECT act, patient_key, decided_by FROM patient_links ORDER BY no")
    assert history == [("told_apart", ROBIN, "a@example.org"), ("rejoined", ROBIN, "a@example.org")]


async def test_who_moved_has_two_ids_which_are_merged_and_split(both: StoreAndModel) -> None:
    """One of the two moves: the new ZIP code is merged with the old one; while it is, the key is not joined again."""
    await both.separate("ROBIN")
    moved = one_of("ROBIN", ZIPS[2])
    await both.fill("40", "ROBIN", ZIPS[2], 40)
    assert await both.merge(HERE, moved) == Done({"patient_id": HERE, "merged": 1, "proposal": 1})
    assert await treated(both) == {HERE: 2, THERE: 1}
    refused = await both.rejoin("ROBIN")
    assert isinstance(refused, Refuse)
    assert (refused.code, moved in refused.text) == ("merged", True)
    await both.split(HERE, moved)
    assert await treated(both) == {HERE: 1, THERE: 1, moved: 1}


async def test_which_of_two_a_merged_key_belongs_to_is_not_guessed(both: StoreAndModel) -> None:
    """A merged key is split off before its persons are told apart; told apart, the key alone is nobody to merge."""
    kim = key("KIM")
    await both.merge(ROBIN, kim)
    assert [code(await both.separate(name)) for name in NAMES] == ["merged", "merged"]
    await both.split(ROBIN, kim)
    assert code(await both.merge(kim, HERE)) == "not_told_apart"
    await both.separate("ROBIN")
    assert code(await both.separate("ROBIN")) == "told_apart"
    assert [code(await both.merge(*pair)) for pair in ((kim, ROBIN), (ROBIN, kim))] == ["told_apart", "told_apart"]
    assert code(await both.merge(kim, THERE)) is None
    assert await treated(both) == {HERE: 1, kim: 1}


async def test_rule_51_a_review_counts_for_the_one_it_named(both: StoreAndModel) -> None:
    """By ZIP code or by the one's own id; of the key alone it counts for both while nobody knew, and is refused then."""
    await both.review(0, name="ROBIN", patient_id=ROBIN)
    await both.review(20, name="ROBIN", zip_code=HARTFORD)
    await both.separate("ROBIN")
    await both.project()
    assert await rows(both.store, "SELECT patient_id, written_on FROM missed_reviews") == [(THERE, "2026-03-22")]
    assert code(await both.review(20, name="ROBIN", patient_id=ROBIN)) == "told_apart"
    assert await both.review(20, name="ROBIN", patient_id=THERE) == Done({"patient_id": THERE})
    await both.project()
    assert await rows(both.store, "SELECT patient_id FROM missed_reviews") == []
    await both.rejoin("ROBIN")
    assert await both.review(0, name="ROBIN", patient_id=THERE) == Done({"patient_id": ROBIN})


async def test_two_decisions_at_once_see_each_other(store: Store, open_store: OpenStore, gate: Gate) -> None:
    """A merging that begins while a telling apart is not over waits, and then knows of it."""

    async def separate_directly(tx: Transaction) -> None:
        await patients.lock_decisions(tx)
        await gate.hold()
        assert await patients.split_key(tx, ROBIN, Decision(by="a@example.org", reason="Two persons.", now=NOW, seq=1))

    async def merge(tx: Transaction) -> dict[str, bool]:
        await patients.lock_decisions(tx)
        return dict(await patients.load_split_keys(tx, [ROBIN]))

    other = await open_store()
    telling = asyncio.create_task(store.write(separate_directly))
    await gate.reached.wait()
    merging = asyncio.create_task(other.write(merge))
    await other.read(lambda tx: patients.resolve(tx, ROBIN, ""))
    gate.open()
    await telling
    assert await merging == {ROBIN: True}


@pytest.mark.long
@pytest.mark.parametrize("seed", range(6))
async def test_any_order_ends_as_the_model_says_and_as_a_rebuild(store: Store, seed: int) -> None:
    """Records, revisions, voids, reviews, mergings and tellings apart in any order, projected now and then."""
    chance, both = Random(seed), await open_both(store)
    refused = 0
    for _ in range(60):
        refused += isinstance(await _act(both, chance), Refuse)
        if chance.random() < 0.3:
            await both.project()
            assert (await both.tables())["missed_reviews"] == both.missed()
    await both.project()
    tables = await both.tables()
    assert tables["missed_reviews"] == both.missed()
    assert sum(records for *_, records, _, _ in tables["treatments"]) == len(both.records)
    assert await both.rebuilt() == tables
    assert refused


async def _act(both: StoreAndModel, chance: Random) -> Outcome | None:
    """Something is said."""
    name, zip_code, day = chance.choice(NAMES), chance.choice(ZIPS), chance.randrange(60)
    ids = [*map(key, NAMES), *(one_of(name, zip_code) for name in NAMES for zip_code in ZIPS)]
    number = str(chance.randrange(30))
    known = both.records.get(number)
    match chance.choice(
        ("fill", "fill", "fill", "void", "review", "review", "id", "merge", "split", "apart", "rejoin")
    ):
        case "fill":
            day = int(number) if known is None else known[2]
            await both.fill(number, name, zip_code, day, status="new" if known is None else "revise")
        case "void" if known is not None:
            await both.void(number)
        case "review":
            return await both.review(day, name=name, zip_code=zip_code)
        case "id":
            return await both.review(day, name=name, patient_id=chance.choice((key(name), one_of(name, zip_code))))
        case "merge":
            return await both.merge(*chance.sample(ids, 2))
        case "split" if both.aliases:
            one = chance.choice(sorted(both.aliases))
            return await both.split(both.aliases[one], one)
        case "apart":
            return await both.separate(name)
        case "rejoin":
            for one, patient in list(both.aliases.items()):  # everything is split off first, as the refusal says
                if key(name) in (one[:32], patient[:32]):
                    await both.split(patient, one)
            return await both.rejoin(name)
    return None
