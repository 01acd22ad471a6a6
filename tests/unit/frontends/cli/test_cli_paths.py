"""Every path of every command: a fault names the file and the cause, and nothing is sent."""

import errno
import io
import os
from pathlib import Path

import pytest

from frontends.cli.app import _app
from frontends.command_support.files import check_writable
from workers.client import Publisher

pytestmark = pytest.mark.long

PATIENT = "--last Example --first Robin --born 1980-01-31 --as doctor"
COPY = f"history copy {PATIENT} --document-kind passport"
TABLES = ("dispensers", "licenses", "accounts", "delegates", "fills", "reviews")
TEXTS = {
    ("check", "FILE"): "check {}",
    ("drugs load", "FILES"): "drugs load {}",
    ("strengths", "FILE"): "strengths {}",
    **{(f"import {name}", "FILES"): f"import {name} {{}} --why test" for name in TABLES},
    **{(f"import {name}", "--columns"): f"import {name} good --columns {{}} --why test" for name in TABLES},
}
INPUTS = TEXTS | {
    ("submit", "FILES"): "submit good {}",
    ("publish", "FILE"): "publish ticket.opened {}",
    ("export", "--key-file"): "export study new.csv --from 2026-01-01 --to 2026-03-31 --key-file {} --why test",
    ("history copy", "--document"): f"{COPY} --document {{}}",
}
OUTPUTS = {
    ("export", "FILE"): "export fills {} --why test",
    ("measures", "FILE"): "measures 2026-Q1 {} --why test",
    ("backup", "FILE"): "backup {}",
    ("mail preview", "--html"): "mail preview ticket.opened --html {}",
    ("mail preview", "--open-page"): "mail preview ticket.opened --open-page {}",
    ("history", "--html"): f"history {PATIENT} --html {{}}",
    ("history copy", "--html"): f"{COPY} --document good --html {{}}",
}
FOLDERS = {
    ("submit", "--watch"): "submit --watch {}",
    ("mail bounce", "SOURCE"): "mail bounce {}",
    ("simulate", "--folder"): "simulate --folder {}",
    **{(f"import {name}", "--refused-to"): f"import {name} good --refused-to {{}} --why test" for name in TABLES},
}
RELEASED_CODES = {"backup {}": 78, "submit --watch {}": 2}
LONG = "x" * 300


def paths_of(app, *words):
    if app.default_command:
        yield from (
            (" ".join(words), one.name) for one in app.assemble_argument_collection() if "Path" in str(one.hint)
        )
    for name in app:
        if not name.startswith("-"):
            yield from paths_of(app[name], *words, name)


def test_every_path_of_a_command_is_tried_here():
    assert set(paths_of(_app())) == {*INPUTS, *OUTPUTS, *FOLDERS}


@pytest.fixture
def refusal(site, pmp, monkeypatch):
    """Return a function that runs a command with a path, and returns why it was refused."""
    assert pmp("migrate")[0] == 0
    Path("good").write_text("good")
    Path("folder").mkdir()
    monkeypatch.setenv("PMP_AMQP_URL", "amqps://unused.invalid/")
    monkeypatch.setattr(Publisher, "connect", lambda _: pytest.fail("It would have been sent."))

    def run(command, path):
        code, out, err = pmp(*command.format(path).split())
        assert (code, path in out + err) == (RELEASED_CODES.get(command, 1), True), err
        return err

    return run


def fail_to_open(monkeypatch, name, number):
    """Permissions do not stop root."""

    def failing(opener):
        def open_(path, *more, **options):
            if str(path) == name:
                raise OSError(number, os.strerror(number))
            return opener(path, *more, **options)

        return open_

    monkeypatch.setattr(io, "open", failing(io.open))
    monkeypatch.setattr(os, "open", failing(os.open))


def test_an_input_that_cannot_be_read(refusal, monkeypatch):
    fail_to_open(monkeypatch, "secret", errno.EACCES)
    causes = {"missing": "No such file", "folder": "Is a directory", "secret": "Permission denied", LONG: "too long"}
    for command in INPUTS.values():
        for path, cause in causes.items():
            assert cause in refusal(command, path), command


def test_a_text_that_cannot_be_decoded(refusal):
    Path("cut").write_bytes("name,town\n".encode("utf-16")[:-1])
    for command in TEXTS.values():
        refusal(command, "cut")


def test_an_output_that_cannot_be_written(refusal, monkeypatch):
    fail_to_open(monkeypatch, "secret", errno.EACCES)
    causes = {"missing/a": "No such file", "good/a": "Not a directory", "secret": "Permission denied", LONG: "too long"}
    for (name, _), command in OUTPUTS.items():
        replaces = name not in ("export", "measures", "backup")
        existing = {"folder": "Is a directory", "/dev/full": "No space left"}
        for path, cause in (causes | (existing if replaces else dict.fromkeys(existing, "exists"))).items():
            assert cause in refusal(command, path), command


def test_a_folder_that_cannot_be_used(refusal):
    for command in FOLDERS.values():
        for path, cause in {"good/a": "Not a directory", LONG: "too long"}.items():
            assert cause in refusal(command, path), command


def test_trying_an_output_changes_nothing(tmp_path):
    (tmp_path / "old").write_text("old")
    os.mkfifo(tmp_path / "pipe")
    for name in ("old", "pipe", "new"):
        check_writable(tmp_path / name)
    assert ({file.name for file in tmp_path.iterdir()}, (tmp_path / "old").read_text()) == ({"old", "pipe"}, "old")


def test_trying_a_link_does_not_create_its_target(tmp_path):
    (tmp_path / "link").symlink_to("target")
    check_writable(tmp_path / "link")
    assert [file.name for file in tmp_path.iterdir()] == ["link"]
