"""A search guided by coverage: ``python -m tests.fuzz.guided --seconds 600`` (libFuzzer through atheris; Linux on x86-64).

It begins with the samples and with what earlier searches kept, and grows a corpus of its own in ``.cache/fuzz``, with which the
next run goes on. A file that is handled wrongly is kept beside the others and from then on tried by every test run.
"""

import argparse
import hashlib
import subprocess
import sys
from functools import partial
from pathlib import Path

import atheris

_READERS = [
    "messages.asap", "messages.files", "messages.fill_columns", "messages.sheets", "handlers.dispensing.checks.parsing",
    "handlers.data_import", "frontends.cli.importing", "notifier.delivery_reports", "notifier.mailboxes",
]  # fmt: skip

with atheris.instrument_imports(include=_READERS):
    from tests.fuzz.targets import TARGETS, Target

GROWN = Path(".cache/fuzz")


def one_file(target: Target, body: bytes) -> None:
    """A file that is handled wrongly is kept, and ends the search."""
    try:
        target.handle(body)
    except Exception as error:
        kept = target.corpus / f"{type(error).__name__}-{hashlib.sha256(body).hexdigest()[:12]}.dat"
        kept.parent.mkdir(exist_ok=True)
        kept.write_bytes(body)
        sys.stderr.write(f"{type(error).__name__}, kept as {kept}\n")
        raise


def search(name: str, seconds: int) -> None:
    """Search with one reader; ends the process with libFuzzer's exit code."""
    target, grown = TARGETS[name], GROWN / name
    grown.mkdir(parents=True, exist_ok=True)
    for body in target.seeds():
        (grown / hashlib.sha256(body).hexdigest()[:16]).write_bytes(body)
    flags = [f"-max_total_time={seconds}", "-max_len=20000", "-timeout=30", f"-artifact_prefix={grown}-"]
    atheris.Setup([sys.argv[0], str(grown), *flags, "-print_final_stats=1"], partial(one_file, target))
    atheris.Fuzz()


def main() -> None:
    """Search for so many seconds, which the readers share."""
    options = argparse.ArgumentParser(description=__doc__)
    options.add_argument("--seconds", type=int, default=60)
    options.add_argument("--target", choices=TARGETS, help="only this reader")
    given = options.parse_args()
    if given.target:
        search(given.target, given.seconds)
        return
    # libFuzzer never returns, so each reader gets a process.
    command = [sys.executable, "-m", "tests.fuzz.guided", f"--seconds={max(given.seconds // len(TARGETS), 1)}"]
    if failed := [name for name in TARGETS if subprocess.call([*command, f"--target={name}"])]:
        sys.exit(f"Handled wrongly: {', '.join(failed)}")


if __name__ == "__main__":
    main()
