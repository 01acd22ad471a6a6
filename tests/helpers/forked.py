"""Start processes as copies of one that has imported the product. The imports take longer than most processes' work.

A copy is a real process with its own id, variables, signals and exit code. It shares nothing with the test.
A test of the imports, or of how the interpreter starts or ends, needs ``sys.executable`` instead.
"""

import asyncio
import multiprocessing
import os
import pkgutil
import signal
import sys
import tempfile
import time
from functools import cache
from multiprocessing import forkserver
from pathlib import Path
from unittest.mock import patch

_SERVER = multiprocessing.get_context("forkserver")
_VARIABLES_WITHOUT_A_TEST = {}


def prepare():
    """Say what is imported ahead. Call this after all other imports: the campaign uses the same server, and names less."""
    _SERVER.set_forkserver_preload(["tests.helpers.preloaded"])
    _VARIABLES_WITHOUT_A_TEST.update(os.environ)


@cache
def _start_server():
    """Start it without the test's variables. It outlives the test, and the campaign's processes inherit them."""
    with patch.dict(os.environ, _VARIABLES_WITHOUT_A_TEST, clear=True):
        forkserver.ensure_running()


def stop_server():
    """End the server and wait for it. Otherwise the CPU time of a test run would lack that of all copies."""
    if pid := forkserver._forkserver._forkserver_pid:
        os.kill(pid, signal.SIGKILL)  # By itself it would not end while a copy is left.
        os.waitpid(pid, 0)


class Forked:
    """Call ``module:function`` with a list of words in a new process. Act like ``asyncio.subprocess.Process``.

    ``stdout`` and ``stderr`` are files to which the process appends. The function's result is the exit code.
    """

    def __init__(self, function, words, variables, *, stdout, stderr, cwd=None):
        for file in (stdout, stderr):
            Path(file).touch()
        arguments = (function, [str(word) for word in words], dict(variables), stdout, stderr, cwd or Path.cwd())
        self._process = _SERVER.Process(target=_run, args=arguments, daemon=True)
        _start_server()
        self._process.start()
        self.pid = self._process.pid

    @property
    def returncode(self):
        return self._process.exitcode

    def send_signal(self, number):
        if self.returncode is not None:
            raise ProcessLookupError
        os.kill(self.pid, number)

    def terminate(self):
        self.send_signal(signal.SIGTERM)

    def kill(self):
        self.send_signal(signal.SIGKILL)

    async def wait(self):
        while self.returncode is None:
            await asyncio.sleep(0.01)
        return self.returncode


async def run_pmp(words, variables, *, cwd=None, seconds=120):
    """Run the command ``pmp`` to its end. Return its exit code, its output and its errors."""
    with tempfile.TemporaryDirectory() as folder:
        out, errors = Path(folder, "out"), Path(folder, "errors")
        process = Forked("frontends.cli:main", words, variables, stdout=out, stderr=errors, cwd=cwd)
        try:
            code = await asyncio.wait_for(process.wait(), seconds)
        finally:
            if process.returncode is None:
                process.kill()
        return code, out.read_bytes().decode(), errors.read_bytes().decode()


def _run(function, words, variables, stdout, stderr, cwd):
    os.environ.clear()
    os.environ.update(variables)
    time.tzset()
    os.chdir(cwd)
    for number, file in ((1, stdout), (2, stderr)):
        with Path(file).open("ab") as opened:
            os.dup2(opened.fileno(), number)
    sys.exit(pkgutil.resolve_name(function)(words))
