"""``pmp roles`` shows the table in force, the site's changes in it."""

import json
import re
from collections.abc import Iterator
from pathlib import Path

import pytest
import structlog

from frontends.cli import main


@pytest.fixture(autouse=True)
def elsewhere(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Path]:
    """A site with no settings but those of a test; logging is as before afterwards."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.delenv("PMP_SETTINGS_FILE", raising=False)
    yield tmp_path
    structlog.reset_defaults()


def test_the_table_tells_what_comes_before_an_approval(capsys: pytest.CaptureFixture[str]) -> None:
    """One line a role."""
    assert main(["roles"]) == 0
    lines = {line.split("  ")[0]: line for line in capsys.readouterr().out.splitlines()}
    assert "documents, supervisor" in lines["Prescriber Delegate – Unlicensed"]
    assert "agency list, (training before full access)" in lines["State Police"]
    assert "authorization" in lines["Admin"]


def test_the_table_lists_the_required_fields(capsys: pytest.CaptureFixture[str]) -> None:
    """It shows their names, as the JSON does."""
    assert main(["roles", "--json"]) == 0
    roles = json.loads(capsys.readouterr().out)
    assert main(["roles"]) == 0
    lines = {line.split("  ")[0]: line for line in capsys.readouterr().out.splitlines()}
    for role in roles:
        assert lines[role["name"]].endswith(", ".join(role["fields"]))


def test_rule_100_the_table_says_that_administrators_see_patients(capsys: pytest.CaptureFixture[str]) -> None:
    """They must give a reason. The other roles keep their own conditions."""
    assert main(["roles"]) == 0
    _title, header, *rows = (re.split(r" {2,}", line) for line in capsys.readouterr().out.splitlines())
    access = {row[0]: row[header.index("patients")] for row in rows}
    assert (access["Admin"], access["State Police"], access["Pharmacist"]) == ("with reason", "with case", "yes")


def test_a_site_s_own_role_is_in_the_document(
    elsewhere: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    """As JSON with every field that its form must hold."""
    (elsewhere / "roles.toml").write_text('[role]\n"Naturopath" = "pharmacist"\n')
    monkeypatch.setenv("PMP_ROLES_FILE", str(elsewhere / "roles.toml"))
    assert main(["roles", "--json"]) == 0
    listed = {role["name"]: role for role in json.loads(capsys.readouterr().out)}
    assert len(listed) == 31
    assert listed["Naturopath"]["fields"] == listed["Pharmacist"]["fields"]
    assert listed["Naturopath"]["credentials"] == ["license"]
