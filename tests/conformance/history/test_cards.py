"""The marijuana registry learns whether a card is valid, and nothing else (rules 9, 101)."""

import json
from datetime import date, timedelta
from pathlib import Path

import pytest

from handlers.outcomes import Done, Refuse
from messages.answer_sealing import make_key, open_sealed, public_part
from messages.card import Card, CardChecked, CardListLoaded, CardRosterReceived, CardUnlistedEnded
from messages.message import kinds
from store.contract import Store
from tests.helpers.histories import SearchOffice
from tests.helpers.people import open_account
from tests.helpers.records import know_drugs

SAMPLES = Path(__file__).parents[3] / "messages" / "samples"
BORN = date(1980, 1, 31)


@pytest.fixture
async def office(store: Store) -> SearchOffice:
    """Robin Example has fills and a card. The registry has an account."""
    await know_drugs(store)
    await open_account(store, "REGISTRY", "Medical Marijuana Registry")
    office = SearchOffice(store)
    await office.fills("Robin", "Example", "1980-01-31", 2)
    await office.send(roster(office, valid_until=office.now.date()))
    return office


def roster(office: SearchOffice, *, valid_until: date, days_ago: int = 0) -> CardRosterReceived:
    """Return a list with Robin's card."""
    card = Card(number="MM-204118", date_of_birth=BORN, valid_until=valid_until)
    return CardRosterReceived(as_of=office.now - timedelta(days=days_ago), cards=(card,))


async def check(office: SearchOffice, number: str = "mm204118", born_on: date = BORN) -> str | None:
    """Return what the registry learns about a card."""
    answer = await office.open(
        CardChecked, requester="REGISTRY", request_id="R-1", number=number, date_of_birth=born_on
    )
    return answer.card


async def test_scenario_10(office: SearchOffice) -> None:
    """A registry account. It checks a card, then asks for a patient: the card is answered, the patient refused."""
    assert await check(office) == "valid"
    refusal = await office.refused("REGISTRY", "Robin", "Example", "1980-01-31")
    assert refusal.code == "no_queries"
    assert await office.count("conduct_cases") == 0


async def test_rule_101_a_card_is_valid_for_its_holder_until_its_last_day(office: SearchOffice) -> None:
    """An older list does not change what a newer one said. The store has no number."""
    assert await check(office, "MM-204119") == "not valid"
    assert await check(office, born_on=date(1980, 1, 30)) == "not valid"
    await office.send(roster(office, valid_until=date(2000, 1, 1), days_ago=1))
    assert await check(office) == "valid"
    rows = await office.store.read(lambda tx: tx.rows("every.cards"))
    assert "204118" not in str([tuple(row) for row in rows])
    office.now += timedelta(days=1)
    assert await check(office) == "not valid"


async def test_rule_101_a_list_ends_cards_only_when_an_administrator_means_it(office: SearchOffice) -> None:
    """Neither a wrong birth date, nor a cut list, nor an older list ends Robin's card by itself."""
    office.now += timedelta(minutes=1)
    about = {"administrator": "a@example.org", "as_of": office.now}

    async def load(number: str, born_on: date = BORN, **more: object) -> Done | Refuse:
        card = Card(number=number, date_of_birth=born_on, valid_until=office.now.date())
        return await office.send(CardListLoaded(**about | more, source="cards.csv", total=2, cards=(card,)))

    assert (await load("MM-204118", date(1980, 1, 30))).code == "ends_many_cards"
    assert (await load("MM-204118", date(1980, 1, 30), as_of=office.now - timedelta(days=1))).result == {"ended": 0}
    await load("MM-1")
    assert (await office.send(CardUnlistedEnded(**about))).code == "not_the_whole_list"
    await load("MM-2")
    older = about | {"as_of": office.now - timedelta(days=1)}
    assert (await office.send(CardUnlistedEnded(**older))).code == "not_the_whole_list"
    assert await check(office) == "valid"
    assert (await office.send(CardUnlistedEnded(**about))).result == {"ended": 1}
    assert [await check(office, number) for number in ("MM-204118", "MM-1")] == ["not valid", "valid"]
    assert (await load("MM-1", date(1980, 1, 30), is_confirmed=True)).result == {"ended": 1}


async def test_rule_101_no_encrypted_answer_brings_the_registry_to_a_patient(office: SearchOffice) -> None:
    """Whatever this account asks, no fill is in the answer."""
    asking = [kind for kind, model in kinds().items() if "answer_key" in model.model_fields]
    assert "history.requested" in asking
    for kind in asking:
        key = make_key()
        who, *others = kinds()[kind].acted_by
        sample = json.loads((SAMPLES / f"{kind}.json").read_text())
        omitted = {name for name in others if not kinds()[kind].model_fields[name].is_required()}
        body = {name: value for name, value in sample.items() if name not in omitted}
        body |= {who: "registry@example.org" if who == "administrator" else "REGISTRY", "answer_key": public_part(key)}
        outcome = await office.send(kinds()[kind].model_validate_json(json.dumps(body)))
        assert isinstance(outcome, Done | Refuse)
        if isinstance(outcome, Done):
            assert "prescription" not in open_sealed(str((outcome.result or {})["sealed"]), key), kind
    assert await office.count("history_releases") == 0
