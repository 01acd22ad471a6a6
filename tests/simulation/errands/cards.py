"""Medical marijuana cards (rule 101)."""

from datetime import date

from messages.card import Card, CardChecked, CardListLoaded, CardRosterReceived, CardUnlistedEnded
from tests.simulation.errands import errand
from tests.simulation.office import ErrandOffice, expect_equal
from tests.simulation.story.cast import REGISTRY
from tests.simulation.story.script import CHIEF, on


@errand
async def replace_the_list_of_cards(office: ErrandOffice) -> None:
    """The registry sends two cards. An administrator uploads a later list that has only one."""
    clerk = await office.join(REGISTRY)
    kept, dropped = (
        Card(number=f"MM-{number}", date_of_birth=date(1980, 1, 31), valid_until=on(400)) for number in (1001, 1002)
    )
    await office.send(CardRosterReceived(as_of=office.now, cards=(kept, dropped)))
    upload = {"administrator": CHIEF, "as_of": office.now}
    await office.send(CardListLoaded(**upload, source="cards.csv", total=1, cards=(kept,)))
    await office.send(CardUnlistedEnded(**upload))
    for card, verdict in ((kept, "valid"), (dropped, "not valid")):
        reply = await office.ask(
            CardChecked, request_id=card.number, requester=clerk.registration_id, number=card.number,
            date_of_birth=card.date_of_birth,
        )  # fmt: skip
        expect_equal("the card", reply.card, verdict)
