"""A missing optional tool skips its test on a developer's machine, and fails it in CI."""

import pytest

from tests.helpers import tools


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
