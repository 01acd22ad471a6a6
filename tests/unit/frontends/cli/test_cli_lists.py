"""`pmp lists today` prints its sections as text that fits the terminal."""

import sys

from frontends.cli.senders.lists import _show
from messages.list import ListPage
from messages.lists.today import TodayRow, TodaySection


def test_a_section_has_its_title_advice_and_a_line_for_each_task(capsys, monkeypatch):
    monkeypatch.setenv("COLUMNS", "60")
    monkeypatch.setattr(sys.stdout, "isatty", lambda: True)
    row = TodayRow(
        text="no data reported for June 1, 2026; 860-555-0100", reference="AB1234563", name="Elm Drug", age_days=3
    )
    section = TodaySection(
        title="Overdue submissions",
        to_do="Please call.",
        needs_you=True,
        number=3,
        rows=(row,),
        left_out=2,
        key="overdue",
    )
    _show(ListPage(message_id="m", list="today", items=(section,)))
    assert capsys.readouterr().out.splitlines() == [
        "Overdue submissions (3)",
        "  Please call.",
        "  - Elm Drug: no data reported for June 1, 2026;",
        "    860-555-0100 (waiting for 3 days)",
        "  and 2 more in --only overdue",
        "",
    ]
