"""A site's own templates. Mistakes in them are found at the start."""

import shutil
from datetime import UTC, datetime
from pathlib import Path

import pytest

from messages.errors import Misconfigured
from notifier.address import Sender
from notifier.catalog import TEMPLATES, load_catalog
from notifier.render import Notice, Renderer, build_preview


def override(folder: Path, file: str, text: str) -> Path:
    path = folder / file
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text, "utf-8")
    return folder


def test_a_file_in_the_folder_replaces_the_one_of_that_name(sender: Sender, tmp_path: Path) -> None:
    """The other files of the notice stay the same."""
    folder = override(tmp_path, "account/locked/subject.txt", "Locked: {{ minutes }} min, {{ programme_short }}")
    mail = Renderer(sender, folder).preview("account.locked")
    assert mail.subject == "Locked: 10 min, SPMP"
    assert b"after several failed" in mail.content


def test_the_layout_can_be_replaced(sender: Sender, tmp_path: Path) -> None:
    """It then surrounds every notice."""
    folder = override(tmp_path, "layout.txt", "OWN FRAME\n{% include notice %}")
    assert b"OWN FRAME" in Renderer(sender, folder).preview("ticket.answered").content


@pytest.mark.long
@pytest.mark.parametrize(
    ("file", "text", "line", "expected"),
    [
        (
            "account/locked/subject.txt",
            "{{ nobody_gives_this }}",
            1,
            "the template uses nobody_gives_this, which is no",
        ),
        ("account/locked/body.txt", "one\ntwo {{ minuets }}\n", 2, "the template uses minuets"),
        ("account/locked/body.txt", "one\n\n{% if %}", 3, "the template has a syntax error"),
        (
            "account/locked/body.txt",
            "{{ ''.__class__.__mro__ }}",
            1,
            "the template could not be rendered: access to attribute '__class__'",
        ),
        (
            "account/locked/body.txt",
            "one\n{{ minutes.nothing }}",
            2,
            "the template could not be rendered: 'int object' has no attribute",
        ),
        (
            "account/locked/body.html",
            "<p>one</p>\n<p>{{ minutes / 0 }}</p>",
            2,
            "the template could not be rendered: ZeroDivisionError",
        ),
        ("account/locked/body.html", "<p>\n{{ minutes|no_such }}</p>", 2, "the template has a syntax error: No filter"),
        (
            "layout.txt",
            "{% macro details(p) %}{% endmacro %}\n{% include notice %}\n\n{{ nobody }}\n",
            4,
            "the template uses nobody",
        ),
        ("layout.html", "<p>\n{% include notice %}\n{% endif %}", 3, "the template has a syntax error"),
    ],
)
def test_the_error_names_file_line_and_reason(
    sender: Sender, tmp_path: Path, file: str, text: str, line: int, expected: str
) -> None:
    """The process does not start. Templates run in a sandbox."""
    renderer = Renderer(sender, override(tmp_path, file, text))
    with pytest.raises(Misconfigured) as caught:
        renderer.check()
    assert f"{tmp_path / file}, line {line}: {expected}" in str(caught.value)


@pytest.mark.long
@pytest.mark.parametrize(
    ("file", "text", "expected"),
    [
        ("layout.txt", "Hello.", "the line {% include notice %} is missing"),
        ("account/lockt/body.txt", "Hello.", "there is no built-in template with this name"),
        ("account/locked/notice.toml", "", "there is no built-in template with this name"),
    ],
)
def test_a_useless_file_is_an_error(sender: Sender, tmp_path: Path, file: str, text: str, expected: str) -> None:
    """This includes files with a misspelt name."""
    with pytest.raises(Misconfigured) as caught:
        Renderer(sender, override(tmp_path, file, text)).check()
    assert str(tmp_path / file) in str(caught.value)
    assert expected in str(caught.value)


@pytest.mark.long
def test_all_mistakes_are_reported_together(sender: Sender, tmp_path: Path) -> None:
    """Each is reported once. A mistake in the layout is not reported for every notice."""
    names = "details", "points", "tel", "call_us", "numbers", "periods"
    macros = "".join(f"{{% macro {name}(p) %}}{{% endmacro %}}" for name in names)
    override(tmp_path, "layout.txt", macros + "{{ nobody }}\n{% include notice %}")
    override(tmp_path, "account/locked/subject.txt", "{{ minuets }}")
    override(tmp_path, "ticket/closed/subject.txt", "{% if %}")
    with pytest.raises(Misconfigured) as caught:
        Renderer(sender, tmp_path).check()
    first, *rest = str(caught.value).splitlines()
    assert first == "The following email templates have errors:"
    assert [line.strip().partition(",")[0] for line in rest] == [
        str(tmp_path / "layout.txt"), str(tmp_path / "account/locked/subject.txt"),
        str(tmp_path / "ticket/closed/subject.txt"),
    ]  # fmt: skip


def test_a_template_must_work_without_optional_facts(sender: Sender, tmp_path: Path) -> None:
    """The sample alone would not show this mistake."""
    override(tmp_path, "submission/status_report/subject.txt", "Report: {{ file_name[:20] }}")
    with pytest.raises(Misconfigured, match=r"subject\.txt, line 1: the template could not be rendered: TypeError"):
        Renderer(sender, tmp_path).check()


def test_a_folder_that_does_not_exist_is_refused(sender: Sender, tmp_path: Path) -> None:
    with pytest.raises(Misconfigured):
        Renderer(sender, tmp_path / "nowhere")


@pytest.mark.long
def test_every_notice_of_the_package_passes_the_check(sender: Sender, tmp_path: Path) -> None:
    shutil.copytree(TEMPLATES, tmp_path, ignore=shutil.ignore_patterns("notice.toml"), dirs_exist_ok=True)
    Renderer(sender, tmp_path).check()


def test_every_notice_has_all_entries() -> None:
    for template in load_catalog():
        assert template.purpose.endswith(".")
        assert template.rule > 0
        assert template.deadline_days > 0
        assert template.on_unknown in ("resend", "hold")


@pytest.mark.parametrize(
    "toml",
    ["", "purpose = 1", "= broken", 'purpose = "x"\n[facts]\na = "unheard of"'],
)
def test_the_error_names_the_notice_with_a_wrong_toml_file(tmp_path: Path, toml: str) -> None:
    override(tmp_path, "account/odd/notice.toml", toml)
    with pytest.raises(Misconfigured, match=r"account\.odd"):
        load_catalog(tmp_path)


def test_a_letterhead_is_not_taken_for_the_parts_of_a_combined_email(sender: Sender, tmp_path: Path) -> None:
    layout = (TEMPLATES / "layout.txt").read_text("utf-8")
    letterhead = "Department of Health\nhttps://health.example.org\n\n"
    override(tmp_path, "layout.txt", layout.replace("{% include notice %}", letterhead + "{% include notice %}"))
    own, standard = Renderer(sender, tmp_path), Renderer(sender)
    parts = [
        Notice(name, "bo@example.org", name, own.template(name).sample, datetime(2026, 1, 2, tzinfo=UTC))
        for name in ("ticket.answered", "ticket.resolved")
    ]
    assert build_preview(own.render_all(parts)).text == letterhead + build_preview(standard.render_all(parts)).text
