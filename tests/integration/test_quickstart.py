"""The commands of docs/quickstart.md work as they are written, and print what the page shows."""

from __future__ import annotations

import re
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from tests.helpers.servers import wait_until
from tests.integration.test_up import END_SECONDS, ROOT, environment, running


@pytest.mark.timeout(600)
@pytest.mark.server
def test_the_quickstart_runs(tmp_path: Path) -> None:
    """All ``sh`` blocks run in one shell beside ``pmp up``. In a ``text`` block, … stands for anything."""
    page = (ROOT / "docs/quickstart.md").read_text("utf-8")
    commands, shown = (re.findall(rf"^```{kind}\n(.*?)^```", page, re.DOTALL | re.MULTILINE) for kind in ("sh", "text"))
    for name, target in {".venv": sys.prefix, "messages": ROOT / "messages", "examples": ROOT / "examples"}.items():
        (tmp_path / name).symlink_to(target)
    with running(tmp_path) as (process, _):
        done = subprocess.run(
            ["sh", "-ec", "".join(commands)],
            capture_output=True,
            text=True,
            check=False,
            cwd=tmp_path,
            env=environment(tmp_path),
        )
        assert done.returncode == 0, done.stdout + done.stderr
        mails = tmp_path / ".local" / "mail"
        wait_until(lambda: any(b"pharmacy@" in one.read_bytes() for one in mails.rglob("*.eml")), "the report is sent")
        process.send_signal(signal.SIGINT)
        process.wait(END_SECONDS)
    assert shown
    for line in "".join(shown).splitlines():
        assert re.search(".*".join(map(re.escape, line.split("…"))), done.stdout), done.stdout
