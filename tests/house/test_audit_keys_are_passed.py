"""The default audit keys work only on a site that has none, so our own code never relies on them."""

import ast
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
PACKAGES = ("frontends", "handlers", "messages", "notifier", "store", "workers")


def find_calls(name):
    for package in PACKAGES:
        for file in (ROOT / package).rglob("*.py"):
            source = file.read_text()
            if f"{name}(" not in source:
                continue
            for node in ast.walk(ast.parse(source)):
                if isinstance(node, ast.Call) and ast.unparse(node.func).rpartition(".")[2] == name:
                    yield f"{file.relative_to(ROOT)}:{node.lineno}", node


@pytest.mark.long
@pytest.mark.parametrize("name", ["Operator", "ProgramSettings"])
def test_every_call_passes_the_audit_keys(name):
    calls = dict(find_calls(name))
    assert calls
    without_keys = []
    for place, call in calls.items():
        has_keyword = any(keyword.arg == "audit_keys" for keyword in call.keywords)
        has_positional = name == "Operator" and len(call.args) >= 2
        if not (has_keyword or has_positional):
            without_keys.append(place)
    assert without_keys == []
