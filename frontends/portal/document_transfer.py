"""Send the files of registration documents to the workers, which store them, and get them back (rules 4, 62)."""

import asyncio
import hashlib
from dataclasses import dataclass, field
from itertools import batched
from pathlib import Path
from typing import Final

import structlog

from frontends.portal import documents
from frontends.portal.request_context import RequestContext, parse_result
from frontends.portal.sending import Refused
from messages.answer import Answer
from messages.errors import PmpError, Transient
from messages.list import ListDocumentRequested, ListedDocument
from messages.message import Message
from messages.registration import (
    HASHES_MAX,
    PART_BYTES,
    PARTS_MAX,
    FilePart,
    MissingFiles,
    RegistrationFilesChecked,
    RegistrationFileUploaded,
)
from workers.client import Publisher

log = structlog.get_logger("pmp.portal")

_STORED_BYTES_MAX: Final = PARTS_MAX * PART_BYTES
_REPLY_TIMEOUT_SECONDS: Final = 15.0
"""The workers store a part within a second, and a person may be waiting."""


async def upload(publisher: Publisher, content: bytes) -> str:
    """Store a file in the database, and return its hash. It does no harm to repeat this, also after a failure.

    Raises:
        Refused, PmpError: the file is not stored.
    """
    sha256 = hashlib.sha256(content).hexdigest()
    for number, start in enumerate(range(0, len(content), PART_BYTES)):
        end = start + PART_BYTES
        part = RegistrationFileUploaded(
            sha256=sha256, part=number, content=content[start:end], is_last=end >= len(content)
        )
        await _ask(publisher, part)
    return sha256


async def _ask(publisher: Publisher, message: Message) -> Answer:
    answer = await publisher.ask(message, timeout_seconds=_REPLY_TIMEOUT_SECONDS)
    if answer.status != "accepted":
        raise Refused(answer)
    return answer


async def download(context: RequestContext, registration_id: str, document: ListedDocument) -> bytes | None:
    """Return a document's file from the database or else from the portal's folder, or None if neither has it intact."""
    content = await _read_parts(context, registration_id, document) if document.is_stored else None
    return content or await asyncio.to_thread(documents.load_document, context.site.settings.documents, document.sha256)


async def _read_parts(context: RequestContext, registration_id: str, document: ListedDocument) -> bytes | None:
    parts: list[FilePart] = []
    ids = {"registration_id": registration_id, "document_id": document.document_id}
    try:
        while not (parts and parts[-1].is_last):
            parts.append(await context.read(ListDocumentRequested, FilePart, part=len(parts), **ids))
    except Refused as refused:
        if refused.answer.code != "file_unavailable":
            raise
        return None
    return b"".join(part.content for part in parts)


@dataclass(slots=True)
class FolderCopier:
    """Copies the files in the portal's folder to the database, and leaves them in place.

    Only the workers know which files are stored. So an interrupted copy resumes, and a restored backup gets what it lacks.
    """

    folder: Path
    publisher: Publisher
    fault: str | None = None
    """Why the last run has left files uncopied, if an operator must act."""
    _settled: set[str] = field(default_factory=set)
    """The hashes of the files that the database is known to have."""

    async def run_once(self) -> None:
        """Copy the files that are new to this process, unless the database has them."""
        try:
            hashes = sorted(await asyncio.to_thread(documents.list_hashes, self.folder) - self._settled)
            problems = []
            for batch in batched(hashes, HASHES_MAX):
                problems += await self._copy_missing(batch)
        except Transient as error:  # Outages have their own alerts.
            log.warning("documents_not_copied", error=type(error).__name__)
            return
        except Refused as refused:
            problems = [f"The workers replied {refused.answer.code}."]
        except (OSError, PmpError) as error:
            problems = [str(error)]
        self.fault = f"Not all documents in {self.folder} are in the database. {problems[0]}" if problems else None
        if not problems and hashes:
            log.info("documents_copied")

    async def _copy_missing(self, hashes: tuple[str, ...]) -> list[str]:
        """Return a sentence for each file that cannot be copied. Such a file does not hold up the others."""
        answer = await _ask(self.publisher, RegistrationFilesChecked(hashes=hashes))
        missing = parse_result(answer, MissingFiles).missing
        self._settled.update(set(hashes).difference(missing))
        return [problem for sha256 in missing if (problem := await self._copy(sha256))]

    async def _copy(self, sha256: str) -> str | None:
        try:
            if (self.folder / sha256).stat().st_size > _STORED_BYTES_MAX:
                return (
                    f"{sha256} has more than {_STORED_BYTES_MAX:,} bytes. Move it to another folder that you back up."
                )
            content = await asyncio.to_thread(documents.load_document, self.folder, sha256)
        except OSError as error:
            return f"{sha256} cannot be read ({error.strerror})."
        if not content:
            return f"{sha256} is damaged. Restore it from a backup, or move it to another folder."
        await upload(self.publisher, content)
        self._settled.add(sha256)
        return None
