"""Each large package introduces itself briefly in its ``__init__.py``, and names only files and code that exist."""

import ast
import re
from functools import cache
from pathlib import Path

import pytest

from frontends.cli.commands import COMMANDS
from tests.helpers.repository import FLOORS, ROOT

INTRODUCTION_LINES_MAX = 40
LARGE_PACKAGE_LINES = 1_000


def count_lines(folder: Path) -> int:
    return sum(module.read_bytes().count(b"\n") for module in folder.rglob("*.py"))


def list_subpackages(package: str) -> list[Path]:
    return sorted(module.parent for module in ROOT.glob(f"{package}/*/__init__.py"))


PACKAGES = [
    ROOT / "handlers",
    ROOT / "workers",
    ROOT / "frontends",
    *list_subpackages("handlers"),
    *list_subpackages("handlers/*"),
    *(
        folder
        for folder in (*list_subpackages("workers"), *list_subpackages("frontends"))
        if count_lines(folder) > LARGE_PACKAGE_LINES
    ),
]
each_package = pytest.mark.parametrize("package", PACKAGES, ids=lambda folder: str(folder.relative_to(ROOT)))


def read_introduction(package: Path) -> str:
    return ast.get_docstring(ast.parse((package / "__init__.py").read_text("utf-8"))) or ""


@cache
def list_code_words(module: Path) -> set[str]:
    """Return the words in a module's names and strings. Comments and docstrings prove nothing, so they do not count."""
    source = re.sub(r'(?ms)^ *""".*?"""$|(?:^ *|  )# [^\n]*', "", module.read_text("utf-8"))
    return set(re.findall(r"\w+", source))


def exists(name: str, package: Path) -> bool:
    """Return whether this is a file in the package, another package or module, or made of words in the package's code."""
    if re.search(r"/|\.(py|toml)$", name):
        return (package / name).exists()
    if "." in name and name.partition(".")[0] in FLOORS:
        path = ROOT / name.replace(".", "/")
        return path.is_dir() or path.with_suffix(".py").exists()
    modules = list(package.rglob("*.py"))
    return all(any(word in list_code_words(module) for module in modules) for word in re.findall(r"\w+", name))


@each_package
def test_an_introduction_is_short_and_says_what_to_read(package):
    introduction = read_introduction(package)
    assert len(introduction.splitlines()) < INTRODUCTION_LINES_MAX  # The closing quotes take one more line.
    assert re.search(r"``[\w/]+\.py``", introduction)


@each_package
def test_an_introduction_names_only_what_exists(package):
    introduction = read_introduction(package)
    assert [name for name in re.findall(r"``(.+?)``", introduction) if not exists(name, package)] == []
    assert set(re.findall(r"`pmp ([a-z][a-z-]+)", introduction)) <= COMMANDS.keys()


@pytest.mark.parametrize("package", ["handlers", "workers", "frontends", "handlers/dispensing", "handlers/history"])
def test_a_divided_package_maps_all_its_folders(package):
    introduction = read_introduction(ROOT / package)
    assert [folder.name for folder in list_subpackages(package) if f"``{folder.name}/``" not in introduction] == []


def test_a_missing_name_is_noticed_even_if_a_comment_or_docstring_has_it(tmp_path):
    (tmp_path / "rules.py").write_text('"""Use ``gone``."""\n# gone\ndef kept():  # gone\n    """Call\n    gone."""\n')
    present = ["rules.py", "kept", "@kept", "handlers.digest", "workers.relay"]
    missing = ["gone.py", "gone/", "gone", "kept.gone", "handlers.gone"]
    assert [name for name in (*present, *missing) if exists(name, tmp_path)] == present
