"""The documents agree with the code."""

from __future__ import annotations

import re
from pathlib import Path

from docs.generate import PACKAGES, TABLES, outdated, places_of_rules, rules_named
from tests.house.test_tree import ROOT, committed


def test_generated_tables_are_up_to_date() -> None:
    """`make docs` writes them."""
    assert outdated() == []


def test_every_table_is_in_a_document() -> None:
    """A table that no document shows is not needed."""
    text = "".join(path.read_text("utf-8") for path in ROOT.glob("docs/**/*.md"))
    assert set(re.findall("<!-- table: ([a-z-]+) -->", text)) == set(TABLES)


def test_every_rule_that_is_named_exists() -> None:
    """Code and tests name only rules that docs/rules.md explains."""
    known = {int(number) for number in re.findall(r'id="rule-(\d+)"', (ROOT / "docs/rules.md").read_text("utf-8"))}
    named = {rule for path in committed("*.py") for rule in rules_named(path.read_text("utf-8"))}
    assert named <= known


def test_every_rule_that_is_built_has_code_and_tests() -> None:
    """README.md promises this for the rules 1 to 75. The later ones are about patient history."""
    text = (ROOT / "docs/rules.md").read_text("utf-8")
    built = {rule for rule in map(int, re.findall(r'id="rule-(\d+)"', text)) if rule <= 75}
    assert (built - places_of_rules(*PACKAGES).keys(), built - places_of_rules("tests").keys()) == (set(), set())


def test_the_readme_shows_the_example_that_a_test_runs() -> None:
    """``tests/integration/test_examples.py`` runs it."""
    code = (ROOT / "examples/open_ticket.py").read_text("utf-8").partition('"""\n\n')[2]
    assert code in (ROOT / "README.md").read_text("utf-8")


def test_every_link_leads_to_a_file() -> None:
    """Links between documents and to tests do not break."""
    broken = [
        (path.name, link)
        for path in (ROOT / "README.md", *ROOT.glob("docs/**/*.md"))
        for link in re.findall(r"\]\(([^)#]+)", path.read_text("utf-8"))
        if not link.startswith("http") and not Path(path.parent / link).exists()
    ]
    assert broken == []
