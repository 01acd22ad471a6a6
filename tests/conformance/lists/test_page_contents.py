"""A page of a list has a bounded size, is read with its list's model, and is encrypted unless it is public."""

from typing import get_args, get_type_hints

import pytest
from pydantic import ValidationError

from handlers.lists.reading import REGISTERED_LISTS
from messages.conduct import ConductNoted, ConductReported
from messages.list import ITEM_MODELS, PUBLIC_LISTS, ListPage, ListRequested
from messages.ticket import TicketOpened, TicketReplyReceived
from tests.helpers.histories import SearchOffice
from tests.helpers.lists import ADMINISTRATOR, read

ROBIN = "robin@example.org"
LONG_TEXTS = [f"{number} " + "\N{PILL}" * 3990 for number in range(60)]


@pytest.fixture
def office(store):
    return SearchOffice(store)


async def read_parts(office, name, **reader):
    """Return the texts of each part of the only item's history, beginning with the earliest."""
    parts, earlier_steps = [], None
    while earlier_steps or not parts:
        (item,) = (await read(office, name, earlier_steps=earlier_steps, **reader)).items
        assert len(item.model_dump_json().encode()) < 500_000
        parts.insert(0, [step.text for step in item.steps if step.text in LONG_TEXTS])
        earlier_steps = item.earlier_steps
    return parts


@pytest.mark.parametrize(("count", "part_count"), [(20, 1), (60, 3)])
async def test_every_step_of_a_long_history_can_be_read(office, count, part_count):
    ticket = {"requester_name": "Robin", "requester_email": ROBIN, "subject": "Loop", "description": "Help"}
    await office.send(TicketOpened(ticket_id="T-1", category="low", **ticket))
    await office.send(ConductReported(case_id="C-1", what="suspected_misuse", text="Seen"))
    for text in LONG_TEXTS[:count]:
        await office.send(TicketReplyReceived(ticket_id="T-1", requester_email=ROBIN, reply=text))
        await office.send(ConductNoted(case_id="C-1", actor=ADMINISTRATOR, note=text))
    for parts in (
        await read_parts(office, "tickets", address=ROBIN),
        await read_parts(office, "open_tickets", staff=ADMINISTRATOR),
        await read_parts(office, "conduct_cases", administrator=ADMINISTRATOR),
    ):
        assert (len(parts), [text for part in parts for text in part]) == (part_count, LONG_TEXTS[:count])


def test_each_list_is_read_with_the_model_that_it_builds():
    built = {name: get_args(get_type_hints(one.build)["return"])[0] for name, one in REGISTERED_LISTS.items()}
    assert built == ITEM_MODELS


@pytest.mark.parametrize("name", sorted(PUBLIC_LISTS))
async def test_a_public_list_needs_no_key(office, name):
    outcome = await office.send(ListRequested(list=name))
    assert ListPage.model_validate(outcome.result["page"], strict=False).items == (await read(office, name)).items


def test_any_other_list_needs_a_key():
    with pytest.raises(ValidationError, match="requires answer_key"):
        ListRequested(list="accounts", administrator=ADMINISTRATOR)
