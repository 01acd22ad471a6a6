"""A missing optional tool skips its test on a developer's machine, and fails it in CI."""

import re

import pytest

from tests.helpers import tools
from tests.helpers.repository import ROOT, committed


@pytest.mark.parametrize(("ci", "outcome"), [("", pytest.skip.Exception), ("true", pytest.fail.Exception)])
@pytest.mark.parametrize(("programs", "cause"), [((), "cannot unpack"), (("apt-get", "dpkg"), "no network")])
def test_a_tool_that_cannot_be_had_is_named_with_the_cause(monkeypatch, tmp_path, ci, outcome, programs, cause):
    for name in (*programs, "unpack"):
        (tmp_path / name).write_text("#!/bin/sh\necho no network >&2\nexit 1\n")
        (tmp_path / name).chmod(0o700)
    monkeypatch.setattr(tools, "UNPACK", tmp_path / "unpack")
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setenv("CI", ci)

    with pytest.raises((pytest.skip.Exception, pytest.fail.Exception), match=f"php is not installed.*{cause}") as ended:
        tools.environment_with("php")

    assert ended.type is outcome


def test_the_workflow_installs_each_tool_that_the_tests_cannot_unpack():
    sources = "".join(path.read_text() for path in committed("tests/*.py"))
    required = set(re.findall(r'unavailable\("([a-z-]+)"', sources))
    (packages,) = re.findall(r"apt-get install (.*)", (ROOT / ".github/workflows/ci.yml").read_text())
    assert required
    assert required - tools.PACKAGES.keys() <= set(packages.split())
