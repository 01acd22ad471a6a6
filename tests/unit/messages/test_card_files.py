"""The registry's list of cards is read as people save it, and a damaged file gives no cards (rule 101)."""

from datetime import date
from zoneinfo import ZoneInfo

import pytest

from messages.errors import Invalid, Malformed
from messages.sheets import cards
from messages.sheets.cards import read_cards

TODAY = date(2026, 11, 24)
HEADER = "Card number,Date of birth,Valid until\n"
GOOD = "MM-7001,1980-01-31,2027-06-30\n"


def read(content):
    found = read_cards(content.encode() if isinstance(content, str) else content, today=TODAY)
    return [(card.number, card.date_of_birth.isoformat(), card.valid_until.isoformat()) for card in found.cards]


@pytest.mark.parametrize(
    "content",
    [
        HEADER + GOOD + GOOD,
        "number,date_of_birth,valid_until\r\nMM-7001,19800131,2027-06-30 00:00:00",
        '\ufeffCards of November\n\nName;EXPIRATION DATE;DOB;Card No.\n"Roe; Lou";6/30/2027;1/31/1980; MM-7001\n;;;\n',
        (HEADER + GOOD).replace(",", "\t").encode("utf-16"),
    ],
)
def test_usual_forms_give_the_same_card(content):
    assert read(content) == [("MM-7001", "1980-01-31", "2027-06-30")]


def test_a_timestamp_gives_the_day_in_the_time_zone_of_the_program():
    content = f"{HEADER}MM-7001,1980-01-31,2027-06-30T23:59:59-04:00\n".encode()
    (card,) = read_cards(content, today=TODAY, zone=ZoneInfo("America/New_York")).cards
    assert card.valid_until == date(2027, 6, 30)


def test_a_revoked_card_ends_whatever_its_date_says():
    rows = "7001.0,1/31/1980,6/30/2027,Revoked\n7002,1/31/1980,6/30/2027,ACTIVE\n7003,1/31/1980,6/30/2020,expired\n"
    assert [(number, day) for number, _, day in read(f"{HEADER.strip()},Status\n{rows}")] == [
        ("7001", "2026-11-23"), ("7002", "2027-06-30"), ("7003", "2020-06-30"),
    ]  # fmt: skip


@pytest.mark.parametrize(
    ("content", "cause"),
    [
        (HEADER, "no cards"),
        (GOOD, "is not a valid header for a list of cards. The header must include"),
        ("Card number,Valid until\nMM-7001,2027-06-30\n", "line 1, header: is missing Date of birth"),
        (HEADER + GOOD + "MM-7002,1980-0", "line 3, columns: the row is truncated"),
        (HEADER + GOOD + "MM-7002,1/31/1980,6/30/20", "line 3, "),
        (HEADER + GOOD + "MM-7002,31/01/1980,2027-06-30\n", "line 3, Date of birth: must be a date"),
        (HEADER + GOOD + ",1980-01-31,2027-06-30\n", "line 3, Card number: is empty"),
        (HEADER + "#7001,1980-01-31,2027-06-30\n", "line 2, Card number: must contain"),
        (HEADER + "7.001E+11,1980-01-31,2027-06-30\n", "line 2, Card number: was rounded"),
        (HEADER + "MM-7001,1753-01-01,2027-06-30\n", "line 2, Date of birth: must be a date in 1800"),
        (HEADER + "MM-7001,2026-06-30,1980-01-31\n", "swapped"),
        (HEADER + GOOD + "mm 7001,1980-01-31,2025-06-30\n", "line 3, Card number: also appears on line 2"),
        (f"{HEADER.strip()},Status\n{GOOD.strip()},Pending\n", "line 2, Status: must be one of"),
        (b"%PDF-1.7", "PDF"),
    ],
)
def test_an_error_names_line_column_and_cause_but_no_value(content, cause):
    with pytest.raises((Invalid, Malformed)) as raised:
        read(content)
    assert cause in raised.value.text
    assert "700" not in raised.value.text


def test_a_list_past_the_limit_is_refused(monkeypatch):
    monkeypatch.setattr(cards, "_CARDS_MAX", 1)
    with pytest.raises(Invalid, match="more than 1 cards"):
        read(HEADER + GOOD + GOOD.replace("7001", "7002"))
