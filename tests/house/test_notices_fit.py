"""Whatever handlers and sweeps tell becomes an email: the notice is known, and the facts they give fit it."""

import re
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from notifier.render import Mail, Preview, build_preview
from tests.helpers.email_journeys import JOURNEYS
from tests.helpers.repository import ROOT
from tests.unit.handlers.bench import open_bench


@pytest.fixture
async def previews(tmp_path: Path) -> AsyncIterator[list[tuple[str, Preview]]]:
    """The emails that the journeys caused, by notice; the bench has rendered each of them."""
    mails: list[Mail] = []
    for number, journey in enumerate(JOURNEYS):
        bench = await open_bench(tmp_path / f"{number}.db")
        try:
            await journey(bench)
        finally:
            await bench.store.close()
        mails += bench.written
    yield [
        (name, build_preview(mail))
        for mail in mails
        for name in re.findall(r"^X-PMP-Notice: (\S+)\r$", mail.content.decode(), re.MULTILINE)
    ]


def _named() -> set[str]:
    """The notices that handlers and sweeps name in their code."""
    code = "".join(path.read_text("utf-8") for path in (ROOT / "handlers").rglob("*.py"))
    return set(re.findall(r'(?:notify\w*\(|"mail",)\s*"([a-z_.]+)"', code))


@pytest.mark.long
async def test_every_notice_that_is_told_is_rendered_with_its_own_facts_and_reads_well(
    previews: list[tuple[str, Preview]],
) -> None:
    """A new notice needs a step of a journey here that causes it.

    Days stand in words, and a time with its zone (a fault of a file names days as the file does); no line of the text is longer
    than 78 columns, save for a word that cannot be broken.
    """
    assert {name for name, _ in previews} == _named(), "Let a journey in tests/helpers/email_journeys.py send it."
    for name, preview in previews:
        shown = " ".join((preview.subject + preview.text + re.sub("<[^>]*>", "", preview.html)).split())
        if not name.startswith("submission."):
            assert not re.search(r"\b20\d\d-\d\d-\d\d\b", shown), name
        assert not re.search(r"\d:\d\d(?! [AP]M E[DS]T)", shown), name
        assert all(len(line) <= 78 or " " not in line.strip() for line in preview.text.splitlines()), name
