"""The content of an email, compared with how the standard library reads it."""

import email
import email.policy
from email.header import decode_header, make_header
from email.utils import parseaddr
from html import unescape

import pytest
from hypothesis import given
from hypothesis import strategies as st

from notifier.mime import Attachment, build_email, encode_header_text, named_mailbox

LETTERS = st.text(alphabet=st.characters(categories=("L", "N", "P", "S")), min_size=1, max_size=120)


@given(LETTERS)
def test_a_header_text_decodes_to_itself(text: str) -> None:
    """Encoded headers are ASCII in lines of at most 76 columns."""
    written = encode_header_text(text)
    assert written.isascii()
    if written != text:
        assert max(map(len, f"Subject: {written}".split("\r\n"))) <= 76
    message = email.message_from_string(f"Subject: {written}\r\n\r\n", policy=email.policy.default)
    assert message["Subject"] == text


@given(LETTERS)
def test_a_display_name_decodes_to_itself(name: str) -> None:
    """Quotes, backslashes, commas and letters of any script are a part of the name."""
    header = named_mailbox(name, "robin@example.org")
    assert header.isascii()
    # Not policy.default: in a name it puts a space between two encoded words, against RFC 2047 §6.2.
    phrase, address = parseaddr(header)
    assert (str(make_header(decode_header(phrase))), address) == (name, "robin@example.org")


def test_a_mailbox_without_a_name_is_only_its_address() -> None:
    assert named_mailbox("", "robin@example.org") == "<robin@example.org>"


@pytest.mark.parametrize("text", ["x" * 5000, "x" * 998 + "\n.", "ü" * 3000, "From here\n.\n..\n=3D =\n \nend"])
def test_long_lines_and_odd_lines_arrive(text: str) -> None:
    """Lines over the limit of SMTP are encoded, never cut. Text that looks encoded is not decoded."""
    written = build_email({}, text, f"<p>{text}</p>", ()).decode()
    assert max(map(len, written.split("\r\n"))) <= 998
    message = email.message_from_string(written, policy=email.policy.default)
    part = message.get_body(("plain",))
    assert part is not None
    assert part.get_content().replace("\r\n", "\n") == text + "\n"


def test_no_text_can_contain_the_boundary() -> None:
    """The boundary depends on the text, so adding it to the text changes it."""
    first = build_email({}, "text", "<p>html</p>", ()).decode()
    boundary = first.split('boundary="')[1].split('"')[0]
    second = build_email({}, f"--{boundary}--\n--{boundary}", "<p>html</p>", ()).decode()
    message = email.message_from_string(second, policy=email.policy.default)
    assert [part.get_content_type() for part in message.iter_parts()] == ["text/plain", "text/html"]


def test_a_wrong_attachment_type_is_refused() -> None:
    """It could add headers to its part."""
    with pytest.raises(ValueError, match="media type"):
        Attachment("a", "text/csv\r\nX: y", "")


def test_html_is_always_ascii() -> None:
    """HTML writes other letters as numbers. So the page is not encoded and reads the same."""
    written = build_email({}, "text", "<p>DEA · Jörg · 中</p>", ()).decode()
    part = email.message_from_string(written, policy=email.policy.default).get_body(("html",))
    assert part is not None
    assert part["Content-Transfer-Encoding"] == "7bit"
    assert unescape(part.get_content()).strip() == "<p>DEA · Jörg · 中</p>"


def test_an_email_with_an_attachment_has_the_same_bytes_each_time() -> None:
    list_id = f"<{'long.' * 20}example.org>"
    arguments = {"List-Id": list_id}, "text", "<p>html</p>", [Attachment("a b.csv", "text/csv", "Peña\r\n")]
    written = build_email(*arguments)
    assert written == build_email(*arguments)
    assert f"\r\nList-Id: {list_id}\r\n".encode() in written
    (file,) = email.message_from_bytes(written, policy=email.policy.default).iter_attachments()
    assert (file.get_filename(), file.get_content()) == ("a_b.csv", "Peña\r\n")
