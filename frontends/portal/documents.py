"""Recognize the types of uploaded documents, and read the portal's folder, in which documents are named by their SHA-256."""

import hashlib
import re
import shutil
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from workers.infrastructure.disks import describe_nearly_full, is_full

BYTES_MAX: Final = 15 * 2**20
"""A phone's photo or a scan of a few pages is smaller, and the whole form stays within a proxy's 16 MB."""
PER_REGISTRATION_MAX: Final = 20
EXTENSIONS: Final = {"application/pdf": "pdf", "image/jpeg": "jpg", "image/png": "png"}
_SIGNATURES: Final = {b"%PDF-": "application/pdf", b"\xff\xd8\xff": "image/jpeg", b"\x89PNG\r\n\x1a\n": "image/png"}
_HASH: Final = re.compile(r"[0-9a-f]{64}")
_PDF_TAIL_BYTES: Final = 1024
"""PDF readers look for the end marker in this many bytes."""
_CONVERT: Final = (
    "On a Mac, open it in Preview, choose File > Export, and select {0}. On Windows, open it in Photos and choose {1}."
)
_HEIC_ADVICE: Final = "This is a HEIC photo. On a phone, open the photo, take a screenshot and upload the screenshot. "
_TIFF_ADVICE: Final = "This is a TIFF file, a format often used for faxes. "
_ADVICE: Final = {
    re.compile(rb".{4}ftyp(?:hei[cx]|mif1)", re.DOTALL): _HEIC_ADVICE + _CONVERT.format("JPEG", "Save as > JPG"),
    re.compile(rb"II\*\0|MM\0\*"): _TIFF_ADVICE + _CONVERT.format("PDF", "Print > Microsoft Print to PDF"),
    re.compile(
        rb""
    ): "Open the file, choose Print and save it as a PDF, or take a photo of the document.",  # Any other file.
}
"""How to convert a file so that every browser can show it, by its first bytes. The portal never decodes uploads."""


def detect_media_type(content: bytes) -> str | None:
    """Return the type that the first bytes of a file show, or None if it is not accepted."""
    return next((name for signature, name in _SIGNATURES.items() if content.startswith(signature)), None)


def is_cut_off_pdf(content: bytes) -> bool:
    """Return whether a PDF lacks its end marker. A browser shows an error in its place, which the page cannot detect."""
    return detect_media_type(content) == "application/pdf" and b"%%EOF" not in content.rstrip(b"\0")[-_PDF_TAIL_BYTES:]


def get_conversion_advice(content: bytes) -> str:
    """Return what to do with a file whose type is not accepted."""
    return next(advice for signature, advice in _ADVICE.items() if signature.match(content))


@dataclass(frozen=True, slots=True)
class FolderHealth:
    """The health of the document folder. A nearly full disk is reported, but can still be used."""

    can_keep: bool
    """Whether the folder has room for the session cache."""
    disk_fault: str | None = None
    """The error message if the disk is full or nearly full."""
    other_fault: str | None = None
    """The error message if the folder cannot be used for another reason."""


def check_folder(folder: Path) -> FolderHealth:
    """Check whether files can be written to the folder. This call blocks."""
    description = "the portal's documents"
    try:
        if not is_full(folder):
            folder.mkdir(mode=0o700, parents=True, exist_ok=True)
            if shutil.disk_usage(folder).free >= BYTES_MAX:
                # The description is None unless the disk is nearly full.
                return FolderHealth(can_keep=True, disk_fault=describe_nearly_full(folder, description))
    except OSError as error:
        message = f"The folder {folder} (PMP_PORTAL_DOCUMENTS) cannot be used: {error.strerror}."
        return FolderHealth(can_keep=False, other_fault=message)
    return FolderHealth(can_keep=False, disk_fault=f"The disk for {description} is full: {folder}")


def list_hashes(folder: Path) -> set[str]:
    """Return the hashes of the documents in the folder."""
    return {file.name for file in folder.iterdir() if _HASH.fullmatch(file.name)}


def detect_stored_type(folder: Path, sha256: str) -> str | None:
    """Return the media type of a document in the folder, or None if there is no intact copy that a browser could show."""
    try:
        return detect_media_type(load_document(folder, sha256) or b"")
    except OSError:
        return None


def load_document(folder: Path, sha256: str) -> bytes | None:
    """Return the document with this hash. None if it is missing or has changed."""
    try:
        content = (folder / sha256).read_bytes()
    except FileNotFoundError:
        return None
    return content if hashlib.sha256(content).hexdigest() == sha256 else None
