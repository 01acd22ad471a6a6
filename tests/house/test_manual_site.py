"""The manual's site, built from a few sample pages with the real settings. `make check` builds the real pages."""

import re
import shutil
from pathlib import Path

import pytest
from playwright.async_api import expect

from docs.site.build import ROOT, SiteError, build_site
from tests.helpers.console import browser

GUIDE = Path("docs", "guide.md").as_posix()
GUIDE_TEXT = """# Guide
## Restore: `pmp` & more
Do this:
1. Stop the workers.
   - Wait for the `a` queue.

| code | meaning |
| --- | --- |
| 141 | `status \\| head` |

See [the rules](../rules/limits.py), [their folder](../rules) and [the sample](../rules/sample.json).
"""


def build_sample(root: Path, readme: str, sidebar: tuple[str, ...] = ("README.md", GUIDE)) -> Path:
    shutil.copytree(ROOT / "docs/site", root / "docs/site")
    settings = root / "docs/site/zensical.toml"
    settings.write_text(re.sub(r"(?ms)^nav = \[.*?^\]", f"nav = {list(sidebar)}", settings.read_text()))
    (root / "README.md").write_text(f"# Home\n{readme}\n")
    (root / GUIDE).write_text(GUIDE_TEXT)
    (root / "rules").mkdir()
    (root / "rules/limits.py").write_text("LONGEST_SUPPLY = 90\n")
    (root / "rules/sample.json").write_text("{}")
    build_site(root, root / "site")
    return root / "site"


@pytest.fixture(scope="module")
def built_site(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return build_sample(tmp_path_factory.mktemp("manual"), f"[An anchor as on GitHub]({GUIDE}#restore-pmp--more)")


@pytest.mark.long
def test_lists_and_tables_look_as_on_github(built_site: Path) -> None:
    page = (built_site / "docs/guide.html").read_text()
    assert re.search(r"<ol>\s*<li>Stop the workers.\s*<ul>\s*<li>Wait", page)
    assert "<td><code>status | head</code></td>" in page


def test_linked_files_are_in_the_site_but_not_in_its_search(built_site: Path) -> None:
    page = (built_site / "docs/guide.html").read_text()
    assert 'href="../rules/limits.py.html"' in page
    assert "their folder (<code>rules/</code>)" in page
    assert (built_site / "rules/sample.json").read_text() == "{}"
    assert "LONGEST_SUPPLY" in (built_site / "rules/limits.py.html").read_text()
    assert "LONGEST_SUPPLY" not in (built_site / "search.json").read_text()


@pytest.mark.long
@pytest.mark.parametrize("link", ["gone.md", f"{GUIDE}#gone", "#gone", "rules/gone.py"])
def test_a_broken_link_fails_the_build(tmp_path: Path, link: str) -> None:
    with pytest.raises(SiteError, match=r"(?s)README\.md.*gone"):
        build_sample(tmp_path, f"[Broken]({link})")


@pytest.mark.parametrize(
    ("sidebar", "page"),
    [(("README.md",), GUIDE), (("README.md", GUIDE, "gone.md"), "gone.md")],
)
def test_the_sidebar_must_list_exactly_the_pages(tmp_path: Path, sidebar: tuple[str, ...], page: str) -> None:
    with pytest.raises(SiteError, match=page):
        build_sample(tmp_path, "", sidebar)


@pytest.mark.tool
async def test_the_search_takes_a_question_and_needs_no_server(built_site: Path) -> None:
    requested: list[str] = []
    async with browser() as opened:
        page = await opened.new_page(offline=True)
        page.on("request", lambda request: requested.append(request.url))
        await page.goto((built_site / "index.html").as_uri())
        await page.locator(".md-search__button").click()
        await page.get_by_placeholder("Search").fill("How do I stop my workers?")
        await page.get_by_role("option", name="Restore: pmp & more").click()
        await page.wait_for_url(re.compile(r"guide\.html.*#restore-pmp--more"))
    assert {url.partition(":")[0] for url in requested} == {"file"}


@pytest.mark.tool
async def test_the_colors_follow_the_browser_after_the_first_visit_too(built_site: Path) -> None:
    async with browser() as opened:
        page = await opened.new_page(offline=True)
        for preference, scheme in (("light", "default"), ("dark", "slate"), ("light", "default")):
            await page.emulate_media(color_scheme=preference)
            await page.goto((built_site / "index.html").as_uri())
            await expect(page.locator("body")).to_have_attribute("data-md-color-scheme", scheme)
