"""The rules of the house that a command can check."""

import re
import tomllib
from importlib import resources

import pytest

from frontends.cli import main
from handlers.registry import handlers
from messages.message import kinds
from notifier.catalog import load_catalog
from store.statements import migrations, statements
from tests.helpers.repository import FLOORS, ROOT, committed
from workers.infrastructure.logs import ALLOWED


def test_every_kind_has_a_handler() -> None:
    """The registries pair by name and refuse to start when one is missing."""
    assert set(handlers()) == set(kinds())


def test_the_command_prints_the_version_of_the_package(capsys) -> None:
    assert main(["--version"]) == 0
    version = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["version"]
    assert capsys.readouterr().out == f"{version}\n", "Update the version in frontends/cli/__init__.py."


def test_every_notice_that_is_staged_has_a_template() -> None:
    """What handlers and sweeps name stands in the catalogue."""
    named = set()
    for path in committed("handlers/*.py", "handlers/**/*.py"):
        text = path.read_text()
        named |= set(re.findall(r'notify\w*\(\s*"([a-z_.]+)"', text))
        named |= set(re.findall(r'"mail",\s*"([a-z_.]+)"', text))
    assert named
    assert named <= {template.name for template in load_catalog()}


@pytest.mark.parametrize("pattern", ["*.lock", "*requirements*", "*package-lock.json"])
def test_lock_files_hold_no_download_address(pattern: str) -> None:
    """A lock file says what, never where from."""
    assert [path.name for path in committed(pattern) if re.search(r"https?://", path.read_text())] == []


@pytest.mark.long
def test_no_file_names_a_home_folder() -> None:
    """The project can stand anywhere."""
    home = re.compile(rb"(?<![\w.:/-])/(?:home/(?!linuxbrew)|Users/|root/)\w")
    assert [path.name for path in committed() if home.search(path.read_bytes())] == []


def test_tests_neither_skip_nor_expect_to_fail() -> None:
    """A missing server fails; what is known to be broken is mended. Only an optional tool may be missing."""
    wrong = re.compile(r"pytest\.(skip|xfail)\(|mark\.(skip|xfail)")
    assert [path.name for path in committed("tests/*.py") if wrong.search(path.read_text())] == ["tools.py"]


def test_what_the_packages_read_is_packed_with_them() -> None:
    """SQL, migrations, the ASAP table and templates are found through the installed packages."""
    assert statements("sqlite").keys() == statements("postgres").keys()
    assert [name for name, _ in migrations("sqlite")] == [name for name, _ in migrations("postgres")]
    assert resources.files("messages.asap").joinpath("fields.csv").is_file()
    assert load_catalog()


@pytest.mark.long
def test_no_log_field_can_hold_a_value_of_a_message() -> None:
    """Only names on the allow-list are logged; none of them is a field of a person."""
    personal = {
        "email",
        "name",
        "first_name",
        "last_name",
        "patient",
        "body",
        "facts",
        "password",
        "subject",
        "recipient",
    }
    assert not ALLOWED & personal
    used = set()
    for path in committed("*.py"):
        if path.relative_to(ROOT).parts[0] in FLOORS:
            for call in re.findall(r"\blog\.(?:info|warning|error|critical)\(([^)]*)\)", path.read_text()):
                used |= set(re.findall(r"(\w+)=", call))
    assert used <= ALLOWED
