"""No file imports from a test module, so that each can be changed or deleted by itself."""

import ast
import re

import pytest

from tests.helpers.repository import ROOT, committed

# Only the import statements are parsed. That is much quicker than whole files, and also works for examples in Markdown.
_IMPORT = re.compile(r"^ *((?:from [\w.]+ )?import (?:\([^)]*\)|[\w., *]+))", re.MULTILINE)


def imports_test_module(text):
    for statement in _IMPORT.findall(text):
        if "test_" not in statement:
            continue
        (node,) = ast.parse(statement).body
        package = getattr(node, "module", None) or ""
        if any(".test_" in f".{package}.{alias.name}" for alias in node.names):
            return True
    return False


@pytest.mark.long
def test_no_file_imports_from_a_test_module():
    importers = [path for path in committed("*.py", "*.md") if imports_test_module(path.read_text("utf-8"))]
    assert [str(path.relative_to(ROOT)) for path in importers] == [], "Move the shared code into a helper module."


@pytest.mark.parametrize(
    ("text", "is_found"),
    [
        ("from tests.house.test_tree import ROOT", True),
        ("from tests.house import test_tree as tree", True),
        ("from tests.house import (\n    fda,\n    test_tree,\n)", True),
        ("import os, tests.house.test_tree", True),
        ("from .test_tree import *", True),
        ("def later():\n    from . import test_tree", True),
        ("from tests.helpers.repository import ROOT  # not test_tree", False),
        ("from store.statements import latest_migration", False),
    ],
)
def test_each_form_of_import_is_noticed(text, is_found):
    assert imports_test_module(text) is is_found
