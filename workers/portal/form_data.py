"""Read what a browser posts, but never more than the page allows."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator
from dataclasses import dataclass, field

from starlette.datastructures import ImmutableMultiDict
from starlette.exceptions import HTTPException
from starlette.formparsers import FormParser, MultiPartException, MultiPartParser
from starlette.requests import ClientDisconnect, Request

TEXT_BYTES_MAX = 512 * 1024
"""The longest text is that of the terms: 50,000 characters, of up to nine bytes each in a form."""
UNSHOWN = "secret-"
"""Begins the name of each input whose value never goes back to the browser."""
_BODY_SECONDS = 300.0
"""10 MB need about this long on a poor mobile connection."""


@dataclass(frozen=True, slots=True)
class Upload:
    """A file from a form. It is only in memory."""

    name: str
    content: bytes = field(repr=False)


@dataclass(frozen=True, slots=True)
class Posted:
    """The texts and files of a form. If a file was too large, only the texts before it are here."""

    texts: ImmutableMultiDict[str, str] = field(default_factory=ImmutableMultiDict)
    files: dict[str, Upload] = field(default_factory=dict)
    is_too_large: bool = False

    def get(self, name: str) -> str:
        """Return the text of an input, or an empty one."""
        return self.texts.get(name, "")

    @property
    def has_answers(self) -> bool:
        """Return whether there is a text beside passwords and the marks that every form has."""
        return any(value for name, value in self.without_secrets() if not name.startswith("_"))

    def without_secrets(self, *left_out: str) -> list[tuple[str, str]]:
        """Return the texts that a page may carry on to the next request."""
        return [
            pair for pair in self.texts.multi_items() if not pair[0].startswith(UNSHOWN) and pair[0] not in left_out
        ]


class _TooLarge(MultiPartException):
    """The body is past its limit. The rest of it is not read."""


async def read_posted(request: Request, file_bytes_max: int) -> Posted:
    """Return the form in the request.

    Raises:
        HTTPException: the body is no form, too slow, or has too much text.
    """
    is_multipart = request.headers.get("content-type", "").startswith("multipart/form-data")
    limit = TEXT_BYTES_MAX + (file_bytes_max if is_multipart else 0)
    parser = (MultiPartParser if is_multipart else FormParser)(request.headers, _at_most(request, limit))
    if isinstance(parser, MultiPartParser):
        parser.spool_max_size = limit  # A pharmacy's file names patients, so it must not reach the disk.
    try:
        async with asyncio.timeout(_BODY_SECONDS):
            form = await parser.parse()
    except _TooLarge:
        if not isinstance(parser, MultiPartParser):
            raise HTTPException(413) from None
        texts = [(name, value) for name, value in parser.items if isinstance(value, str)]
        return Posted(ImmutableMultiDict(texts), is_too_large=True)
    except (MultiPartException, ClientDisconnect, TimeoutError, ValueError):
        raise HTTPException(400) from None
    texts, files = [], {}
    for name, value in form.multi_items():
        if isinstance(value, str):
            texts.append((name, value))
        elif value.filename:
            files[name] = Upload(value.filename, await value.read())
    await form.close()
    return Posted(ImmutableMultiDict(texts), files)


async def _at_most(request: Request, limit: int) -> AsyncGenerator[bytes, None]:
    async for part in request.stream():
        if len(part) > limit:
            yield part[:limit]
            raise _TooLarge("")
        limit -= len(part)
        yield part
