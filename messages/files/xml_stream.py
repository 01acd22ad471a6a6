"""Stream XML of any size in little memory. ElementTree loads a whole element and its text before their size can be checked."""

from __future__ import annotations

from collections.abc import Iterator
from typing import IO, Final, NoReturn
from xml.parsers.expat import ExpatError, ParserCreate

_BLOCK_BYTES: Final = 16 * 1024
# The parser holds an unfinished tag, the open elements and every name that it has seen. No workbook comes near these limits.
_TAG_BYTES_MAX: Final = 1024 * 1024
_DEPTH_MAX: Final = 100
_NAMES_MAX: Final = 2000
_NAME_CHARS_MAX: Final = 100_000

Element = tuple[str, str, dict[str, str], str]
"""The parent's tag and the element's tag (without namespace prefixes), its attributes, and the text after its last child."""


class TextTooLong(ExpatError):
    """An element has more text than the caller allows."""


def stream_elements(stream: IO[bytes], text_chars_max: int) -> Iterator[Element]:
    """Yield each element at its end, so children come before their parent.

    Raises:
        ExpatError: the XML is damaged, has a DTD, or is past a limit. A limit can be exceeded by up to one block.
    """
    finished: list[Element] = []
    open_elements: list[tuple[str, dict[str, str]]] = [("", {})]
    texts: list[str] = []
    names: dict[str, str] = {}  # The parser interns every tag and attribute name here.

    def start(name: str, attributes: dict[str, str]) -> None:
        open_elements.append((name.rpartition(":")[2], attributes))
        texts.clear()

    def end(_: str) -> None:
        name, attributes = open_elements.pop()
        parent_name, _attributes = open_elements[-1]
        finished.append((parent_name, name, attributes, "".join(texts)))
        texts.clear()

    parser = ParserCreate(intern=names)
    parser.buffer_text = True
    parser.StartElementHandler, parser.EndElementHandler, parser.CharacterDataHandler = start, end, texts.append
    parser.StartDoctypeDeclHandler = _refuse_dtd
    while block := stream.read(_BLOCK_BYTES):
        parser.Parse(block)
        if sum(map(len, texts)) > text_chars_max:
            raise TextTooLong
        if (
            stream.tell() - parser.CurrentByteIndex > _TAG_BYTES_MAX
            or len(open_elements) > _DEPTH_MAX
            or len(names) > _NAMES_MAX
            or sum(map(len, names)) > _NAME_CHARS_MAX
        ):
            raise ExpatError
        yield from finished
        finished.clear()
    parser.Parse(b"", True)
    yield from finished


def _refuse_dtd(*_: object) -> NoReturn:
    """Reject a DTD, because its entities could expand without limit."""
    raise ExpatError
