"""The administrators' daily email (rule 11)."""

from datetime import date, timedelta

import pytest

from handlers.digest import ROWS_MAX, sections
from messages.account import AccountProfileChanged
from messages.mail import MailBounced
from notifier.render import build_preview
from store.operations import audit
from tests.helpers.people import open_account
from tests.helpers.pharmacy_files import dispensing, file, hand_in, register
from tests.unit.handlers.bench import HandlerBench

TODAY = date(2026, 6, 16)
DEAD = (
    "INSERT INTO dead_letters (seq, kind, sender, message_id, properties, body, origin, code, text, faults, attempts, died_at, "
    "state, cause) VALUES (1, 'ticket.opened', 'portal', 'm1', '{}', '', 'process', 'invalid', 'A field is wrong.', '[]', 1, "
    "'2026-06-14T12:00:00.000000Z', 'open', 'invalid')"
)
MAIL = (
    "INSERT INTO outbox (channel, name, destination, facts, state, attempts, created_at, due_at, settled_at) VALUES "
    "('mail', 'ticket.opened', 'bo@example.org', '{}', '%s', 1, '2026-06-15T12:00:00.000000Z', '2026-06-15T12:00:00.000000Z', "
    "'%s')"
)


async def test_rule_11_there_is_no_mail_if_nothing_waits(bench: HandlerBench) -> None:
    assert await bench.sweep(TODAY, "administrators_digest") == []


async def test_rule_11_each_administrator_gets_one_a_day(bench: HandlerBench) -> None:
    """It has every section with rows. A second run sends nothing."""
    await bench.change(DEAD)
    await bench.sweep(TODAY, "administrators_digest")
    assert bench.sent == [("administrators.digest", "a@example.org"), ("administrators.digest", "b@example.org")]
    assert bench.digest == {
        "Messages that could not be processed (1)": [
            "1 message of type ticket.opened failed with error invalid (oldest: 2 days ago)"
        ]
    }
    assert await bench.sweep(TODAY, "administrators_digest") == []


async def test_rule_60_it_contains_the_heads_of_the_audit_trail(bench: HandlerBench) -> None:
    """`pmp audit verify --expect` accepts the line. On Mondays there is always an email because of it."""
    await bench.change("UPDATE audit_heads SET place = 285, hash = 'ce6b12ab34cd56efce6b' WHERE chain = 0")
    heads = audit.format_heads(await bench.store.read(audit.heads))
    assert await bench.sweep(TODAY, "administrators_digest") == []
    await bench.sweep(TODAY + timedelta(days=6), "administrators_digest")
    assert bench.digest == {"Audit trail checkpoint": [heads]}
    await bench.change(DEAD)
    await bench.sweep(TODAY + timedelta(days=7), "administrators_digest")
    assert bench.digest["Audit trail checkpoint"] == [heads]
    assert heads in build_preview(bench.written[-1]).text


async def test_rule_60_the_heads_of_all_chains_stay_on_one_line(bench: HandlerBench) -> None:
    """An operator copies this line. PostgreSQL has up to sixteen chains."""
    await bench.change("UPDATE audit_heads SET place = 12345678, hash = 'ce6b12ab34cd56efce6b12ab34cd56ef'")
    await bench.change(DEAD)
    await bench.sweep(TODAY, "administrators_digest")
    heads = audit.format_heads(await bench.store.read(audit.heads))
    assert heads.count(",") == 15
    assert heads in build_preview(bench.written[-1]).text


@pytest.mark.parametrize(
    ("state", "settled_at", "expected"),
    [
        ("held", "2026-06-01T12:00:00.000000Z", True),
        ("refused", "2026-06-15T12:00:00.000000Z", True),
        ("refused", "2026-06-01T12:00:00.000000Z", False),
        ("sent", "2026-06-15T12:00:00.000000Z", False),
    ],
)
async def test_mails_that_were_not_sent_are_listed(
    bench: HandlerBench, state: str, settled_at: str, expected: bool
) -> None:
    """A held one until an operator decides about it, a refused one once."""
    await bench.change(MAIL % (state, settled_at))
    assert bool(await bench.sweep(TODAY, "administrators_digest")) is expected


async def test_rule_42_r47_missing_reports_and_uncorrected_records_are_listed(bench: HandlerBench) -> None:
    """After the last email to the pharmacy, and after a week."""
    await register(bench)
    await hand_in(bench, file("T1", dispensing("1", DSP09="none")))
    await bench.sweep(date(2026, 6, 30), "administrators_digest")
    assert list(bench.digest) == [
        "Overdue submissions (1)",
        "Submissions with uncorrected errors (1)",
        "Audit trail checkpoint",
    ]


async def test_a_long_section_is_shortened(bench: HandlerBench) -> None:
    """Its heading has the full number."""
    for number in range(ROWS_MAX + 7):
        await bench.change(DEAD.replace("invalid", f"invalid_{number}"))
    await bench.sweep(TODAY, "administrators_digest")
    text = build_preview(bench.written[-1]).text
    assert f"Messages that could not be processed ({ROWS_MAX + 7})" in text
    assert f"and {ROWS_MAX + 2} more" in text


async def test_a_heading_counts_things_not_rows(bench: HandlerBench) -> None:
    """Three dead letters with one cause are one row, but count as three."""
    for number in (1, 2, 3):
        await bench.change(DEAD.replace("(1,", f"({number},"))
        await bench.change(MAIL % ("refused" if number == 3 else "held", "2026-06-15T12:00:00.000000Z"))
        await bench.send(MailBounced(address=f"bo{number}@example.org", permanence="permanent"))
    await bench.sweep(TODAY, "administrators_digest")
    assert bench.digest == {
        "Messages that could not be processed (3)": [
            "3 messages of type ticket.opened failed with error invalid (oldest: 2 days ago)"
        ],
        "Emails that were not sent (3)": [
            "2 emails on hold (oldest: 1 day ago)",
            "1 email rejected (oldest: 1 day ago)",
        ],
        "Undeliverable email addresses (3)": ["3 addresses belonging to a pharmacy, applicant, or other contact"],
        "Audit trail checkpoint": await bench.audit_checkpoint(),
    }


async def test_rule_11_every_section_says_what_to_do(bench: HandlerBench) -> None:
    """In the text and in the HTML."""
    assert all(section.to_do.endswith(".") for section in sections())
    await bench.change(DEAD)
    await bench.sweep(TODAY, "administrators_digest")
    preview = build_preview(bench.written[-1])
    for shown in (" ".join(preview.text.split()), preview.html):
        assert "Please forward this list to your system administrator." in shown


def test_every_section_has_its_own_heading_and_place() -> None:
    titles = [section.title for section in sections()]
    assert len(set(titles)) == len(titles) > 0


async def test_rule_22_a_reported_change_is_listed_with_a_link_and_without_its_value(bench: HandlerBench) -> None:
    await open_account(bench.store, "REG-1")
    await bench.send(AccountProfileChanged(account_id="REG-1", last_name="Okafor"))
    await bench.sweep(bench.now.date() + timedelta(days=1), "administrators_digest")
    assert bench.digest["Profile changes made by users (1)"] == ["REG-1: updated their last name"]
    html = build_preview(bench.written[-1]).html
    assert '/admin/accounts/REG-1"' in html
    assert "Okafor" not in html
