"""`pmp demo` and `pmp simulate` lead to the targets of the Makefile."""

import inspect
from pathlib import Path

import pytest

from frontends.cli.services import checkout
from tests.simulation.__main__ import simulate


@pytest.mark.parametrize("name", ["demo", "simulate"])
def test_an_installed_package_says_what_to_do(pmp, monkeypatch, tmp_path, name):
    monkeypatch.setattr(checkout, "ROOT", tmp_path)
    code, _, err = pmp(name)
    assert (code, f"`make {name}`" in err) == (78, True)


def test_options_defaults_and_exit_code_are_those_of_the_targets(pmp, monkeypatch):
    calls = []

    async def played(**options):
        calls.append(options)
        return 1

    monkeypatch.setattr("tests.simulation.__main__.simulate", played)
    monkeypatch.setattr("tests.simulation.demo.__main__.demo", played)
    flags = "--days 2 --seed 7 --folder here --postgres --drill --json".split()
    assert [pmp(*argv)[0] for argv in (["demo"], ["simulate"], ["simulate", *flags])] == [1, 1, 1]
    assert calls == [
        {},
        {name: one.default for name, one in inspect.signature(simulate).parameters.items()},
        {"days": 2, "seed": 7, "folder": Path("here"), "postgres": True, "drill": True, "json": True},
    ]
