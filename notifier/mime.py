"""Write the MIME content of an email: plain text and HTML, followed by attachments. Also wrap text and shorten subjects.

``EmailMessage`` of the standard library needs a millisecond for each email. This code is many times faster, because it knows
only this one structure. Sources: RFC 5322, RFC 2045 to 2047, RFC 2183.
"""

from __future__ import annotations

import base64
import binascii
import hashlib
import re
from dataclasses import dataclass

LINE_OCTETS_MAX = 998  # RFC 5322 §2.1.1
_ENCODED_WORD = re.compile(rb".{1,39}(?![\x80-\xbf])", re.DOTALL)
"""Up to 39 bytes that end on a UTF-8 character boundary. In base64, with "Subject: =?utf-8?b?…?=", the line stays under 76."""

_MEDIA_TYPE = re.compile(r"[a-z]+/[a-z0-9.+-]+")
_UNSAFE_FILE_NAME_CHARS = re.compile(r"[^A-Za-z0-9._-]+")
_ATEXT_PHRASE = re.compile(r"[A-Za-z0-9!#$%&'*+/=?^_`{|}~ -]+")


@dataclass(frozen=True, slots=True)
class Attachment:
    """A text file that is attached, such as a CSV file."""

    name: str
    media_type: str
    text: str

    def __post_init__(self) -> None:
        if not _MEDIA_TYPE.fullmatch(self.media_type):
            raise ValueError("an attachment's media type is type/subtype in lower case")


def encode_header_text(text: str) -> str:
    """Return text for a header. Other text than plain ASCII is encoded (RFC 2047).

    Text that looks like an encoded word is encoded, too. So nobody's name is decoded into something else.
    """
    if text.isascii() and text.isprintable() and "=?" not in text:
        return text
    words = _ENCODED_WORD.findall(text.encode())
    return "\r\n ".join(f"=?utf-8?b?{base64.b64encode(word).decode()}?=" for word in words)


def named_mailbox(name: str, address: str) -> str:
    """Return ``Name <address>`` for a header. The name is quoted or encoded if necessary."""
    if not name:
        return f"<{address}>"
    if _ATEXT_PHRASE.fullmatch(name) and "=?" not in name:
        phrase = name
    elif name.isascii() and name.isprintable() and "=?" not in name:
        phrase = '"' + name.replace("\\", "\\\\").replace('"', '\\"') + '"'
    else:
        phrase = encode_header_text(name)
    return f"{phrase}\r\n <{address}>"


def build_mime_body(text: str, html: str, attachments: tuple[Attachment, ...], *, seed: str) -> str:
    """Return what follows the headers of the email. The same arguments always give the same text.

    The boundary between the parts is a hash of the parts, so no text can contain it.
    """
    # Character references keep the HTML in ASCII. Otherwise a single "·" would force an encoding that enlarges the whole page.
    page = html.encode("ascii", "xmlcharrefreplace").decode()
    parts = (_text_part("plain", text), _text_part("html", page))
    alternative = _multipart("alternative", parts, seed)
    if not attachments:
        return f"MIME-Version: 1.0\r\n{alternative}"
    files = tuple(_file_part(attachment) for attachment in attachments)
    return f"MIME-Version: 1.0\r\n{_multipart('mixed', (alternative, *files), seed)}"


def _multipart(subtype: str, parts: tuple[str, ...], seed: str) -> str:
    digest = hashlib.sha256("\0".join((seed, subtype, *parts)).encode()).hexdigest()[:32]
    boundary = f"=_{digest}"
    inner = "".join(f"--{boundary}\r\n{part}\r\n" for part in parts)
    return f'Content-Type: multipart/{subtype};\r\n boundary="{boundary}"\r\n\r\n{inner}--{boundary}--\r\n'


def _text_part(subtype: str, text: str) -> str:
    lines = text.rstrip("\n").split("\n")
    content = "\r\n".join(lines) + "\r\n"
    if content.isascii() and max(map(len, lines)) <= LINE_OCTETS_MAX:
        charset = "us-ascii"
        encoding = "7bit"
    else:
        charset = "utf-8"
        encoding = "quoted-printable"
        content = binascii.b2a_qp(content.encode(), quotetabs=False, istext=True).decode("ascii")
    return _part(f"text/{subtype}; charset={charset}", encoding, content)


def _file_part(attachment: Attachment) -> str:
    name = _UNSAFE_FILE_NAME_CHARS.sub("_", attachment.name).strip("._")[:80] or "attachment"
    encoded = base64.encodebytes(attachment.text.encode("utf-8", "replace")).decode("ascii")
    media_type = f'{attachment.media_type}; charset=utf-8\r\nContent-Disposition: attachment; filename="{name}"'
    return _part(media_type, "base64", encoded.replace("\n", "\r\n"))


def _part(media_type: str, encoding: str, content: str) -> str:
    return f"Content-Type: {media_type}\r\nContent-Transfer-Encoding: {encoding}\r\n\r\n{content}"


SUBJECT_CHARS_MAX = 70
TEXT_COLUMNS = 76
_WORD_CHARS_DROPPED_MAX = 20

_BLANK_PARAGRAPHS = re.compile(r"\n\n\n+")
_INDENT = re.compile(r" *(?:[-*•] )?")


def shorten_subject(subject: str) -> str:
    """Return the subject with at most 70 characters. It is cut after a word, or within a long word such as a file name."""
    if len(subject) <= SUBJECT_CHARS_MAX:
        return subject
    cut = subject[: SUBJECT_CHARS_MAX - 3]
    whole_words = cut.rsplit(" ", 1)[0]
    if len(cut) - len(whole_words) <= _WORD_CHARS_DROPPED_MAX:
        cut = whole_words
    return cut.rstrip(" ,;:") + "..."


def wrap_text(text: str) -> str:
    """Wrap the text at 76 columns. The lines of a list entry are indented. Words and links are never broken."""
    lines: list[str] = []
    for line in text.split("\n"):
        line = line.rstrip()  # noqa: PLW2901 - the same line, trimmed
        if len(line) <= TEXT_COLUMNS:
            lines.append(line)
        else:
            lines.extend(_wrap_line(line))
    return _BLANK_PARAGRAPHS.sub("\n\n", "\n".join(lines)).strip("\n") + "\n"


def _wrap_line(line: str) -> list[str]:
    """Wrap one line at spaces. Continuation lines are indented to align with the text after an indent or a bullet."""
    indent = _INDENT.match(line)
    prefix = indent[0] if indent else ""
    width = TEXT_COLUMNS - len(prefix)
    rows: list[str] = []
    row = ""
    for word in line[len(prefix) :].split(" "):
        if row and len(row) + 1 + len(word) > width:
            rows.append(row)
            row = word
        else:
            row = f"{row} {word}" if row else word
    rows.append(row)
    hanging_indent = " " * len(prefix)
    return [prefix + rows[0], *(hanging_indent + row for row in rows[1:])]
