"""Start `pmp up` in a folder, and run commands on its site."""

import asyncio
import os
import stat
import subprocess
import sys
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path

from tests.helpers.forked import run_pmp
from tests.helpers.repository import ROOT

SAMPLE = ROOT / "messages" / "samples" / "dispensation.file_submitted.dat"
PMP = (sys.executable, "-c", "import sys; from frontends.cli import main; sys.exit(main())")
END_SECONDS = 90


def environment(folder: Path, **more: str) -> dict[str, str]:
    ours = {name: value for name, value in os.environ.items() if name == "PMP_PRIVATE_RABBITMQ" or name[:4] != "PMP_"}
    return ours | {"PYTHONPATH": str(ROOT), "TMPDIR": str(folder)} | more


@contextmanager
def running(folder: Path, **more: str) -> Iterator[tuple[subprocess.Popen[str], Mapping[str, str]]]:
    """``pmp up`` when it is ready, and the variables in the file that it names for clients."""
    with subprocess.Popen(
        [*PMP, "up"],
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        cwd=folder,
        env=environment(folder, **more),
        start_new_session=True,  # Linux shares the CPU by session, so other tests cannot starve the site's bulk process.
    ) as process:
        try:
            assert process.stdout is not None
            lines: list[str] = []
            for line in process.stdout:
                lines.append(line)
                if line.startswith("Ready."):
                    break
            else:
                raise AssertionError("".join(lines))
            file = folder / ".local" / "env"
            variables = variables_in(file)
            assert stat.S_IMODE(file.stat().st_mode) == 0o600
            assert any(line.startswith("For clients:  .local/env ") for line in lines)
            assert any(line.startswith("Commands: ") and "/pmp status" in line for line in lines)
            assert variables["RABBITMQ_PASSWORD"] not in "".join(lines)
            yield process, variables
        finally:
            process.kill()


def variables_in(file: Path) -> Mapping[str, str]:
    """What a shell has after reading the file."""
    shell = ["sh", "-c", f"set -a; . {file}; env"]
    output = subprocess.run(shell, capture_output=True, text=True, check=True, env={}).stdout
    return dict(line.split("=", 1) for line in output.splitlines())


def pmp(folder: Path, variables: Mapping[str, str], *argv: str) -> tuple[int, str]:
    return asyncio.run(run_pmp(argv, environment(folder, **variables), cwd=folder))[:2]
