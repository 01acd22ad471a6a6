"""Read the form that a browser posts, within the size limit of the page."""

import asyncio
from collections.abc import AsyncGenerator
from dataclasses import dataclass, field

from starlette.datastructures import ImmutableMultiDict
from starlette.exceptions import HTTPException
from starlette.formparsers import FormParser, MultiPartException, MultiPartParser
from starlette.requests import ClientDisconnect, Request

TEXT_BYTES_MAX = 512 * 1024
"""The longest text is that of the terms of use: 50,000 characters, of up to nine bytes each when URL-encoded."""
SECRET_INPUT_PREFIX = "secret-"  # noqa: S105 - the start of a field name
"""The name prefix of inputs, such as passwords, whose values are never sent back to the browser."""
_BODY_SECONDS = 300.0
"""10 MB need about this long on a poor mobile connection."""


@dataclass(frozen=True, slots=True)
class Upload:
    """A file from a form. It is only in memory."""

    name: str
    content: bytes = field(repr=False)


@dataclass(frozen=True, slots=True)
class FormData:
    """The texts and files of a form. If a file was too large, only the texts before it are here."""

    texts: ImmutableMultiDict[str, str] = field(default_factory=ImmutableMultiDict)
    files: dict[str, Upload] = field(default_factory=dict)
    is_too_large: bool = False

    def get(self, name: str) -> str:
        """Return the text of an input, or an empty one."""
        return self.texts.get(name, "")

    @property
    def has_answers(self) -> bool:
        """Return whether the user entered anything besides passwords. Inputs that begin with "_" are the portal's own."""
        return any(value for name, value in self.without_secrets() if not name.startswith("_"))

    @property
    def entries(self) -> list[str]:
        """Return what stands in the text boxes, which the hidden inputs ``_text`` name."""
        return [text for name in dict.fromkeys(self.texts.getlist("_text")) if (text := self.get(name)).strip()]

    def is_in(self, html: str) -> bool:
        """Return whether a page has this form."""
        return f'name="_form" value="{self.get("_form")}"' in html

    def without_secrets(self, *left_out: str) -> list[tuple[str, str]]:
        """Return the inputs that a page may carry to the next request: all but passwords and those in ``left_out``."""
        return [
            (name, value)
            for name, value in self.texts.multi_items()
            if not name.startswith(SECRET_INPUT_PREFIX) and name not in left_out
        ]


class _TooLarge(MultiPartException):
    """The body is past its limit. The rest of it is not read."""


async def read_form_data(request: Request, file_bytes_max: int) -> FormData:
    """Return the form in the request. Any body that is not multipart is read as URL-encoded.

    A multipart body over the limit gives a form with ``is_too_large``.

    Raises:
        HTTPException: a URL-encoded body is over the limit, a multipart body is malformed, or a body is slow or interrupted.
    """
    is_multipart = request.headers.get("content-type", "").startswith("multipart/form-data")
    limit = TEXT_BYTES_MAX + (file_bytes_max if is_multipart else 0)
    parser_class = MultiPartParser if is_multipart else FormParser
    parser = parser_class(request.headers, _stream_body(request, limit))
    if isinstance(parser, MultiPartParser):
        parser.spool_max_size = limit  # A pharmacy's file names patients, so it must not reach the disk.
    try:
        async with asyncio.timeout(_BODY_SECONDS):
            form = await parser.parse()
    except _TooLarge:
        if not isinstance(parser, MultiPartParser):
            raise HTTPException(413) from None
        texts = [(name, value) for name, value in parser.items if isinstance(value, str)]
        return FormData(ImmutableMultiDict(texts), is_too_large=True)
    except MultiPartException, ClientDisconnect, TimeoutError, ValueError:
        raise HTTPException(400) from None
    texts = []
    files = {}
    for name, value in form.multi_items():
        if isinstance(value, str):
            texts.append((name, value))
        elif value.filename:
            files[name] = Upload(value.filename, await value.read())
    await form.close()
    return FormData(ImmutableMultiDict(texts), files)


async def _stream_body(request: Request, limit: int) -> AsyncGenerator[bytes]:
    """Yield the request's body up to ``limit`` bytes, and raise ``_TooLarge`` if there is more."""
    async for chunk in request.stream():
        if len(chunk) > limit:
            yield chunk[:limit]
            raise _TooLarge("")
        limit -= len(chunk)
        yield chunk
