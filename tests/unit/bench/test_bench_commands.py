"""Each benchmark whose figures the manual publishes runs as the manual gives its command, at a small size."""

import importlib
import re
import subprocess
import sys
from pathlib import Path

import pytest

from bench.checkouts import THIS_CHECKOUT, find_python

pytestmark = pytest.mark.long

COMMANDS = re.findall(r"^    python (-m bench.*)", (THIS_CHECKOUT / "docs/evaluation.md").read_text(), re.MULTILINE)


def shrink(command):
    if command.startswith("-m bench.restore"):
        return ["-m", "bench.restore", "500", "2000"]
    return [*re.sub(r"--short|--(rounds|growth-rows|switching-fills) \d+", "", command).split(), "--quick"]


@pytest.mark.release
@pytest.mark.server
@pytest.mark.parametrize("command", COMMANDS)
def test_a_published_benchmark_prints_its_figures(command):
    run = subprocess.run(
        [sys.executable, *shrink(command)], cwd=THIS_CHECKOUT, capture_output=True, text=True, check=False
    )
    assert run.returncode == 0, run.stdout + run.stderr
    assert re.search(r"\d CPU hours$|^The benchmark \w+ took", run.stdout, re.MULTILINE)


def test_every_benchmark_can_be_imported():
    paths = [path for path in (THIS_CHECKOUT / "bench").glob("*.py") if not path.name.startswith("__")]
    modules = [importlib.import_module(f"bench.{path.stem}") for path in paths]
    assert "bench.redeliveries" in {module.__name__ for module in modules}


def test_another_version_runs_with_its_own_interpreter(tmp_path):
    with pytest.raises(SystemExit, match="does not contain a version"):
        find_python(tmp_path)
    (tmp_path / "workers").mkdir()
    with pytest.raises(SystemExit, match="make setup"):
        find_python(tmp_path)
    python = tmp_path / ".venv/bin/python"
    python.parent.mkdir(parents=True)
    python.symlink_to(sys.executable)
    assert (Path(find_python(tmp_path)), find_python(THIS_CHECKOUT)) == (python, sys.executable)
