"""The options and the key file of `pmp export study`, and the sorting of its rows."""

import io
from pathlib import Path
from random import Random

import pytest

from frontends.command_support import sorting
from handlers.measures.study_codes import StudyKey

PERIOD = "--from 2026-01-01 --to 2026-03-31"
KEY = "0123456789abcdef0123456789abcdef\nsecond line"


@pytest.mark.parametrize(
    ("arguments", "named"),
    [
        ("study out.csv", "--from"),
        ("study out.csv --from 2026-01-01", "--to"),
        ("study out.csv --to 2026-01-01", "--from"),
        ("study out.csv --from 2026-02-01 --to 2026-01-31", "--from"),
        ("study out.csv --from 2026-01-01 --to 2026-02-30", "--to"),
        ("study out.csv --from 0026-01-01 --to 2026-01-31", "--from"),
        ("study out.csv --from 2026-01-01 --to 9999-12-31", "--to"),
        ("study out.csv --from 2199-01-01 --to 2199-02-01", "--from"),
        ("fills out.csv --key-file study.key", "--key-file"),
        ("fills out.csv --with-treatment-programs", "--with-treatment-programs"),
    ],
)
def test_wrong_options_exit_with_2(site, pmp, arguments, named):
    code, _, err = pmp("export", *arguments.split(), "--why", "test")
    assert (code, named in err) == (2, True)
    assert list(Path().iterdir()) == []


@pytest.mark.parametrize(
    ("content", "cause"),
    [
        (b"", "has 0"),
        (b"\xff" * 31, "has 31"),
        (b"k" * 31 + b"\r\n", "has 31"),
        (("k" * 31).encode("utf-16"), "has 31"),
        (b" " * 40, "has 0"),
        (b"k" * 4097, "4,096 bytes"),
    ],
)
def test_an_unusable_key_file_is_rejected(site, pmp, content, cause):
    Path("study.key").write_bytes(content)
    code, _, err = pmp(*f"export study out.csv {PERIOD} --key-file study.key --why test".split())
    assert (code, "study.key" in err, cause in err) == (1, True, True)
    assert list(Path().iterdir()) == [Path("study.key")]


def test_an_existing_file_is_kept(site, pmp):
    pmp("migrate")
    Path("out.csv").write_text("earlier")
    code, _, err = pmp(*f"export study out.csv {PERIOD} --why test".split())
    assert (code, "exists" in err, Path("out.csv").read_text()) == (1, True, "earlier")


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16", "utf-16-le", "utf-16-be"])
@pytest.mark.parametrize("text", [KEY, f"{KEY}\n", f" {KEY} \n\n".replace("\n", "\r\n")])
def test_a_key_survives_an_editor(encoding, text):
    assert StudyKey.parse(text.encode(encoding)) == StudyKey.parse(KEY.encode())


def test_every_byte_of_a_binary_key_counts():
    endings = (b"\n", b" ", b"\0", b"\x80")
    assert len({StudyKey.parse(b"\x80" * 31 + ending).make_code("PT", "1") for ending in endings}) == len(endings)


def test_a_key_gives_the_same_codes_in_every_release():
    """Check this with: printf 'PR AS1234563' | openssl dgst -sha256 -hmac kkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkk"""
    assert StudyKey.parse(b"k" * 32).make_code("PR", "AS1234563") == "PRdcdd8c2d42432757"


@pytest.mark.parametrize("count", [0, 1, 700, 2500])
def test_lines_are_sorted_across_runs(monkeypatch, count):
    monkeypatch.setattr(sorting, "_RUN_LINES", 700)
    chance = Random(count)
    lines = [b"%d\r%s\n" % (chance.randrange(900), b"x" * chance.randrange(30)) for _ in range(count)]
    sorter = sorting.LineSorter(io.BytesIO())
    for start in range(0, count, 100):
        sorter.add(lines[start : start + 100])
    assert list(sorter.merge()) == sorted(lines)


@pytest.mark.parametrize("content", [b"\xe9 \n\xf1" * 8, "中文 ".encode("utf-16-le") * 8])
def test_a_binary_key_that_could_be_decoded_is_used_as_it_is(content):
    assert StudyKey.parse(content).fingerprint == StudyKey(content).fingerprint
