"""The rows of the digest are data: links and names do not depend on their wording. Earlier forms of rows still work."""

from dataclasses import replace
from datetime import date

import pytest

from handlers.context import Context
from handlers.digest import DigestEntry, Section, SectionRows, first_rows, load_section_rows
from handlers.digest._rows import build_rows
from handlers.lists import today as today_list
from handlers.operations import _daily_digest
from notifier.render import build_preview
from store.operations import digest_sections
from tests.helpers.people import example_renderer, open_account

TODAY = date(2026, 6, 16)
RANDOM = "0198c2de5f3a7b1c9d2e4f6a8b0c1d2e"


def only_section(monkeypatch, found, **options):
    async def find(_):
        return found

    section = replace(Section(1, "Waiting", "Decide.", find, "admin_account", needs_you=True), **options)
    for module in (today_list, _daily_digest):
        monkeypatch.setattr(module, "sections", lambda: (section,))
    return section


def context_of(bench, tx):
    return Context(tx=tx, programme=bench.programme, now=bench.now)


async def portal_rows(bench):
    (section,) = await bench.store.read(lambda tx: today_list.today(context_of(bench, tx), ()))
    return [(row.reference, row.name, row.text) for row in section.rows]


async def always(_):
    return True


@pytest.fixture(autouse=True)
async def users(bench):
    await open_account(bench.store, "ADA", last_name="Alder")
    await open_account(bench.store, RANDOM, last_name="Birch")


@pytest.mark.parametrize("is_slow", [None, always], ids=["found now", "stored"])
@pytest.mark.parametrize(
    ("text", "separator", "shown"),
    [
        ("by {by}, asked today", ",", "by Sam Birch, asked today"),
        ("{by} asked, passing by ADA", " –", "Sam Birch asked, passing by ADA"),
        ("waits for {by}'s answer", "", "waits for Sam Birch's answer"),
    ],
)
async def test_a_reworded_row_keeps_its_link_and_its_user(bench, monkeypatch, is_slow, text, separator, shown):
    only_section(monkeypatch, first_rows([DigestEntry(text, "ADA", by=RANDOM, separator=separator)]), is_slow=is_slow)
    await bench.sweep(TODAY, "administrators_digest")
    assert await portal_rows(bench) == [("ADA", "Sam Alder", shown)]
    assert bench.digest == {"Waiting (1)": [f"ADA{separator} {text.format(by=RANDOM)}"]}
    mail = build_preview(bench.written[-1])
    assert f"  - Account ADA{separator} {text.format(by='a user')}\n" in mail.text
    assert '/admin/accounts/ADA"' in mail.html
    assert RANDOM not in mail.html


async def test_a_text_that_looks_like_ids_stays_as_it_is(bench, monkeypatch):
    text = f"Stop, by ADA {{by}}: file {RANDOM}.dat"
    only_section(monkeypatch, first_rows([DigestEntry(text)]))
    await bench.sweep(TODAY, "administrators_digest")
    assert await portal_rows(bench) == [(None, None, text)]
    mail = build_preview(bench.written[-1])
    assert f"  - {text}\n" in mail.text
    assert "/admin/accounts/" not in mail.html


async def test_the_number_of_rows_left_out_links_to_no_account(bench, monkeypatch):
    only_section(monkeypatch, first_rows([DigestEntry("waits", f"A{no}") for no in range(53)]))
    await bench.sweep(TODAY, "administrators_digest")
    mail = build_preview(bench.written[-1])
    assert "  - Account A4, waits\n  - and 48 more: " in mail.text
    assert mail.html.count("/admin/accounts/") == 5


async def test_a_section_that_returns_sentences_keeps_its_links(bench, monkeypatch):
    sentence = f"ADA: by {RANDOM}, asked today"
    only_section(monkeypatch, first_rows([sentence]))
    await bench.sweep(TODAY, "administrators_digest")
    assert await portal_rows(bench) == [("ADA", "Sam Alder", "by Sam Birch, asked today")]
    assert bench.digest == {"Waiting (1)": [sentence]}
    assert '/admin/accounts/ADA"' in build_preview(bench.written[-1]).html


async def test_rows_that_0_4_0_stored_keep_their_links(bench, monkeypatch):
    section = only_section(monkeypatch, SectionRows(), is_slow=always)
    await bench.store.write(lambda tx: digest_sections.save(tx, 1, TODAY, '[["ADA, guessing, once"], 3, 2]'))
    assert await portal_rows(bench) == [("ADA", "Sam Alder", "guessing, once")]
    kept = await bench.store.read(lambda tx: load_section_rows(context_of(bench, tx), section))
    assert kept == (TODAY, build_rows(["ADA, guessing, once"], number=3, left_out=2))


def test_an_email_that_0_4_0_left_in_the_outbox_keeps_its_links():
    rows = [f"{RANDOM}: active, number also used by {RANDOM[::-1]}", "and 3 more"]
    facts = {"date": "2026-01-02", "sections": [{"title": "T", "to_do": "D", "page": "admin_account", "rows": rows}]}
    mail = build_preview(example_renderer().preview("administrators.digest", facts))
    assert "  - Account: active, number also used by a user\n  - and 3 more\n" in mail.text
    assert mail.html.count("/admin/accounts/") == mail.html.count(f'/admin/accounts/{RANDOM}"') == 1
