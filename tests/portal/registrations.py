"""Make up registrations with documents."""

import hashlib
import struct
import zlib

from frontends.portal import document_transfer, documents
from messages.registration import RegistrationDocumentReceived


def png(text):
    """Return an image of one pixel that a browser can display. Each text gives a different file."""

    def chunk(name, content):
        return struct.pack(">I", len(content)) + name + content + struct.pack(">I", zlib.crc32(name + content))

    header = chunk(b"IHDR", struct.pack(">IIBBBBB", 1, 1, 8, 0, 0, 0, 0))
    comment = chunk(b"tEXt", b"Comment\0" + text.encode())
    return b"\x89PNG\r\n\x1a\n" + header + comment + chunk(b"IDAT", zlib.compress(b"\0\xc0")) + chunk(b"IEND", b"")


def put_into_folder(site, content):
    """Write a document into the portal's folder, and return its path."""
    file = site.site.settings.documents / hashlib.sha256(content).hexdigest()
    file.parent.mkdir(exist_ok=True)
    file.write_bytes(content)
    return file


async def upload(site, person, document, content, *, is_in_folder=False):
    """Add a document to a registration, and return its ID."""
    if is_in_folder:
        sha256 = put_into_folder(site, content).name
    else:
        sha256 = await document_transfer.upload(site.site.publisher, content)
    await site.does(
        RegistrationDocumentReceived, registration_id=person.id, document_id=sha256[:32], document=document,
        media_type=documents.detect_media_type(content), size_bytes=len(content), sha256=sha256,
        location=f"portal:{sha256}", received_at=site.site.clock(),
    )  # fmt: skip
    return sha256[:32]


async def complete_applicant(site, **form):
    """Return a prescriber whose registration waits only for an administrator."""
    person = await site.applicant(**form)
    for document in ("identity_form", "photo_id"):
        await upload(site, person, document, png(f"{person.id} {document}"))
    return person
