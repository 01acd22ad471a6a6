"""Rule 130: invitations in short steps come to the same as in one, on both stores."""

import pytest

from messages.import_ import ImportInvitations
from messages.lists.accounts import NO_PASSWORD_ON
from tests.helpers.databases import change, rows
from tests.helpers.histories import SearchOffice
from tests.helpers.people import open_account


@pytest.mark.parametrize(
    ("steps", "answers"),
    [([None], [(3, 1)]), (["line_up", "send", "send", "send"], [(0, 4), (2, 2), (1, 1), (0, 1)])],
)
async def test_three_of_four_users_are_invited_today(store, monkeypatch, steps, answers):
    monkeypatch.setattr("handlers.data_import.invitations._SENT_A_STEP", 2)
    for name in "ABCD":
        await open_account(store, name, "Admin")
    await change(store, f"UPDATE accounts SET password_hash = '', password_expires_on = '{NO_PASSWORD_ON}'")
    office = SearchOffice(store)
    results = [(await office.send(ImportInvitations(per_day=3, step=step))).result for step in steps]
    assert [(one["sent"], one["waiting"]) for one in results] == answers
    invited = await rows(store, "SELECT account_id FROM invitations WHERE invited_on <> '' ORDER BY no")
    assert invited == [("A",), ("B",), ("C",)]
