"""The digest of the content of a file (check F11, rule 48)."""

from datetime import date

import pytest

from messages.asap.reader import FileReader
from messages.asap.severities import CheckRules
from tests.helpers.asap_files import TODAY

BODY = (
    b"TH*4.2B*T1*01**20260610*100000*P**~~IS*1*EXAMPLE*~PHA*1*0700006*AB1234563*\xc3\x89XAMPLE STORE***~"
    b"PAT*******LAST*ROBIN ANN~DSP*00*1*20260610~PRE*1~TP*5~TT*T1*8~"
)


def digest(body: bytes, today: date = TODAY) -> str:
    """Return the digest of a file."""
    return FileReader(body, CheckRules(today=today)).content_digest


@pytest.mark.parametrize(
    "new",
    [
        BODY.replace(b"~", b"~\r\n").replace(b"~\r\n~", b"~~"),
        b"\xef\xbb\xbf" + BODY,
        BODY.replace(b"20260610*100000", b"20260611*2359"),
        BODY.replace(b"LAST*", b"LAST   *  "),
        BODY.replace(b"ROBIN ANN~", b"ROBIN ANN* ** ~").replace(b"STORE***", b"STORE"),
        BODY.replace(b"ANN~", b"ANN\t~"),
        BODY.replace(b"ANN~", "ANN\u00a0~".encode()),
        BODY.replace(b"*", b"|"),
        BODY.decode().encode("latin-1"),
        BODY + b"\r\n\x1a",
    ],
    ids=[
        "line ends",
        "BOM",
        "TH05, TH06",
        "padding",
        "empty at the end",
        "tab",
        "no-break space",
        "separator",
        "encoding",
        "end of file",
    ],
)
def test_check_f11_the_format_does_not_change_the_digest(new: bytes) -> None:
    assert digest(new) == digest(BODY) != ""


@pytest.mark.parametrize(
    ("old", "new"),
    [
        (b"ROBIN ANN", b"ROBINANN"),
        (b"LAST*ROBIN", b"LAST**ROBIN"),
        (b"DSP*00*1*", b"DSP*00*2*"),
        (b"DSP*00", b"DSP*02"),
    ],
)
def test_check_f11_the_content_changes_the_digest(old: bytes, new: bytes) -> None:
    assert digest(BODY.replace(old, new)) != digest(BODY)


def test_check_f11_a_long_file_has_the_same_digest_with_other_line_ends() -> None:
    records = b"PAT*******LAST*ROBIN~DSP*00*1*20260610~PRE*1~" * 3000
    body = BODY.replace(b"TP*5", records + b"TP*5")
    assert digest(body.replace(b"~PRE", b"~\r\n\r\nPRE")) == digest(body)
