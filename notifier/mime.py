"""Write an email in MIME format: plain text and HTML, followed by attachments. Also wrap text and shorten subjects."""

import email.policy
import hashlib
import re
import textwrap
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from email.base64mime import header_encode
from email.headerregistry import BaseHeader, HeaderRegistry
from email.message import MIMEPart
from email.utils import quote
from functools import lru_cache
from typing import override


class _CachedHeaders(HeaderRegistry):
    """The library creates a class and parses a Content-Type each time that it needs one. That is most of an email's cost."""

    @lru_cache(maxsize=64)  # noqa: B019 - the only instance lives as long as the module
    @override
    def __getitem__(self, name: str) -> type[BaseHeader]:
        return super().__getitem__(name)

    @lru_cache(maxsize=64)  # noqa: B019
    @override
    def __call__(self, name: str, value: str) -> BaseHeader:
        return super().__call__(name, value)


_LINE_OCTETS_MAX = 998  # RFC 5322 §2.1.1
_POLICY = email.policy.SMTPUTF8.clone(refold_source="none", max_line_length=76, header_factory=_CachedHeaders())
"""Headers are written as given. Refolding would encode a long List-Id, or a mailbox such as jörg@example.org."""
_ENCODED_WORD = re.compile(rb".{1,39}(?![\x80-\xbf])", re.DOTALL)
"""Whole UTF-8 characters that fit on a line after "Subject:". ``email.header.Header`` needs a millisecond to find them."""
_MEDIA_TYPE = re.compile(r"[a-z]+/[a-z0-9.+-]+")
_UNSAFE_FILE_NAME_CHARS = re.compile(r"[^A-Za-z0-9._-]+")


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
    """Return text for a header. Other text than plain ASCII is encoded (RFC 2047)."""
    if _is_plain(text):
        return text
    return "\r\n ".join(header_encode(word, "utf-8") for word in _ENCODED_WORD.findall(text.encode()))


def named_mailbox(name: str, address: str) -> str:
    """Return ``Name <address>`` for a header. The name is quoted or encoded."""
    if not name:
        return f"<{address}>"
    phrase = f'"{quote(name)}"' if _is_plain(name) else encode_header_text(name)
    return f"{phrase}\r\n <{address}>"


def _is_plain(text: str) -> bool:
    """Return whether text needs no encoding. If it looks like an encoded word, a reader would decode it into something else."""
    return text.isascii() and text.isprintable() and "=?" not in text


def read_recipient(message: MIMEPart) -> str:
    """Return the address in To as it was written. Parsing the header would decode a mailbox that looks like ``=?utf-8?q?…?=``."""
    written = dict(message.raw_items()).get("To", "")
    return str(written).strip("<>").encode("utf-8", "surrogateescape").decode("utf-8", "replace")


def build_email(headers: Mapping[str, str], text: str, html: str, attachments: Sequence[Attachment]) -> bytes:
    """Return an email with these encoded headers. The same arguments always give the same bytes."""
    # Character references keep the HTML in ASCII. Otherwise a single "·" would force an encoding that enlarges the whole page.
    page = html.encode("ascii", "xmlcharrefreplace").decode()
    # No text can contain its own hash. Attachments are in base64, which has no hyphens.
    boundary = hashlib.sha256(f"{text}\0{page}".encode()).hexdigest()[:32]
    message = MIMEPart(_POLICY)
    message.set_raw("Content-Type", f'multipart/alternative;\r\n boundary="alternative-{boundary}"')
    message.attach(_build_text_part(text, "plain"))
    message.attach(_build_text_part(page, "html"))
    if attachments:
        message.make_mixed(f"mixed-{boundary}")
    for attachment in attachments:
        message.attach(_build_file_part(attachment))
    for name, value in headers.items():
        message.set_raw(name, value)
    message.set_raw("MIME-Version", "1.0")
    return message.as_bytes()


def _build_text_part(text: str, subtype: str) -> MIMEPart:
    """Encode the text only if SMTP requires it, so that the links in a saved email stay whole."""
    is_7bit = text.isascii() and max(map(len, text.split("\n"))) <= _LINE_OCTETS_MAX
    part = MIMEPart(_POLICY)
    part.set_content(text, subtype, cte="7bit" if is_7bit else "quoted-printable")
    return part


def _build_file_part(attachment: Attachment) -> MIMEPart:
    name = _UNSAFE_FILE_NAME_CHARS.sub("_", attachment.name).strip("._")[:80] or "attachment"
    content = attachment.text.encode("utf-8", "replace")
    part = MIMEPart(_POLICY)
    part.set_content(content, *attachment.media_type.split("/"), filename=name, params={"charset": "utf-8"})
    return part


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
    lines = [_wrap_line(line.rstrip()) for line in text.split("\n")]
    return _BLANK_PARAGRAPHS.sub("\n\n", "\n".join(lines)).strip("\n") + "\n"


def _wrap_line(line: str) -> str:
    """Wrap one line at spaces. Continuation lines are indented to align with the text after an indent or a bullet."""
    if len(line) <= TEXT_COLUMNS:
        return line
    indent = " " * (len(line) - len(_INDENT.sub("", line, count=1)))
    return textwrap.fill(line, TEXT_COLUMNS, subsequent_indent=indent, break_long_words=False, break_on_hyphens=False)
