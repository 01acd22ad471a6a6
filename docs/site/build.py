"""Build the manual as a searchable site in `build/site`. Run `make site`.

The pages are written to be read in the repository, so they are copied and adapted before Zensical renders them. The
build fails if a link or an anchor is broken, or if the sidebar in `zensical.toml` does not list exactly the pages.
"""

import re
import shutil
import subprocess
import sys
import tempfile
import tomllib
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import mdformat

ROOT = Path(__file__).resolve().parents[2]
_PAGE_PATTERNS = (
    "README.md",
    "CHANGELOG.md",
    "SECURITY.md",
    "bench/README.md",
    "tests/README.md",
    "docs/**/*.md",
)
_COPIED_SUFFIXES = {".png", ".json"}
"""The linked files that a browser can show as they are. Any other file is shown on a page of its own."""

_COLOR_CODE = re.compile(r"\x1b\[[\d;]*m")
_CODE_SPAN = re.compile(r"`[^`\n]+`")
_CODE_BLOCK_OR_FILE_LINK = re.compile(r"(?s:```.*?```)|\[(?P<label>[^\[\]]*)\]\((?P<path>[\w./-]+)(?:#[\w-]+)?\)")


class SiteError(Exception):
    """The manual has a mistake that its author must correct."""


def build_site(root: Path, destination: Path) -> None:
    """Build the manual of the project in `root`, and replace the folder `destination` with it."""
    settings = root / "docs/site/zensical.toml"
    pages = sorted(page for pattern in _PAGE_PATTERNS for page in root.glob(pattern))
    _check_sidebar(settings, {page.relative_to(root).as_posix() for page in pages})
    with tempfile.TemporaryDirectory() as temporary:
        workspace = Path(temporary)
        shutil.copy(settings, workspace)
        shutil.copytree(settings.with_name("assets"), workspace / "pages/assets")
        for page in pages:
            _copy_page(page, root, workspace / "pages")
        _run_zensical(workspace)
        shutil.rmtree(destination, ignore_errors=True)
        shutil.copytree(workspace / "site", destination)


def _check_sidebar(settings: Path, pages: set[str]) -> None:
    listed = set(_list_sidebar_pages(tomllib.loads(settings.read_text("utf-8"))["project"]["nav"]))
    mistakes = [f"Add {page} to the sidebar in {settings}." for page in sorted(pages - listed)]
    mistakes += [f"The sidebar in {settings} lists {page}, which does not exist." for page in sorted(listed - pages)]
    if mistakes:
        raise SiteError("\n".join(mistakes))


def _list_sidebar_pages(entry: str | list[Any] | dict[str, Any]) -> Iterator[str]:
    if isinstance(entry, str):
        yield entry
        return
    for child in entry.values() if isinstance(entry, dict) else entry:
        yield from _list_sidebar_pages(child)


def _copy_page(page: Path, root: Path, copy_root: Path) -> None:
    """Copy a page, together with the pictures and source files that it links to."""

    def adapt_link(link: re.Match[str]) -> str:
        if link["path"] is None:
            return link[0]
        target = (page.parent / link["path"]).resolve()
        if not (target.exists() and target.is_relative_to(root)):
            raise SiteError(f"{page.relative_to(root)} links to {link['path']}, which is not in the project.")
        if target.suffix == ".md":
            return link[0]
        name = target.relative_to(root).as_posix()
        if target.is_dir():  # The site has no folder listings, so it names the folder instead.
            return link["label"] if name in link["label"] else f"{link['label']} (`{name}/`)"
        if target.suffix in _COPIED_SUFFIXES:
            _write(copy_root / name, target.read_bytes())
            return link[0]
        _write(copy_root / f"{name}.md", _render_source_page(target, name).encode())
        return f"[{link['label']}]({link['path']}.md)"

    text = _CODE_BLOCK_OR_FILE_LINK.sub(adapt_link, page.read_text("utf-8"))
    # Unlike GitHub, Zensical needs a blank line before a list or table, and four spaces to indent a list's content.
    text = mdformat.text(text, extensions={"gfm", "mkdocs"}, options={"number": True})
    # It also needs no backslash before a `|` in a table's code, and would show one.
    text = _CODE_SPAN.sub(lambda code: code[0].replace(r"\|", "|"), text)
    _write(copy_root / page.relative_to(root), text.encode())


def _render_source_page(source: Path, name: str) -> str:
    """Return a page that shows a source file. The search leaves it out, so that it finds only the manual."""
    code = source.read_text("utf-8")
    return f"---\nsearch:\n  exclude: true\n---\n# `{name}`\n\n~~~~~~{source.suffix[1:]}\n{code}\n~~~~~~\n"


def _write(path: Path, content: bytes) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(content)


def _run_zensical(workspace: Path) -> None:
    command = [sys.executable, "-m", "zensical", "build", "--strict"]
    result = subprocess.run(command, cwd=workspace, capture_output=True, text=True, check=False)  # noqa: S603
    if result.returncode:
        raise SiteError(_COLOR_CODE.sub("", result.stderr))


if __name__ == "__main__":
    try:
        build_site(ROOT, ROOT / "build/site")
    except SiteError as error:
        sys.exit(str(error))
    sys.stdout.write("site: Open build/site/index.html in a browser.\n")
