"""`pmp lists` shows what a reader gets, in one table."""

from datetime import date

import pytest

from frontends.cli.senders import lists
from messages.list import DueReview, ListedPatient, ListPage


async def test_all_lists_are_named_with_their_readers(capsys: pytest.CaptureFixture[str]) -> None:
    """This needs no broker."""
    assert await lists.lists() == 0
    assert "reviews_due" in capsys.readouterr().out


def test_a_page_names_patients_as_people_do(capsys: pytest.CaptureFixture[str]) -> None:
    """The output says how to read the next page."""
    robin = ListedPatient(patient_id="a" * 32, last_name="EXAMPLE", first_name="ROBIN", date_of_birth=date(1980, 1, 31))
    review = DueReview(patient=robin, due_on=date(2026, 6, 20), last_filled_on=date(2026, 5, 30))
    lists._show(ListPage(message_id="m1", list="reviews_due", items=(review,), next="2026-06-20 x"))
    shown = capsys.readouterr()
    assert "Robin Example, born Jan 31, 1980" in shown.out
    assert "--after '2026-06-20 x'" in shown.out + shown.err
